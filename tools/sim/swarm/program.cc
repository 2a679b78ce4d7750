#include "tools/sim/swarm/program.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

namespace chordfs::swarm {

namespace {
constexpr std::size_t kOpenFilesMax = 3;
constexpr Duration kTurnPollEvery = 50ms;
}  // namespace

awaitable<void> Program::run() {
  auto& runtime = run_.ring.world().runtime();
  while (!client_.has_ended() && !client_.is_closing) {
    // Bursts without a pause fill the journal and the dirty buffers, and pauses let the background work overtake.
    if (!client_.is_mounted() || rng_.chance(0.4)) co_await runtime.sleep(rng_.exponential(run_.config.think * 5 / 2));
    if (!client_.is_mounted()) continue;
    if (!has_turn()) {
      while (!run_.config.keeps_files_open && !open_.empty()) co_await close(open_.front());
      co_await runtime.sleep(kTurnPollEvery);
      continue;
    }
    const auto call = *run_.config.calls.draw(rng_);
    co_await make(call);
    if (call != Call::lock || std::ranges::any_of(open_, [](const Open& one) { return one.lock.has_value(); }))
      run_.call_ended(call, client_);
    if (!std::exchange(has_failed_, false)) continue;
    while (run_.config.exits_on_error && !open_.empty()) co_await close(open_.front());
    co_await runtime.sleep(rng_.between({}, run_.config.backoff_max));
  }
  while (!open_.empty()) co_await close(open_.front());
  --client_.programs;
}

bool Program::has_turn() const {
  const auto& config = run_.config;
  return config.turn == 0s ||
         static_cast<std::size_t>(run_.ring.world().elapsed() / config.turn) % config.mounts == client_.machine;
}

awaitable<void> Program::make(Call call) {
  using enum Call;
  if (open_.size() > kOpenFilesMax)
    co_return co_await this->close(run_.config.keeps_files_open ? open_.back() : open_.front());
  if (call == close && run_.config.keeps_files_open) co_return;
  switch (call) {
    case append:
    case read_log: {
      const auto log = std::ranges::find_if(open_, [](const Open& one) { return one.file->is_log; });
      if (log != open_.end()) co_return co_await on_log(call, *log);
      if (auto* file = pick(rng_, model_.logs()); !file->is_damaged) co_await this->open(*file);
      co_return;
    }
    case open:
    case create:
    case create_unnamed:
    case unlink:
    case rename:
    case link:
    case mkdir:
    case restore:
      co_return co_await on_entry(call, any_entry());
    case list:
      co_return co_await this->list(*any_entry().directory);
    case sync_directory:
      co_return co_await this->sync_directory(*any_entry().directory);
    case sync_mount:
      co_return co_await this->sync_mount();
    case race:
      co_return co_await this->race();
    case statfs: {
      const auto begun = begin("statfs");
      ok(co_await client_.call([this](FileSystem& files, CallNumber) { return files.usage(run_.top); }), begun);
      co_return;
    }
    default:
      if (open_.empty()) co_return co_await on_entry(rng_.chance(0.5) ? open : create, any_entry());
      auto& chosen = rng_.chance(0.5) ? open_.back() : pick(rng_, open_);
      co_await (chosen.file->is_log ? on_log(call, chosen) : on_file(call, chosen));
  }
}

Moment Program::begin(std::string_view what) {
  const auto begun = model_.now();
  call_ = what;
  const auto& config = run_.config;
  if (config.faults == FaultMode::one_down || (config.faults == FaultMode::none && !config.has_disaster))
    deadline_ = run_.ring.world().now() + kFailoverMax;
  spdlog::debug("mount {}, moment {}: {}", client_.id(), begun, what);
  return begun;
}

bool Program::succeeded(const Error* error, Moment begun, std::initializer_list<Errc> reasons) {
  if (const auto now = run_.ring.world().now(); now > deadline_)
    run_.ring.violation(
        fmt::format("W12: mount {}: {} takes {} ms", client_.id(), call_, (now - deadline_ + kFailoverMax) / 1ms));
  if (error == nullptr || std::ranges::count(reasons, error->code) > 0 ||
      (error->code == Errc::over_quota && run_.has_quota)) {
    ++run_.calls_ok;
    return error == nullptr;
  }
  ++run_.calls_failed;
  has_failed_ = true;
  client_.last_error = model_.now();
  if (!client_.has_ended()) model_.check_error(fmt::format("mount {}: {}", client_.id(), call_), begun, *error);
  return false;
}

}  // namespace chordfs::swarm
