#pragma once
// History: all changes of a range of positions, and from them the values that a reader may find there. It serves for
// the bytes of a file, for its size, and for one directory entry. Pure.
//
// A change hides an earlier one from the moment when it is acknowledged. A call that has failed has taken effect by its
// end, or never will.

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <optional>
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

/// A mount that looks now, or a snapshot that was taken within the window.
struct Reader {
  std::optional<std::size_t> mount;
  Window window;
};

/// One call that changes something.
struct Change {
  enum class Outcome { acknowledged, failed, refused };

  std::size_t mount = 0;
  Moment begun = 0, ended = kNever, durable = kNever;
  Moment delayed = kNever, caught_up = kNever;  ///< In between, other mounts need not see it.
  Moment lost = kNever;                         ///< Its mount has died then, or has reported a loss of its file.
  Outcome outcome = Outcome::acknowledged;
  // These say what happens if it is delayed.
  bool ignores_conflicts = false;  ///< It overwrites later changes of other mounts.
  bool is_replayed = false;        ///< It applies whenever the position has a value that the call could have found.
  bool yields = false;             ///< It gives way silently to a delayed change that reaches the ring first.

  bool may_be_seen(Window window) const { return outcome != Outcome::refused && begun < window.ended; }
  bool must_be_seen(const Reader& reader) const {
    const auto [from, to] = reader.window;
    if (outcome != Outcome::acknowledged || ended >= from) return false;
    return durable < from || (lost > to && (reader.mount == mount || delayed > to || caught_up < from));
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

  std::vector<Run> possible(std::uint64_t from, std::uint64_t to, const Reader& reader) const;
  bool may_have(std::uint64_t position, Value value, const Reader& reader) const;

 private:
  struct Entry {
    std::uint64_t from = 0, to = 0;
    Version version;
  };

  std::vector<Entry> entries_;
};

}  // namespace chordfs::swarm
