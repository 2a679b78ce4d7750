#include "fuse/mount/serve/serve.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/use_awaitable.hpp>
#include <cstring>

#include "fuse/mount/serve/session.h"
#include "proto/base/task.h"

namespace chordfs::mount {

namespace {

/// Why serving ends.
struct End {
  int signal = 0;
  int device_error = 0;
};

awaitable<void> wait_for_signal(asio::signal_set& signals, OneShot<End> end) {
  int signal = co_await signals.async_wait(asio::use_awaitable);
  end.set({.signal = signal});
}

awaitable<void> wait_for_device(Session& session, OneShot<End> end) {
  int error = co_await session.ended();
  end.set({.device_error = error});
}

awaitable<End> first_end(Runtime& runtime, Session& session, Kept& kept, asio::signal_set& signals) {
  OneShot<End> end;
  TaskGroup watchers(runtime);
  watchers.spawn("wait for signals", wait_for_signal(signals, end));
  watchers.spawn("wait for the end of the mount", wait_for_device(session, end));
  watchers.spawn("look after the memos", kept.look_after(runtime));
  auto first = co_await end.wait();
  watchers.stop();
  co_await watchers.join();
  co_return first;
}

}  // namespace

awaitable<Problem> serve(Runtime& runtime, FileSystem& files, Kept& kept, Unanswered unanswered,
                         asio::signal_set& signals, Options options, std::function<void()> serving) {
  const auto& path = options.mount_point;
  fs::Memo top;
  const auto subtree = kept.resumes() ? Result<Subtree>(inherit_subtree(kept.memos(), top))
                                      : co_await find_subtree(files, kept.memos(), options.subdir, top);
  if (!subtree) co_return Failure{Exit::failed, subtree.error().context, subtree.code() == Errc::unavailable};
  Session session(runtime, files, kept, *subtree, options);
  Problem problem = session.mount(path, libfuse_options(options, geteuid() == 0), std::move(unanswered));
  if (!problem) problem = co_await session.ready();
  if (!problem) {
    serving();
    spdlog::info("serving {}", path);
    auto end = co_await first_end(runtime, session, kept, signals);
    if (end.signal != 0) spdlog::info("{}: unmounting {}", strsignal(end.signal), path);
    // The write-back of a busy mount makes calls, which must leave the final flush its time.
    files.client().set_timeout(std::min<Duration>(files.client().timeout(), 15s));
    auto left = co_await session.unmount();
    if (end.device_error != 0)
      problem = Failure{Exit::fuse, fmt::format("reading /dev/fuse: {}", std::strerror(end.device_error))};
    else if (end.signal == 0 && left == Unmounted::not_mounted)
      spdlog::info("{} was unmounted", path);
    else if (end.signal == 0)
      spdlog::warn("the FUSE connection of {} was aborted, so the mount has ended", path);
  }
  files.client().set_timeout({});
  co_await session.stop();

  co_return problem;
}

}  // namespace chordfs::mount
