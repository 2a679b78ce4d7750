#pragma once
// Session: one mount from mount(2) to its end: the device, reading it, the unmounting.
//
// Owner: serve(). mount(), then ready(); later stop(), after which it may be destroyed.
// Thread: the Runtime's. A thread of its own would make each call wait for two threads to wake instead of one. The
// Invalidator has some; one more lives while an unmount is under way, because the kernel asks us to write back first.
// Errors: of mount() in a line for people; of the device in ended().

#include <boost/asio/posix/stream_descriptor.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fuse/mount/caller/mappings.h"
#include "fuse/mount/kernel/kernel_inodes.h"
#include "fuse/mount/kernel/libfuse.h"
#include "fuse/mount/page_cache/invalidator.h"
#include "fuse/mount/restart/receive_buffer.h"
#include "fuse/mount/serve/callbacks.h"
#include "fuse/mount/serve/interrupted_calls.h"
#include "fuse/mount/serve/operations.h"
#include "fuse/mount/serve/polling.h"
#include "fuse/mount/startup/mount_point.h"
#include "fuse/mount/startup/options.h"
#include "proto/base/task.h"

namespace chordfs::mount {

/// mount(2) to the end of the INIT exchange.
inline constexpr Duration kInitLimit = 10s;
/// Calls under way when the mount ends: each ends within 3 s by itself.
inline constexpr Duration kLastCallsLimit = 5s;

class Session {
 public:
  Session(Runtime& runtime, FileSystem& files, Kept& kept, Subtree subtree, const Options& options);
  ~Session();
  Session(const Session&) = delete;

  /// Mounts, or takes the mount of an earlier server with what that has left `unanswered`; and starts reading.
  /// `options`: see libfuse_options().
  Problem mount(const std::string& path, const std::vector<std::string>& options, Unanswered unanswered);
  /// Returns when the kernel and we have agreed on the protocol: from then on every call is served.
  awaitable<Problem> ready();
  /// Returns when the device has ended: unmounted by whomever (0), or an errno.
  awaitable<int> ended();
  /// Unmounts, if that is still to be done, while calls are still served. Someone who uses the mount does not hold it
  /// up (logged).
  awaitable<Unmounted> unmount();
  /// Waits for the last calls and closes the device.
  awaitable<void> stop();

 private:
  struct Detached {
    Unmounted how;
    std::string reason;
  };

  awaitable<void> read_requests();
  awaitable<void> wait_for_queued_requests();
  /// `polls`: the last request was answered at once, so its program is about to bring the next.
  ReceiveBuffer::Served serve_next(bool polls, int& error);

  Runtime& runtime_;
  TaskGroup reading_;
  TaskGroup calls_;
  FileSystem& files_;
  Kept& kept_;
  const Subtree subtree_;
  Invalidator invalidator_;
  KernelInodes inodes_;
  MovedNames moved_names_;
  Operations operations_;
  ReceiveBuffer buffer_;
  InterruptedCalls interrupted_calls_;
  Polling polling_;
  Target target_;
  std::string path_;
  std::string device_;  ///< "MAJOR:MINOR" of this mount.
  std::optional<ProcessMappings> mappings_;
  fuse_session* session_ = nullptr;
  std::optional<asio::posix::stream_descriptor> requests_;  ///< The device, to wait for.
  bool gone_ = false;                                       ///< Out of the tree, as unmount() found or brought about.
  OneShot<Nothing> initialised_;
  OneShot<int> ended_;
};

}  // namespace chordfs::mount
