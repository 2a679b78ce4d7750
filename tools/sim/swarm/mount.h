#pragma once
// Mount: one mount on a host of its own, from mounting to its end, and the part that the kernel plays for it. Programs
// run outside of the mount's process. A call that is in flight when the worker dies is made again by the next worker,
// and one that is in flight when the machine dies ends with `cancelled`.
// Owner: the swarm, until the world ends. Thread: the world's.

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "fuse/fs/handoff/memos.h"
#include "tools/sim/rings/ring_world.h"
#include "tools/sim/swarm/disk_cache.h"
#include "tools/sim/swarm/page_cache.h"

namespace chordfs::swarm {

struct MountOptions {
  std::string name;
  bool has_delegations = false, keeps_access_times = false, has_keeper = false, has_page_cache = false;
  bool has_long_session = false;  ///< The session timeout of the ring is above every outage.
  bool has_key = false;           ///< It is a member with a key of its own, and not trusted as a node is.
  Duration timeout{};             ///< Calls wait so long for the ring.
  std::uint64_t cache_bytes = kCacheBytesDefault;
  bool has_disk_cache = false, defragments = false;
};

/// The program is killed if its call takes so long.
struct Kill {
  Duration after{};
  std::function<void()> program_ends;  ///< The mount may still be working on the call then.
};

class Mount {
 public:
  Mount(RingWorld& ring, MountOptions options);
  Mount(const Mount&) = delete;

  /// No other mount of this world has the same.
  std::size_t id() const { return host_.index(); }
  SimHost& host() { return host_; }
  const MountOptions& options() const { return options_; }
  bool is_mounted() const { return is_mounted_ && !has_ended_; }
  bool is_unmounting() const { return is_unmounting_; }
  bool has_ended() const { return has_ended_; }

  /// `call` takes the FileSystem and a CallNumber, and returns an awaitable of a Result.
  template <class Call>
  auto call(Call call, std::optional<Kill> kill = {}) -> std::invoke_result_t<Call, FileSystem&, CallNumber> {
    typename std::invoke_result_t<Call, FileSystem&, CallNumber>::value_type result = Error{Errc::cancelled, {}};
    if (!co_await run(
            [&](FileSystem& files, CallNumber number) -> awaitable<void> { result = co_await call(files, number); },
            std::move(kill)))
      co_return Error{Errc::cancelled, "the machine has died"};
    co_return result;
  }
  awaitable<Result<void>> release(Handle handle);
  /// Succeeds if everything that programs were told has reached the ring.
  awaitable<Result<void>> unmount();

  /// Says what the mount waits for, in lines that each begin with a newline.
  std::string activities();

  void power_off();
  /// Kills the worker after so many further changes of its handoff records. The next worker goes on from these.
  void restart_worker(std::uint64_t after_changes);

  LossObserver reports_loss = [](const Loss&) {};
  /// The kernel lets one call at a time change an inode.
  std::set<Ino> changing;
  PageCache pages;

 private:
  class Worker;
  using Work = std::function<awaitable<void>(FileSystem&, CallNumber)>;

  awaitable<bool> run(Work work, std::optional<Kill> kill);
  void kill_worker();

  RingWorld& ring_;
  const MountOptions options_;
  std::vector<char> memory_;
  std::unique_ptr<fs::Memos> memos_;
  SimDiskCache::Chunks cached_chunks_;
  SimHost& host_;
  Worker* worker_ = nullptr;  ///< This is null unless a worker takes calls.
  std::set<CallNumber> unanswered_;
  CallNumber last_call_ = 0;
  bool is_mounted_ = false, is_unmounting_ = false, has_ended_ = false;
};

}  // namespace chordfs::swarm
