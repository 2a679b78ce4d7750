#pragma once
// A MountProcess is one chordfs-mount that the mounter has started (fuse/mount/restart/takeover.h). No method waits.
// Errors: std::system_error. The mounter then exits, and the next one gets the mounts from the node.

#include <sys/types.h>

#include <array>
#include <string>
#include <vector>

#include "tools/csi/mounter/channel.h"

namespace chordfs::csi {

class MountProcess {
 public:
  enum class End { none, unmounted, interrupted, failed };

  /// With descriptors the process resumes that mount.
  MountProcess(std::vector<std::string> command, const std::string& keys, const MountDescriptors& descriptors);

  /// Call forward_log() and take_descriptors() when one of these is readable.
  std::array<int, 2> watched() const { return {log_.number(), socket_.number()}; }
  void forward_log();
  /// Returns them once, when a new mount has begun to serve.
  MountDescriptors take_descriptors();
  /// After a failure this is the reason.
  const std::string& last_line() const { return last_line_; }

  void signal(int number) const;
  End reap();

  /// Another child process makes all that was written through the mount durable. One that runs already goes on.
  void begin_flush(const std::string& mount_point);
  bool is_flushing();
  /// Returns true if is_flushing() has seen the latest flush succeed.
  bool has_flushed() const { return has_flushed_; }
  void cancel_flush() const;
  pid_t flusher() const { return flusher_; }

 private:
  pid_t keeper_ = 0, flusher_ = 0;
  bool has_flushed_ = false;
  Descriptor log_, socket_;
  std::string last_line_;
};

/// Calls fsync(2) on a directory, and returns 0 or errno. It blocks during an outage.
int sync_directory(const std::string& path);

}  // namespace chordfs::csi
