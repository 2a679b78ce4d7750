#include "tools/csi/mounter/mounter.h"

#include <poll.h>
#include <spdlog/spdlog.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <map>

#include "fuse/mount/restart/takeover.h"
#include "fuse/mount/startup/mount_point.h"
#include "tools/csi/mounter/channel.h"
#include "tools/csi/mounter/mount_process.h"
#include "tools/csi/mounter/worker.h"

namespace chordfs::csi {

namespace {
constexpr std::chrono::seconds kLastFlushTimeout{10};
/// A kubelet that is only being restarted is back by then.
constexpr std::chrono::seconds kAbandonedAfter{10};

class Mounter {
 public:
  Mounter(const StateDirectory& directory, Descriptor listener)
      : directory_(directory), listener_(std::move(listener)) {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int signal : {SIGTERM, SIGINT, SIGCHLD, SIGALRM}) sigaddset(&signals, signal);
    sigprocmask(SIG_BLOCK, &signals, nullptr);
    signals_ = Descriptor(::signalfd(-1, &signals, SFD_CLOEXEC));
  }

  Result<void> run() {
    while (!stopping_for_ || !mounts_.empty()) handle_event();
    if (has_given_up_)
      return {Errc::timed_out, "no node plugin has taken the mounts over: delete the pods that use them"};
    return {};
  }

 private:
  struct Mount {
    MountMessage request;
    MountDescriptors descriptors;
    MountProcess process;
    std::string program, device;
    bool is_published = true;              ///< False only if the node that has last left said so.
    bool has_last_flush = false;           ///< The latest flush began when no process used the mount.
    std::chrono::seconds abandoned_for{};  ///< So long there was neither such a process nor a kubelet.

    void note_use() {
      has_last_flush = false;
      abandoned_for = {};
    }

    void unmount() {
      // Without descriptors the mount is offered to no later node, and is not resumed.
      descriptors.clear();
      process.cancel_flush();
      process.signal(SIGTERM);
    }
  };

  void handle_event() {
    std::vector<pollfd> watched;
    const auto watch = [&](int descriptor) { watched.push_back({.fd = descriptor, .events = POLLIN}); };
    watch(signals_.number());
    watch(node_.is_open() ? node_.socket() : listener_.number());
    for (const auto& [name, mount] : mounts_) std::ranges::for_each(mount.process.watched(), watch);
    ::poll(watched.data(), watched.size(), -1);

    for (auto& [name, mount] : mounts_) {
      mount.process.forward_log();
      if (auto descriptors = mount.process.take_descriptors(); !descriptors.empty()) {
        mount.descriptors = std::move(descriptors);
        mount.device = device_of(name);
        announce(mount);
      }
    }
    if (watched[0].revents != 0) handle_signal();
    if (watched[1].revents == 0) return;
    if (!node_.is_open()) {
      node_ = Channel::accept(listener_);
      for (auto& [name, mount] : mounts_) {
        mount.is_published = true;
        mount.note_use();
      }
    } else if (auto received = node_.receive()) {
      handle(*std::move(received));
    } else {
      node_ = {};
      may_stop_since_.reset();
    }
  }

  void handle(Channel::Received received) {
    const auto asked = received.message.name();
    const auto known = mounts_.find(asked);
    switch (received.message.kind()) {
      case MountMessage::MOUNT:
        if (known == mounts_.end() && !is_handing_over_ && !has_given_up_)
          mounts_.emplace(asked, start(std::move(received), directory_.runnable_mount_program()));
        break;
      case MountMessage::UNMOUNT:
        if (known != mounts_.end()) known->second.unmount();
        break;
      case MountMessage::UNPUBLISHED:
        if (known != mounts_.end()) known->second.is_published = false;
        break;
      case MountMessage::HELLO:
        for (const auto& name : directory_.mount_names())
          if (!mounts_.contains(name) && !is_handing_over_) directory_.remove_mount(name);
        for (const auto& [name, mount] : mounts_) announce(mount);
        node_.send(MountMessage::WELCOME);
        if (stopping_for_) node_.send(MountMessage::STOPPING);
        break;
      case MountMessage::MAY_STOP:
        may_stop_since_ = stopping_for_;
        flush_all();
        hand_over_if_ready();
        break;
      default:
        break;
    }
  }

  void announce(const Mount& mount) const {
    if (!mount.descriptors.empty()) node_.send(MountMessage::SERVING, mount.request, mount.descriptors);
  }

  Mount start(Channel::Received asked, const std::string& program) const {
    const auto name = asked.message.name();
    const auto point = directory_.mount_point(name);
    if (asked.descriptors.empty()) ::mkdir(point.c_str(), S_IRWXU);
    spdlog::info("{} {} with {}", asked.descriptors.empty() ? "mounting" : "resuming", point, program);
    std::vector<std::string> command{program, point, "--foreground"};
    // Of two zones the later one counts.
    if (const auto& zone = asked.message.zone(); !zone.empty()) command.insert(command.end(), {"-o", "zone=" + zone});
    command.insert(command.end(), asked.message.arguments().begin(), asked.message.arguments().end());
    MountProcess process(std::move(command), directory_.keys_of(name), asked.descriptors);
    return {std::move(asked.message), std::move(asked.descriptors), std::move(process), program, device_of(name)};
  }

