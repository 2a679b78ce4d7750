#pragma once
// A WriteThrottle keeps streams from filling a slow disk's queue ahead of other mounts' small writes, as Linux's
// writeback throttling does. It acts only once such a write has been delayed. Then large writes run one at a time, and
// leave up to half of the disk's time to small ones. A stream's own commits do not count, so alone it keeps its speed.
// Owner: BlockDisk. Thread: the Runtime's.

#include <cstdint>
#include <list>
#include <map>

#include "proto/base/at_end.h"
#include "proto/base/result.h"
#include "proto/base/task.h"

namespace chordfs {

class WriteThrottle {
 public:
  struct Write {
    std::uint64_t session = 0;  ///< 0: no mount waits for it.
    std::uint64_t bytes = 0;
    int syncs = 1;
  };

  /// `sync_time` is what a sync takes without a queue, or 0. It must outlive this.
  WriteThrottle(Runtime& runtime, const Duration& sync_time) : runtime_(runtime), sync_time_(sync_time) {}

  /// Waits until a block may be written, and then runs `request`, which must not have started.
  awaitable<Result<void>> write_block(Write write, awaitable<Result<void>> request);
  /// The log never waits. Its write counts as running for as long as the result exists.
  [[nodiscard]] auto write_log(std::uint64_t session) {
    return AtEnd([this, running = begin({.session = session})] { end(running); });
  }
  /// Runs `work` while no block is being written.
  awaitable<void> run_alone(awaitable<void> work);

  /// Returns true if a stream has lately written to this disk, and the disk is slow enough for that to matter.
  bool has_streams() const;
  /// Returns true for the session of a mount that does not stream to this disk.
  bool is_interactive(std::uint64_t session) const;

 private:
  struct Running {
    Write write;
    Time began;
    bool is_interactive = false;
  };
  Running begin(Write write);
  void end(const Running& running);
  awaitable<void> wait_for_turn();
  Time next_large_at(Time asked) const;

  Runtime& runtime_;
  const Duration& sync_time_;
  std::map<std::uint64_t, Time> streaming_until_;  ///< By session.
  std::list<Signal> queue_;                        ///< One for each large write that waits.
  std::size_t blocks_ = 0, large_ = 0, interactive_ = 0;
  bool is_held_ = false;
  Time large_ended_at_ = Time::min(), contended_until_ = Time::min(), yield_until_{}, anticipate_until_{};
  Signal changed_;
};

}  // namespace chordfs
