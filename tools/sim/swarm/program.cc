#include "tools/sim/swarm/program.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

namespace chordfs::swarm {

namespace {
constexpr std::size_t kOpenFilesMax = 3;
constexpr Duration kTurnPollEvery = 50ms;
}  // namespace

Client::Client(Run& run, MountOptions options)
    : Mount(run.ring, std::move(options)), failures(run.ring, run.model, *this) {
  reports_loss = std::bind_front(&Failures::check_loss, &failures);
}

void Client::check_page_cache(Run& run, File& file) {
  const auto range = pages.find(file.ino);
  // A busy machine stops the mount's process all the time.
  if (!range || !options().has_page_cache || has_ended() || run.config.faults == FaultMode::busy) return;
  auto& incidents = run.model.incidents();
  const auto now = run.ring.world().now();
  if (incidents.excuse(incidents.find(Cause::stopped, id(), now), clause::kStoppedMount, id(), file.ino) ||
      (write_handles[file.ino] == 0 &&
       incidents.excuse(incidents.outage(id(), now), clause::kIdleFile, id(), file.ino)))
    return;
  const auto begun = run.model.now();
  spdlog::debug("mount {}, moment {}: read {:x} from the page cache", id(), begun, file.ino);
  run.model.check_read(file, range->offset, range->bytes.size(), range->bytes.view(), {id(), run.model.since(begun)});
}

awaitable<void> Program::run() {
  while (!client_.has_ended() && !client_.is_closing) {
    // Bursts without a pause fill the journal and the dirty buffers, and pauses let the background work overtake.
    if (!client_.is_mounted() || rng_.chance(0.4)) co_await sleep(rng_.exponential(run_.config.think * 5 / 2));
    if (!client_.is_mounted()) continue;
    if (auto& job = run_.stranded;
        job.entry != nullptr && job.mount != client_.id() && !std::exchange(job.is_redone, true))
      co_await redo(*job.entry);
    if (!has_turn()) {
      while (!run_.config.keeps_files_open && !open_.empty()) co_await close(open_.front());
      co_await sleep(kTurnPollEvery);
      continue;
    }
    const auto call = *run_.config.calls.draw(rng_);
    co_await make(call);
    if (call != Call::lock || std::ranges::any_of(open_, [](const Open& one) { return one.lock != nullptr; }))
      run_.call_ended(call, client_);
    if (!std::exchange(has_failed_, false)) continue;
    while (run_.config.exits_on_error && !open_.empty()) co_await close(open_.front());
    co_await sleep(rng_.between({}, run_.config.backoff_max));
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
  if (open_.size() > kOpenFilesMax) {
    auto& surplus = run_.config.keeps_files_open ? open_.back() : open_.front();
    co_return co_await this->close(surplus);
  }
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
    case rewrite:
    case replace:
      co_return co_await on_entry(call, any_entry());
    case list:
      co_return co_await this->list(*any_entry().directory);
    case sync_directory:
      co_return co_await this->sync_directory(any_entry().directory->ino);
    case sync_mount:
      co_return co_await this->sync_directory(0);
    case build:
      co_return co_await this->build(any_entry());
    case race:
      co_return co_await this->race();
    case statfs:
      begin("statfs");
      ok(co_await invoke([this](FileSystem& files, CallNumber) { return files.usage(run_.top); }));
      co_return;
    default:
      if (open_.empty()) {
        const auto opening = rng_.chance(0.5) ? open : create;
        co_return co_await on_entry(opening, any_entry());
      }
      auto& chosen = rng_.chance(0.5) ? open_.back() : pick(rng_, open_);
      if (chosen.file->is_log) {
        co_await on_log(call, chosen);
      } else {
        co_await on_file(call, chosen);
      }
  }
}

Moment Program::begin(std::string what, const Open* open) {
  call_ = {std::move(what), model_.now()};
  if (open != nullptr) {
    call_.inodes = {open->file->ino};
    call_.reports_since = open->opened;
  }
  change_ = nullptr;
  killed_at_ = Time::max();
  const auto& config = run_.config;
  if (config.faults == FaultMode::one_down || (config.faults == FaultMode::none && !config.has_disaster))
    deadline_ = run_.ring.world().now() + kFailoverMax;
  spdlog::debug("mount {}, moment {}: {}", client_.id(), call_.begun, call_.what);
  return call_.begun;
}

ChangePtr Program::begin_change(Footprint footprint) {
  if (footprint.cached == Cached::in_journal && !client_.options().has_delegations) footprint.cached = Cached::no;
  return change_ = model_.changes().begin(client_.id(), std::move(footprint));
}

std::optional<Kill> Program::draw_kill() {
  const auto now = run_.ring.world().now();
  if (!client_.kills_programs || !rng_.chance(model_.incidents().outage(client_.id(), now) != nullptr ? 0.6 : 0.1))
    return std::nullopt;
  const auto after = Duration(1ms) * static_cast<int>(log_uniform(rng_, 1, 3000));
  killed_at_ = now + after;
  return Kill{after, [this] {
                // The next worker would repeat the call, because the simulated kernel goes on waiting for it.
                if (!change_ || client_.options().has_keeper) return;
                model_.changes().end(change_, Errc::interrupted);
                release_entries();
              }};
}

bool Program::succeeded(const Error* error, std::initializer_list<Errc> reasons) {
  if (const auto now = run_.ring.world().now(); now > deadline_)
    run_.ring.violation(
        fmt::format("W12: mount {}: {} takes {} ms", client_.id(), call_.what, (now - deadline_ + kFailoverMax) / 1ms));
  if (error == nullptr || std::ranges::count(reasons, error->code) > 0 ||
      (error->code == Errc::over_quota && run_.has_quota)) {
    ++run_.calls_ok;
    return error == nullptr;
  }
  ++run_.calls_failed;
  has_failed_ = true;
  call_.is_killed = run_.ring.world().now() >= killed_at_;
  if (!client_.has_ended()) client_.failures.check_error(call_, *error);
  return false;
}

/// An fsync also reports the losses of earlier handles.
void Program::end_sync(Ino ino, const Result<void>& done) {
  call_.reports_since = std::min(call_.reports_since, client_.failures.last_sync(ino));
  ok(done);
  client_.failures.check_sync(ino, call_.begun, done.code());
}

}  // namespace chordfs::swarm