  std::string device_of(const std::string& name) const {
    return mount::mounted_at(directory_.mount_point(name)).value_or(MountEntry()).device;
  }

  /// The machine may be going down, and the memory files with it.
  void flush_all() {
    for (auto& [name, mount] : mounts_)
      if (!mount.descriptors.empty()) mount.process.begin_flush(directory_.mount_point(name));
  }

  void handle_signal() {
    signalfd_siginfo signal{};
    if (::read(signals_.number(), &signal, sizeof signal) <= 0) return;
    if (signal.ssi_signo == SIGCHLD) {
      reap();
    } else if (signal.ssi_signo == SIGALRM && stopping_for_) {
      ++*stopping_for_;
      if (!node_.is_open())
        for (auto& [name, mount] : mounts_) end_if_unneeded(mount);
      ::alarm(1);
    } else if (!stopping_for_) {
      spdlog::info("stopping once the node plugin holds the {} mounts, or their pods are gone", mounts_.size());
      stopping_for_.emplace(0);
      flush_all();
      node_.send(MountMessage::STOPPING);
      ::alarm(1);
    }
    hand_over_if_ready();
  }

  /// Runs each second while no node is there to hand over to, as in a reboot.
  void end_if_unneeded(Mount& mount) const {
    auto& process = mount.process;
    // This mount is still starting, or systemd's SIGTERM has swallowed the one that was to end it.
    if (mount.descriptors.empty()) return mount.unmount();
    if (mount.is_published && is_in_use(mount.device, process.flusher())) return mount.note_use();
    const auto point = directory_.mount_point(mount.request.name());
    const bool is_idle = !process.is_flushing(), is_flushed = mount.has_last_flush && process.has_flushed();
    // A kubelet may start a container on a published volume, and brings a node plugin that can outlast an outage.
    mount.abandoned_for = is_kubelet_running() ? 0s : mount.abandoned_for + 1s;
    if ((is_flushed && !mount.is_published) || mount.abandoned_for >= kAbandonedAfter) {
      spdlog::info("no pod uses {} any more", point);
      mount.unmount();
    } else if (is_idle && !is_flushed) {
      process.begin_flush(point);
      mount.has_last_flush = true;
    }
  }

  void hand_over_if_ready() {
    if (!stopping_for_ || has_given_up_) return;
    if (!may_stop_since_) {
      has_given_up_ = *stopping_for_ >= kHandOverTimeout;
      if (has_given_up_)
        for (auto& [name, mount] : mounts_) mount.unmount();
      return;
    }
    // No mount pauses while another one still flushes.
    const auto flushing_for = *stopping_for_ - *may_stop_since_;
    bool is_flushing = false;
    for (auto& [name, mount] : mounts_) {
      if (flushing_for >= kLastFlushTimeout) mount.process.cancel_flush();
      is_flushing = mount.process.is_flushing() || is_flushing;
    }
    if (is_flushing && flushing_for < 2 * kLastFlushTimeout) return;
    is_handing_over_ = true;
    for (const auto& [name, mount] : mounts_) mount.process.signal(mount::kHandOverSignal);
  }

  void reap() {
    using End = MountProcess::End;
    for (auto at = mounts_.begin(); at != mounts_.end();) {
      auto& [name, mount] = *at;
      const auto end = mount.process.reap();
      // If a new version fails, the mount goes on with the version of this image.
      const bool falls_back = end == End::failed && mount.program != StateDirectory::own_mount_program();
      const bool lives = !mount.descriptors.empty() && (end == End::interrupted || falls_back);
      if (end == End::none) {
        ++at;
      } else if (lives && !is_handing_over_) {
        const auto program = falls_back ? StateDirectory::own_mount_program() : mount.program;
        mount = start({std::move(mount.request), std::move(mount.descriptors)}, program);
        ++at;
      } else {
        if (!lives) report_end(mount);
        at = mounts_.erase(at);
      }
    }
  }

  void report_end(Mount& mount) const {
    directory_.remove_mount(mount.request.name());
    mount.request.set_error(mount.process.last_line());
    node_.send(MountMessage::ENDED, mount.request);
  }

  const StateDirectory& directory_;
  Descriptor listener_, signals_;
  Channel node_;
  std::map<std::string, Mount> mounts_;
  std::optional<std::chrono::seconds> stopping_for_, may_stop_since_;  ///< Both count from SIGTERM.
  bool is_handing_over_ = false, has_given_up_ = false;
};
}  // namespace

Result<void> run_mounter(const StateDirectory& directory) {
  TRY(auto listener, Channel::listen(directory.mounter_socket()));
  spdlog::info("serving at {}", directory.mounter_socket());
  return Mounter(directory, std::move(listener)).run();
}

}  // namespace chordfs::csi
