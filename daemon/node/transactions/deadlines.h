#pragma once
// Deadlines says until when the transactions that this node works on may be logged
// (proto/client/routing/request_expiry.h). A retry extends the deadline of earlier attempts, so that a transaction
// over several arcs may take longer than one attempt waits.
//
// Owner: TreeService. Thread: the Runtime's.

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include "proto/base/runtime.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

class Deadlines {
  struct Entry {
    Time expires = Time::min();
    int attempts = 0;
  };
  /// The key is the session and its sequence number.
  using Entries = std::map<std::pair<std::uint64_t, std::uint64_t>, Entry>;

 public:
  explicit Deadlines(Runtime& runtime) : runtime_(runtime), clock_id_(runtime.random() | 1U) {}

  void show_clock(wire::Reply& reply) const {
    reply.set_clock(runtime_.now().time_since_epoch().count());
    reply.set_clock_id(clock_id_);
  }

  /// Lives while the node works on one attempt.
  class Attempt {
   public:
    Attempt(Deadlines& deadlines, const wire::TransactionRequest& request)
        : entries_(deadlines.entries_),
          entry_(entries_.try_emplace({request.identity().session(), request.identity().seq()}).first) {
      entry_->second = {std::max(entry_->second.expires, deadlines.of(request)), entry_->second.attempts + 1};
    }
    Attempt(const Attempt&) = delete;
    ~Attempt() {
      if (--entry_->second.attempts == 0) entries_.erase(entry_);
    }

   private:
    Entries& entries_;
    const Entries::iterator entry_;
  };

  Time of(const wire::TransactionRequest& request) const {
    if (!request.has_expires()) return Time::max();
    return request.clock_id() == clock_id_ ? Time(Duration(request.expires())) : Time::min();
  }
  /// The leader's own operations have no identity, and never expire.
  Time of(const wire::Identity& identity) const {
    const auto found = entries_.find({identity.session(), identity.seq()});
    return found == entries_.end() ? Time::max() : found->second.expires;
  }

 private:
  Runtime& runtime_;
  const std::uint64_t clock_id_;
  Entries entries_;
};

}  // namespace chordfs
