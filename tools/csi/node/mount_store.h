#pragma once
// The MountStore gets mounts from the mounter, and keeps copies of their descriptors for the next mounter.
// Owner: the role `node`, until its process ends. Thread: any; it has two of its own.

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "proto/keys/keyring.h"
#include "tools/csi/mounter/channel.h"
#include "tools/csi/mounter/state_directory.h"

namespace chordfs::csi {

class MountStore {
 public:
  /// A mount point. The mount stays for as long as a copy of this pointer exists, or a bind mount of it.
  using Use = std::shared_ptr<const std::string>;

  /// New mounts get this zone, unless it is empty or their arguments name one.
  MountStore(const StateDirectory& directory, std::string zone);

  /// Returns the mount with this name. If there is none, chordfs-mount is started with this key and these arguments.
  Result<Use> acquire(const std::string& name, const MemberKey& key, const std::vector<std::string>& arguments);
  /// Returns when the mounts would survive the end of this process.
  Result<void> prepare_to_exit();

 private:
  struct Mount {
    enum class State { starting, serving, unmounting, ended };
    State state = State::starting;
    MountMessage message;
    MountDescriptors descriptors;
    std::string point;
    bool has_current_program = false, was_idle = false;
    int uses = 0;
  };
  using Lock = std::unique_lock<std::mutex>;

  [[noreturn]] void keep_connected();
  void serve_next(Lock& lock);
  void handle(Channel::Received received);
  void permit_stop();
  void disconnect();
  std::shared_ptr<Mount> entry(const std::string& name);
  [[noreturn]] void keep_maintaining();
  void maintain(Mount& mount, Lock& lock);

  const StateDirectory& directory_;
  const std::string zone_;
  std::mutex mutex_;
  std::condition_variable changed_;
  Channel mounter_;
  std::map<std::string, std::shared_ptr<Mount>> mounts_;
  bool is_mounter_ready_ = false;   ///< It holds all mounts, and has no permission to stop.
  bool is_stop_requested_ = false;  ///< The mounter waits for that permission. Only `connection_` uses this.
  bool is_exiting_ = false;
  const bool had_kubelet_;
  std::thread connection_, maintenance_;
};

}  // namespace chordfs::csi
