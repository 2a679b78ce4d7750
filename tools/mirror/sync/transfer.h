#pragma once
// A Transfer limits and counts what one round reads, and tells all of its tasks when to stop.
//
// The bytes in flight follow the link as in TCP Vegas: their window shrinks when reads begin to queue. A fixed one
// would either leave a long link idle, or make every request on a slow link time out. Owner: a round. Thread: the
// Runtime's.

#include <cstdint>
#include <functional>
#include <memory>

#include "proto/base/tunable.h"
#include "proto/snapshots/tree_view.h"

namespace chordfs::mirror {

TUNABLE(std::uint64_t, kMirrorReadBytes, 256U << 10, 4096);
/// The window starts so small that a narrow link does not make the first reads time out.
TUNABLE(std::uint64_t, kMirrorWindowMin, 16U << 10, 1024);
/// A large file gets a checkpoint after each segment.
TUNABLE(std::uint64_t, kMirrorSegmentBytes, 16U << 20, 8192);

class Transfer {
 public:
  /// A `rate` of 0 is no limit.
  Transfer(Runtime& runtime, std::uint64_t rate) : runtime_(runtime), rate_(rate) {}

  /// Every later call fails with the first error that was given here.
  void abort(Error why);
  Result<void> check() const { return state_; }
  void set_rate(std::uint64_t rate);

  /// Counts bytes from the source, and waits until the rate allows them.
  awaitable<Result<void>> charge(std::uint64_t bytes);
  /// Returns charge() for a view of the source.
  TreeView::Meter meter() { return std::bind_front(&Transfer::charge, this); }
  /// Returns the bytes of an extent, which should not be much longer than kMirrorReadBytes.
  awaitable<Result<Bytes>> read(Client& source, const wire::Extent& extent);
  using Reservation = std::shared_ptr<void>;
  /// Hold this from reading bytes until they are stored. It bounds memory, and what an interruption wastes.
  awaitable<Reservation> reserve(std::uint64_t bytes) { return buffered_.take(bytes); }

  void count_inode() { progress_.set_inodes(progress_.inodes() + 1); }
  const wire::Mirror::Progress& progress() const { return progress_; }

 private:
  /// A Window is a semaphore of bytes. A request for more than the limit passes alone.
  struct Window {
    awaitable<Reservation> take(std::uint64_t bytes);

    std::uint64_t limit = 0, used = 0;
    Semaphore queue{1};
    Signal returned = {};
  };

  /// Reads from this offset of the extent on, and no more than the window allows.
  awaitable<Result<Bytes>> read_part(Client& source, const wire::Extent& extent, std::uint64_t offset);

  Runtime& runtime_;
  std::uint64_t rate_;
  Result<void> state_;
  wire::Mirror::Progress progress_;
  Time paid_until_{};
  Signal changed_;
  Window buffered_{3 * kMirrorSegmentBytes}, in_flight_{kMirrorWindowMin};
  Duration fastest_read_ = Duration::max();
};

}  // namespace chordfs::mirror
