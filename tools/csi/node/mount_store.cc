#include "tools/csi/node/mount_store.h"

#include <spdlog/spdlog.h>

#include "proto/base/at_end.h"
#include "tools/csi/mounter/mounter.h"
#include "tools/csi/mounter/worker.h"
#include "tools/csi/node/bind_mounts.h"

namespace chordfs::csi {

namespace {
constexpr auto kReconnectEvery = 50ms;
constexpr auto kMaintainEvery = 5s;
/// The kubelet gives a call two minutes.
constexpr auto kMounterTimeout = 30s;
/// In a reboot this role's own SIGTERM follows, and a mounter that has left by then has no successor.
constexpr auto kPermitStopAfter = 5s;
}  // namespace

MountStore::MountStore(const StateDirectory& directory, std::string zone)
    : directory_(directory),
      zone_(std::move(zone)),
      had_kubelet_(is_kubelet_running()),
      connection_([this] { keep_connected(); }),
      maintenance_([this] { keep_maintaining(); }) {}

std::shared_ptr<MountStore::Mount> MountStore::entry(const std::string& name) {
  auto& mount = mounts_[name];
  if (!mount) mount = std::make_shared<Mount>(Mount{.point = directory_.mount_point(name)});
  return mount;
}

Result<MountStore::Use> MountStore::acquire(const std::string& name, const MemberKey& key,
                                            const std::vector<std::string>& arguments) {
  Lock lock(mutex_);
  const auto may_ask = [&] {
    return is_mounter_ready_ && (!mounts_.contains(name) || mounts_.at(name)->state != Mount::State::unmounting);
  };
  if (!changed_.wait_for(lock, kMounterTimeout, may_ask))
    return {Errc::unavailable, "the ChordFS mounter of this node does not answer: see its pod, chordfs-mounter"};
  const bool is_new = !mounts_.contains(name);
  if (is_new) TRY_VOID(Keyring(directory_.keys_of(name)).keep(key));
  const auto mount = entry(name);
  if (is_new) {
    mount->message.set_name(name);
    mount->message.set_zone(zone_);
    mount->message.mutable_arguments()->Add(arguments.begin(), arguments.end());
    mounter_.send(MountMessage::MOUNT, mount->message);
  }
  if (!changed_.wait_for(lock, kMounterTimeout, [&] { return mount->state != Mount::State::starting; }))
    return {Errc::unavailable, "cannot mount the ring: it does not answer. See chordfs status"};
  if (mount->state != Mount::State::serving)
    return {Errc::unavailable, "cannot mount the ring: " + mount->message.error()};
  if (is_exiting_) return {Errc::unavailable, "the ChordFS node plugin is stopping: see its pod, chordfs-node"};
  ++mount->uses;
  mount->was_idle = false;
  return Use(&mount->point, [this, mount](const std::string*) {
    const Lock ending(mutex_);
    --mount->uses;
  });
}

Result<void> MountStore::prepare_to_exit() {
  Lock lock(mutex_);
  is_exiting_ = true;
  const auto is_safe = [this] { return is_mounter_ready_ || mounts_.empty(); };
  if (!is_safe()) spdlog::info("stopping once a mounter holds the {} mounts", mounts_.size());
  if (!changed_.wait_for(lock, kHandOverTimeout, is_safe))
    return {Errc::timed_out, "no mounter has taken the mounts over: delete the pods that use them"};
  for (const auto& [name, mount] : mounts_)
    if (mount->uses == 0 && !has_bind_mounts(mount->point)) mounter_.send(MountMessage::UNPUBLISHED, mount->message);
  return {};
}

void MountStore::keep_connected() {
  for (Lock lock(mutex_);; changed_.wait_for(lock, kReconnectEvery)) {
    mounter_ = Channel::connect(directory_.mounter_socket());
    if (!mounter_.is_open()) continue;
    for (const auto& [name, mount] : mounts_) mounter_.send(MountMessage::MOUNT, mount->message, mount->descriptors);
    mounter_.send(MountMessage::HELLO);
    while (mounter_.is_open()) serve_next(lock);
  }
}

void MountStore::serve_next(Lock& lock) {
  lock.unlock();
  const bool is_due = is_stop_requested_ && !mounter_.wait_for(kPermitStopAfter);
  auto received = is_due ? std::nullopt : mounter_.receive();
  lock.lock();
  if (is_due)
    permit_stop();
  else if (received)
    handle(*std::move(received));
  else
    disconnect();
  changed_.notify_all();
}

void MountStore::permit_stop() {
  if (had_kubelet_ && !is_kubelet_running())
    return spdlog::info("the kubelet has ended, so the mounter would have no successor, and has to stay");
  is_stop_requested_ = false;
  // If both are told to stop, the node goes first, because only the mounter can serve.
  if (is_exiting_) return;
  is_mounter_ready_ = false;
  mounter_.send(MountMessage::MAY_STOP);
}

void MountStore::handle(Channel::Received received) {
  const auto kind = received.message.kind();
  if (kind == MountMessage::SERVING || kind == MountMessage::ENDED) {
    const auto mount = entry(received.message.name());
    mount->state = kind == MountMessage::SERVING ? Mount::State::serving : Mount::State::ended;
    mount->message = std::move(received.message);
    mount->descriptors = std::move(received.descriptors);
    if (kind == MountMessage::ENDED) mounts_.erase(mount->message.name());
  } else if (kind == MountMessage::WELCOME) {
    spdlog::info("connected to the mounter, holding {} mounts", mounts_.size());
    is_mounter_ready_ = true;
  } else if (kind == MountMessage::STOPPING) {
    spdlog::info("the mounter wants to stop");
    is_stop_requested_ = true;
  }
}

void MountStore::disconnect() {
  mounter_ = {};
  is_stop_requested_ = false;
  is_mounter_ready_ = false;
  std::erase_if(mounts_, [](const auto& named) {
    auto& mount = *named.second;
    if (mount.state == Mount::State::serving) return false;
    mount.state = Mount::State::ended;
    mount.message.set_error("the mounter of this node is restarting");
    return true;
  });
  spdlog::info("the mounter has ended, holding {} mounts for the next one", mounts_.size());
}

void MountStore::keep_maintaining() {
  for (Lock lock(mutex_);;) {
    changed_.wait_for(lock, kMaintainEvery, [] { return false; });
    // The list changes while maintain() waits.
    for (const auto mounts = mounts_; const auto& [name, mount] : mounts) maintain(*mount, lock);
  }
}

void MountStore::maintain(Mount& mount, Lock& lock) {
  const auto is_served = [&] { return is_mounter_ready_ && !is_exiting_ && mount.state == Mount::State::serving; };
  const auto unlocked = [&](const auto& call) {
    lock.unlock();
    const AtEnd locked([&] { lock.lock(); });
    return call();
  };
  if (is_served() && !mount.has_current_program) {
    const auto upgraded = unlocked([&] { return upgrade_mount(mount.point, directory_.installed_mount_program()); });
    mount.has_current_program = upgraded.code() != Errc::unavailable;
    if (!upgraded) spdlog::warn("{} is not upgraded: {}", mount.point, upgraded.error().context);
  }
  const bool is_idle = is_served() && mount.uses == 0 && !has_bind_mounts(mount.point);
  if (!std::exchange(mount.was_idle, is_idle) || !is_idle) return;
  // In an outage an unmount would lose what deleted pods have written. A short timeout makes that EIO.
  const auto flushed = unlocked([&] { return flush(mount.point); }).code();
  if (flushed == Errc::unavailable || flushed == Errc::io_error || !is_served() || !mount.was_idle) return;
  mount.state = Mount::State::unmounting;
  mount.descriptors.clear();
  mounter_.send(MountMessage::UNMOUNT, mount.message);
}

}  // namespace chordfs::csi
