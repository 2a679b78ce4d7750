#pragma once
// History: all changes of a range of positions, and from them the values that a reader may find there. It serves for
// the bytes of a file, for its size, and for one directory entry. Pure.
//
// A change hides an earlier one from the moment when it is acknowledged. If a fault puts it at risk, it hides nothing
// until it is known to be durable. A call that has failed has taken effect by then or never will, unless its machine
// has died.

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <vector>

namespace chordfs::swarm {

/// A logical clock, which orders the beginnings and ends of calls.
using Moment = std::uint64_t;
inline constexpr Moment kNever = std::numeric_limits<Moment>::max();
inline constexpr std::uint64_t kNoEnd = std::numeric_limits<std::uint64_t>::max();

/// The time during which a reader has looked.
struct Window {
  Moment begun = 0, ended = 0;
};

/// One call that changes something.
struct Change {
  enum class Outcome { acknowledged, failed, refused, orphaned };

  std::size_t mount = 0;
  Moment begun = 0, ended = kNever, durable = kNever, at_risk = kNever;
  Outcome outcome = Outcome::acknowledged;
  bool ignores_conflicts = false;  ///< If a fault holds it up, it overwrites later changes of other mounts.
  /// If a fault holds it up, it may still be replayed while the position has a value that the call could have found.
  bool is_replayed = false;

  bool may_be_late() const { return outcome == Outcome::orphaned || (ignores_conflicts && at_risk != kNever); }
  bool may_be_seen(Window window) const { return outcome != Outcome::refused && begun < window.ended; }
  bool must_be_seen(Window window) const {
    return outcome == Outcome::acknowledged && ended < window.begun &&
           (durable < window.begun || at_risk > window.ended);
  }
};
using ChangePtr = std::shared_ptr<Change>;

class History {
 public:
  using Value = std::uint64_t;
  /// Stands for a value that is not known yet.
  static constexpr Value kAny = std::numeric_limits<Value>::max();

  struct Version {
    Value value = 0;
    ChangePtr change;
    std::vector<Value> replaces = {};  ///< See Change::is_replayed.
  };
  /// The positions [from, to) have the same possible versions.
  struct Run {
    std::uint64_t from = 0, to = 0;
    std::vector<Version> versions;
  };

  /// Every position begins with the value 0.
  History();

  void add(std::uint64_t from, std::uint64_t to, Value value, ChangePtr change);
  /// Removes all that this change has added.
  void retract(const ChangePtr& change);

  std::vector<Run> possible(std::uint64_t from, std::uint64_t to, Window window) const;
  bool may_have(std::uint64_t position, Value value, Window window) const;

 private:
  struct Entry {
    std::uint64_t from = 0, to = 0;
    Version version;
  };

  std::vector<Entry> entries_;
};

}  // namespace chordfs::swarm
