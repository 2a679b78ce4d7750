#pragma once
// The WriteVerifier finds out what a power cut has taken from a ring with relaxed durability, like the write verifier
// of NFS. Each reply names the position in the arc's log on which it rests. The client names these positions in its
// next requests until they are stable, and the leader refuses a request that rests on entries which its log lacks.
//
// Pure. Owner: SessionClient. Thread: the Runtime's.
// Limits: it keeps what was not stable at the last reply of each arc, which is about 100 ms of changes.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "proto/client/client.h"

namespace chordfs {

class WriteVerifier {
 public:
  /// Names in the request what this client has seen of the arc and does not know to be stable.
  void prepare(ArcNumber arc, wire::Request& request) const;

  struct Outcome {
    std::optional<Rollback> rollback;
    bool writes_changed = false;  ///< last_writes() differs from before.
  };
  /// Takes a reply of the arc's leader. `change` is what the arc has applied for this request, if anything.
  Outcome take(ArcNumber arc, const wire::Verified& reply, const wire::Part* change = nullptr);
  /// Gives up on the arc, because its leader is of a version without a verifier.
  void forget(ArcNumber arc) { arcs_.erase(arc); }

  /// Returns the arcs in which this client has seen or changed something that may not be stable.
  std::vector<ArcNumber> unstable_arcs() const;
  bool has_writes(ArcNumber arc) const;
  /// Returns the last unstable change in each term of each arc, for a process that continues the session.
  std::vector<UnstableWrite> last_writes() const;
  void inherit(const std::vector<UnstableWrite>& writes);

 private:
  struct Write {
    std::uint64_t index = 0;
    std::vector<std::uint64_t> changed, written;
  };
  struct Term {
    std::uint64_t seen = 0;    ///< No reply of this term rests on a later entry.
    std::deque<Write> writes;  ///< These are ordered by index.
  };

  static Write write_of(std::uint64_t index, const wire::Part& change);
  static void add_lost(const Term& term, std::uint64_t end, Rollback& rollback);

  std::map<ArcNumber, std::map<std::uint64_t, Term>> arcs_;
};

}  // namespace chordfs
