#include "fuse/mount/serve/session.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <signal.h>
#include <spdlog/spdlog.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <utility>

#include "fuse/mount/kernel/newer_protocol.h"
#include "fuse/mount/kernel/private_device.h"
#include "fuse/mount/kernel/threads.h"
#include "proto/base/check.h"
#include "proto/rpc/os/io_threads.h"

namespace chordfs::mount {

namespace {

/// Then whatever else waits has its turn.
constexpr int kRequestsPerTurn = 32;

/// What libfuse complained of since mount() began; empty and unused afterwards.
thread_local std::string* complaints = nullptr;

void log_of_libfuse(fuse_log_level level, const char* format, va_list arguments) {
  char line[512];
  std::vsnprintf(line, sizeof line, format, arguments);
  if (complaints) return (void)complaints->append(line);
  std::string_view text(line);
  while (text.ends_with('\n')) text.remove_suffix(1);
  spdlog::log(level <= FUSE_LOG_ERR ? spdlog::level::err : spdlog::level::debug, "{}", text);
}

std::string one_line(std::string text) {
  if (text.starts_with("fuse: ")) text.erase(0, 6);
  while (text.ends_with('\n')) text.pop_back();
  for (char& c : text)
    if (c == '\n') c = ' ';
  // fusermount3 has printed its reason itself.
  return text.empty() ? "fusermount3 refused" : text;
}

/// FUSE has no notification for a size, but fuse_notify_store() raises it before it copies any data. An empty store
/// raises nothing, and a real last byte could overwrite what a local program is just writing. So this stores a byte
/// from the null address, which fails with EFAULT after the size is raised. tests/mount/coherence/sharing.py relies on
/// it.
void raise_kernel_size(int device, std::uint64_t node, std::uint64_t size) {
  struct {
    fuse_out_header header;
    fuse_notify_store_out store;
  } head{.header = {.len = sizeof head + 1, .error = FUSE_NOTIFY_STORE},
         .store = {.nodeid = node, .offset = size - 1, .size = 1}};
  const std::array<iovec, 2> parts{{{&head, sizeof head}, {nullptr, 1}}};
  // Sanitizers would check the buffers of writev().
  syscall(SYS_writev, device, parts.data(), parts.size());
}

/// fuse_session_new() with our options; it consumes them.
fuse_session* new_session(const std::vector<std::string>& options, Target& target) {
  fuse_args arguments = FUSE_ARGS_INIT(0, nullptr);
  fuse_opt_add_arg(&arguments, "chordfs-mount");
  for (const auto& option : options) {
    fuse_opt_add_arg(&arguments, "-o");
    fuse_opt_add_arg(&arguments, option.c_str());
    // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): other options do not match.
    std::sscanf(option.c_str(), "max_read=%u", &target.max_read);
  }
  auto* session = fuse_session_new(&arguments, &callbacks(), sizeof(fuse_lowlevel_ops), &target);
  fuse_opt_free_args(&arguments);
  return session;
}

}  // namespace

Session::Session(Runtime& runtime, FileSystem& files, Kept& kept, Subtree subtree, const Options& options)
    : runtime_(runtime),
      reading_(runtime),
      calls_(runtime),
      files_(files),
      kept_(kept),
      subtree_(subtree),
      invalidator_(runtime),
      inodes_(files.client(), kept.memos()),
      moved_names_(files, inodes_),
      operations_(files, invalidator_, inodes_, moved_names_, kept.memos(), subtree,
                  {options.cache_bytes, options.direct_io}),
      buffer_(kept.memos(), subtree),
      interrupted_calls_(files, buffer_),
      target_{runtime, calls_, operations_, buffer_, inodes_, files, kept, subtree} {
  // libfuse enforces allow_root by the user of each request.
  if (options.idmap.value_or(sees_all_processes()) && std::ranges::count(options.fuse, "allow_root") == 0)
    buffer_.allow_idmap();
}

Session::~Session() {
  CHECK(!session_, "stop() was not called");
}

Problem Session::mount(const std::string& path, const std::vector<std::string>& options, Unanswered unanswered) {
  std::string said;
  complaints = &said;
  fuse_set_log_func(log_of_libfuse);
  session_ = new_session(options, target_);
  // For such a path libfuse takes the open device, and mounts nothing.
  const auto where = kept_.resumes() ? fmt::format("/dev/fd/{}", kept_.device()) : path;
  bool mounted = session_ && fuse_session_mount(session_, where.c_str()) == 0;
  complaints = nullptr;
  if (!mounted) {
    if (session_) fuse_session_destroy(std::exchange(session_, nullptr));
    return Failure{Exit::fuse, fmt::format("cannot mount on {}: {}", path, one_line(said))};
  }
  path_ = path;
  if (kept_.resumes()) buffer_.initialise_again(session_);
  if (kept_.resumes())
    device_ = kept_.control().device.get();
  else if (auto here = mounted_at(path))
    device_ = here->device;

  SignalsBlocked blocked;
  invalidator_.start(
      {.drop =
           [session = session_, subtree = subtree_](Ino ino, std::uint64_t begin, std::uint64_t end) {
             // Whether the kernel knows the inode at all does not matter.
             fuse_lowlevel_notify_inval_inode(session, subtree.node_of(ino), static_cast<off_t>(begin),
                                              end == 0 ? 0 : static_cast<off_t>(end - begin));
           },
       .forget = [session = session_, subtree = subtree_](
                     Ino ino) { fuse_lowlevel_notify_inval_inode(session, subtree.node_of(ino), -1, 0); },
       .waits = waits_uninterruptibly,
       .raise_size =
           [session = session_, subtree = subtree_](Ino ino, std::uint64_t size) {
             raise_kernel_size(fuse_session_fd(session), subtree.node_of(ino), size);
           },
       .begin_thread = [session = session_] { use_private_device(fuse_session_fd(session)); }});
  files_.when_pages_are_old([this](Ino ino) { invalidator_.drop_pages_later(ino); },
                            [this](Ino ino) { return operations_.drop_recalled_pages(ino); });
  const auto remove = [this](std::vector<KernelInodes::Removed> names) {
    return apart(runtime_, [session = session_, subtree = subtree_, names = std::move(names)] {
      use_private_device(fuse_session_fd(session));
      for (const auto& [ino, place] : names)
        if (place.dir == 0)
          prune_dentries(fuse_session_fd(session), ino);
        else
          fuse_lowlevel_notify_delete(session, subtree.node_of(place.dir), ino, place.name.c_str(), place.name.size());
    });
  };
  const auto knows = [this](Ino ino) {
    return fuse_lowlevel_notify_inval_inode(session_, subtree_.node_of(ino), -1, 0) == 0;
  };
  inodes_.start(remove, knows);
  moved_names_.start([this](MovedNames::Name name) {
    return apart(runtime_, [session = session_, subtree = subtree_, place = std::move(name)] {
      use_private_device(fuse_session_fd(session));
      fuse_lowlevel_notify_inval_entry(session, subtree.node_of(place.dir), place.name.c_str(), place.name.size());
    });
  });
  // The kernel may also know an inode from an earlier server.
  target_.files.forget_snapshots_unless([this, knows](Ino ino) {
    return ino == subtree_.top() || inodes_.refers_to(ino) || (target_.kept.memos().generation() > 0 && knows(ino));
  });
  const int device = fuse_session_fd(session_);
  fcntl(device, F_SETFL, fcntl(device, F_GETFL) | O_NONBLOCK);
  requests_.emplace(runtime_.executor(), dup(device));
  target_.device = device;
  target_.trace.start(device_);
  operations_.start(device_);
  mappings_.emplace(runtime_, device_, std::bind_front(&Invalidator::call, &invalidator_));
  files_.find_mappings_with({.of_processes = std::bind_front(&ProcessMappings::find, &*mappings_),
                             .by_drop = std::bind_front(&Invalidator::drop_range, &invalidator_),
                             .is_drop_blocked = std::bind_front(&Invalidator::is_drop_blocked, &invalidator_)});
  files_.before_confirming_releases([this] { return wait_for_queued_requests(); });
  if (files_.client().timeout() > 0s) interrupted_calls_.start(device);
  if (kept_.resumes()) {
    operations_.inherit(unanswered);
    buffer_.serve_again(session_, std::move(unanswered));
  }
  reading_.spawn("read requests", read_requests());
  return {};
}

ReceiveBuffer::Served Session::serve_next(bool polls, int& error) {
  auto served = buffer_.serve_one(session_, error);
  if (served != ReceiveBuffer::Served::none || !polls || !polling_.is_worth_it()) return served;
  const auto until = runtime_.now() + kPollFor;
  while (served == ReceiveBuffer::Served::none && runtime_.now() < until) {
    for (const auto next = runtime_.now() + kPollEvery; runtime_.now() < next;) relax_processor();
    served = buffer_.serve_one(session_, error);
  }
  polling_.looked(served != ReceiveBuffer::Served::none);
  return served;
}

awaitable<void> Session::read_requests() {
  int error = 0;
  auto& requests = runtime_.counts().of("requests of the kernel");
  for (auto served = ReceiveBuffer::Served::none; served != ReceiveBuffer::Served::over;) {
    // In the middle of a burst other tasks get their turn, but the thread does not go to sleep.
    if (served == ReceiveBuffer::Served::one)
      co_await asio::post(runtime_.executor(), asio::use_awaitable);
    else
      co_await requests_->async_wait(asio::posix::descriptor_base::wait_read, asio::use_awaitable);
    for (int turn = 0; turn < kRequestsPerTurn; ++turn) {
      served = serve_next(served == ReceiveBuffer::Served::one && buffer_.all_answered(), error);
      if (served != ReceiveBuffer::Served::one) break;
      if (buffer_.interrupted() != 0) interrupted_calls_.interrupted(buffer_.interrupted());
      if (buffer_.was_call()) ++requests;
    }
    // The reply to INIT is out now, so that what ready() changes in the kernel stays.
    if (target_.initialised) initialised_.set({});
  }
  if (error != 0) spdlog::error("reading /dev/fuse: {}", std::strerror(error));
  ended_.set(error);
}

awaitable<void> Session::wait_for_queued_requests() {
  // A busy mount's queues may never be empty, but they are served in order.
  constexpr int kLooksMax = 120;
  const auto may_be_background = [](const fuse_in_header& header) {
    return header.opcode == FUSE_READ || header.opcode == FUSE_WRITE || header.opcode == FUSE_RELEASE ||
           header.opcode == FUSE_RELEASEDIR;
  };
  for (int look = 0; look < kLooksMax && requests_; ++look) {
    pollfd device{.fd = requests_->native_handle(), .events = POLLIN, .revents = 0};
    const bool is_readable = poll(&device, 1, 0) > 0 && (device.revents & POLLIN);
    // Beyond its limit the kernel holds background requests back, and poll(2) does not show them.
    if (!is_readable && std::ranges::count_if(buffer_.unanswered(), may_be_background) < kBackgroundMax) break;
    co_await runtime_.sleep(1ms);
  }
}

awaitable<Problem> Session::ready() {
  if (kept_.resumes()) co_return std::nullopt;
  if (!co_await initialised_.wait_for(runtime_, kInitLimit))
    co_return Failure{Exit::fuse, fmt::format("cannot mount on {}: the kernel sent no FUSE_INIT request", path_)};
  raise_read_ahead(device_);
  kept_.mounted(fuse_session_fd(session_), device_);
  co_return std::nullopt;
}

awaitable<int> Session::ended() {
  return ended_.wait();
}

awaitable<Unmounted> Session::unmount() {
  Detached done;
  co_await apart(runtime_, [&] { done.how = mount::unmount(path_, device_, done.reason); });
  gone_ = done.how != Unmounted::failed;
  if (done.how == Unmounted::detached)
    spdlog::warn("{} is in use ({}): it was detached, and programs that still use it get errors", path_, done.reason);
  if (done.how == Unmounted::failed) spdlog::error("{} cannot be unmounted: {}", path_, done.reason);
  co_return done.how;
}

awaitable<void> Session::stop() {
  if (!session_) co_return;
  // This is first, because the next mount may get the same device number.
  co_await target_.trace.stop();
  files_.when_pages_are_old([](Ino) {}, {});
  files_.find_mappings_with({});
  files_.before_confirming_releases({});
  co_await moved_names_.stop();
  co_await inodes_.stop();
  co_await operations_.stop();
  co_await invalidator_.stop();
  reading_.stop();
  co_await reading_.join();
  co_await interrupted_calls_.stop();
  auto patience = runtime_.schedule(runtime_.now() + kLastCallsLimit, [this] { calls_.stop(); });
  co_await calls_.join();
  runtime_.cancel(patience);
  requests_.reset();
  // libfuse closes the device here, and unmounts by path unless the connection is dead. It must not when our mount is
  // out of the tree but still in use: the path may be somebody else's by now. (Its few bytes are lost then.)
  if (!gone_ || connection_dead(fuse_session_fd(session_))) fuse_session_unmount(session_);
  fuse_session_destroy(std::exchange(session_, nullptr));
}

}  // namespace chordfs::mount
