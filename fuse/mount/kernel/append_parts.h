#pragma once
// The kernel sends all parts of an asynchronous or O_DIRECT write at once (fuse_direct_IO). Each part of an append goes
// to the end of the file, so AppendParts has them served in their order.
//
// Owner: Operations. Thread: the Runtime's.

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/runtime.h"
#include "proto/base/task.h"

namespace chordfs::mount {

class AppendParts {
 public:
  struct Part {
    CallNumber call = 0;
    std::uint64_t end = 0;
    OneShot<bool> has_succeeded = {};
    Time continued_until = Time::max();
  };

  /// Returns the unanswered or failed part that a request at this offset continues.
  std::optional<Part> before(Handle handle, std::uint64_t offset, Time now) const {
    const auto last = last_.find(handle);
    if (last == last_.end() || last->second.end != offset || now >= last->second.continued_until) return std::nullopt;
    return last->second;
  }
  Part begin(Handle handle, Part part) { return last_.insert_or_assign(handle, std::move(part)).first->second; }
  /// If `fails_next`, the part stays, because the next one may not have arrived yet.
  void end(Handle handle, const Part& part, bool has_succeeded, bool fails_next, Time now) {
    if (const auto last = last_.find(handle); last != last_.end() && last->second.call == part.call) {
      if (fails_next)
        last->second.continued_until = now + kNextPartWithin;
      else
        last_.erase(last);
    }
    part.has_succeeded.set(has_succeeded);
  }
  void released(Handle handle) { last_.erase(handle); }
  bool has_part(Handle handle) const { return last_.contains(handle); }

 private:
  /// Later, a request at that offset is rather a new call, after other hosts have appended as many bytes.
  static constexpr Duration kNextPartWithin = 1s;

  std::map<Handle, Part> last_;
};

}  // namespace chordfs::mount
