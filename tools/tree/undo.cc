#include "tools/tree/undo.h"

#include "proto/client/ring_client.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
constexpr Duration kUndoFor = 60s;
constexpr Duration kUndoPause = 200ms;

awaitable<Result<void>> finish_cancelled(FileSystem& files) {
  const auto done = co_await dynamic_cast<RingClient&>(files.client()).finish_cancelled();
  co_return done ? done : about("its directory", done.error());
}

bool worth_another_try(Errc code) {
  return code == Errc::unavailable || code == Errc::unreachable || code == Errc::timed_out || code == Errc::busy;
}
}  // namespace

awaitable<void> Undo::run(FileSystem& files, OnFailure on_failure) {
  auto& runtime = files.client().runtime();
  // A request that a signal has cancelled is still on its way, and would take effect after it was undone.
  if (!steps_.empty()) add("learn the outcome of the last change", finish_cancelled);
  const auto until = runtime.now() + kUndoFor;
  for (; !steps_.empty(); steps_.pop_front()) {
    const auto& step = steps_.front();
    auto done = co_await step.step(files);
    while (!done && worth_another_try(done.code()) && runtime.now() < until) {
      co_await runtime.sleep(kUndoPause);
      done = co_await step.step(files);
    }
    if (!done) on_failure(step.what, done.error());
  }
}

std::vector<std::string> Undo::pending() const {
  std::vector<std::string> all;
  all.reserve(steps_.size());
  for (const auto& step : steps_) all.push_back(step.what);
  return all;
}

}  // namespace chordfs::cli
