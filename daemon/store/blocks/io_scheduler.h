#pragma once
// An IoScheduler lets the background work of one disk yield to users. User requests never wait for it. While there are
// any, one background request runs at a time, and a pause after it holds the work to its share of the disk's time.
// A RateLimit caps the bytes that a whole node repairs and moves.
// Owner: Disks. Thread: the Runtime's. Errors: busy, if too much background work waits already.

#include <cstdint>
#include <optional>
#include <set>
#include <utility>

#include "proto/base/result.h"
#include "proto/base/task.h"

namespace chordfs {

/// The numbers are on the wire.
enum class Priority : std::uint8_t {
  user = 0,
  urgent = 1,  ///< The repair of a block that survives no further loss.
  repair = 2,
  move = 3,
  encode = 4,  ///< A conversion to an erasure code frees space, so it may use what is kept free for repairs.
  scrub = 5,
};

constexpr Priority priority_from_number(std::uint32_t number) {
  return number < std::to_underlying(Priority::scrub) ? static_cast<Priority>(number) : Priority::scrub;
}

/// Returns the percentage of a disk's time that the work may take beside users. A replica also costs network and
/// processor time, so users of a fast disk lose about twice this share.
constexpr int share_of_time(Priority priority) {
  if (priority == Priority::user) return 100;
  if (priority == Priority::urgent) return 50;
  return priority == Priority::repair ? 15 : 10;
}

class IoScheduler {
 public:
  /// A disk counts as being in use for so long after a user request.
  static constexpr Duration kUseLasts = 1s;
  /// A background request waits at most so long for user requests to end, so that it never starves.
  static constexpr Duration kYieldMax = 100ms;
  static constexpr std::size_t kRunningWhenIdle = 4, kWaitingMax = 16;

  /// A request has the disk for as long as its Turn exists.
  class Turn {
   public:
    Turn(IoScheduler& scheduler, Priority priority);
    Turn(Turn&& other) noexcept
        : scheduler_(std::exchange(other.scheduler_, nullptr)), priority_(other.priority_), began_(other.began_) {}
    Turn(const Turn&) = delete;
    Turn& operator=(const Turn&) = delete;
    Turn& operator=(Turn&&) = delete;
    ~Turn();

   private:
    IoScheduler* scheduler_;
    Priority priority_;
    Time began_;
  };

  explicit IoScheduler(Runtime& runtime) : runtime_(runtime) {}

  awaitable<Result<Turn>> turn(Priority priority);
  /// A user request has used the disk without a Turn, as changes of records do.
  void note_use() { used_at_ = runtime_.now(); }
  /// So many nodes, with this one, store blocks on the disk. They split the share of its time among them.
  void set_nodes(int nodes) { nodes_ = nodes; }

 private:
  bool is_in_use() const { return users_ > 0 || (used_at_ && runtime_.now() < *used_at_ + kUseLasts); }

  Runtime& runtime_;
  int nodes_ = 1;
  std::size_t users_ = 0, running_ = 0;
  std::optional<Time> used_at_;
  Time paused_until_{};
  std::set<std::pair<Priority, std::uint64_t>> waiting_;
  std::uint64_t last_ticket_ = 0;
  Signal changed_;
};

class RateLimit {
 public:
  static constexpr Duration kWaitMax = 5s;

  explicit RateLimit(Runtime& runtime) : runtime_(runtime) {}

  /// Zero lifts the limit.
  void set(std::uint64_t bytes_per_second);
  awaitable<Result<void>> take(std::uint64_t bytes);

 private:
  Runtime& runtime_;
  std::uint64_t bytes_per_second_ = 0;
  Time free_at_{};
};

}  // namespace chordfs
