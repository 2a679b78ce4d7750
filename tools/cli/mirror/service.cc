// `chordfs mirror run` starts a round for each mirror that is due, and whose key this machine has.
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "proto/snapshots/ring_time.h"
#include "proto/wire/mirrors.h"
#include "tools/cli/mirror/sites.h"
#include "tools/cli/output/text.h"
#include "tools/mirror/keys.h"
#include "tools/mirror/worker.h"

namespace chordfs::cli {

namespace {
constexpr Duration kDueLookEvery = 1s, kRetryFirst = 2s, kRetryMax = 1min, kRingTimeEvery = 1min;

class MirrorService {
 public:
  MirrorService(RingClient& client, Shared shared) : client_(client), shared_(std::move(shared)) {}

  awaitable<Result<void>> run() {
    for (bool was_reachable = true;; co_await runtime_.sleep(kDueLookEvery)) {
      const auto settings = co_await read_settings(client_);
      if (std::exchange(was_reachable, settings.has_value()) && !settings)
        spdlog::warn("cannot read the mirrors of this ring: {}", settings.error().context);
      if (!settings) continue;
      // A service that starts shows at once that it can do its work, and not only when a standby is needed.
      if (!std::exchange(has_started_, true))
        for (const auto& mirror : settings->mirrors()) states_[mirror.dir()].is_first = true;
      // A round that ends during the next wait would seem due by these settings.
      std::vector<wire::Mirror> idle;
      for (const auto& mirror : settings->mirrors())
        if (runtime_.now() >= states_[mirror.dir()].not_before) idle.push_back(mirror);
      if (!co_await update_time(idle)) continue;
      for (const auto& mirror : idle) {
        if (!is_due(mirror)) continue;
        auto& state = states_[mirror.dir()];
        state.is_first = false;
        state.not_before = Time::max();
        rounds_.spawn("round of a mirror", round(mirror, state));
      }
    }
  }
  awaitable<void> stop() {
    rounds_.stop();
    co_await rounds_.join();
  }

 private:
  struct State {
    Time not_before = Time::min();
    Duration backoff{};
    std::string last_error;
    bool is_first = false, is_key_registered = false;
  };

  std::int64_t ring_now() const { return (runtime_.now().time_since_epoch() + ring_offset_).count(); }

  bool is_due(const wire::Mirror& mirror) {
    return mirror::is_due(mirror, ring_now()) ||
           (states_[mirror.dir()].is_first && mirror.state() == wire::Mirror::SECONDARY && !mirror.paused());
  }

  /// Asks the ring before each round, because its time may have jumped.
  awaitable<Result<void>> update_time(const std::vector<wire::Mirror>& mirrors) {
    const auto needs_time = [this](const auto& one) { return runtime_.now() >= ask_time_at_ || is_due(one); };
    if (std::ranges::none_of(mirrors, needs_time)) co_return Result<void>();
    CO_TRY(const auto now, co_await ring_time(client_));
    ring_offset_ = Duration(now.latest) - runtime_.now().time_since_epoch();
    ask_time_at_ = runtime_.now() + kRingTimeEvery;
    co_return Result<void>();
  }

  awaitable<Result<void>> sync(const wire::Mirror& mirror, State& state) {
    // Another machine may have the key, so this error does not go into the mirror's record.
    CO_TRY_VOID(check_mirror_key(mirror));
    CO_TRY(const bool is_taken, co_await mirror::is_session_alive(client_, mirror.worker()));
    if (is_taken) co_return Result<void>();
    co_return co_await with_site(client_, shared_, [&](mirror::Site& site) -> awaitable<Result<void>> {
      mirror::Worker worker(site, mirror.dir(), {});
      bool is_connected = false;
      const auto done = co_await site.primaries.connect(mirror, [&](RingClient& source) {
        is_connected = true;
        return worker.run([&]() -> awaitable<Result<void>> {
          // The key may be older than the upgrade of the primary.
          if (!state.is_key_registered) {
            CO_TRY(state.is_key_registered, co_await mirror::register_key(source, mirror));
          }
          co_return co_await worker.sync(source);
        });
      });
      // A standby whose key is revoked must not spoil the record while another machine does the work.
      if (!is_connected && (done.code() != Errc::not_permitted || lag_of(mirror, ring_now()) > lag_allowed(mirror)))
        co_return co_await worker.run([&]() -> awaitable<Result<void>> { co_return done; });
      CO_TRY_VOID(done);
      spdlog::info("{}: committed {}: {}", printable(mirror.path()), worker.record().base().name(),
                   progress_text(worker.record().progress()));
      co_return Result<void>();
    });
  }

  awaitable<void> round(wire::Mirror mirror, State& state) {
    const auto done = co_await sync(mirror, state);
    const bool has_failed = !done && done.code() != Errc::would_block && done.code() != Errc::interrupted;
    const auto error = has_failed ? printable(done.error().context) : "";
    if (std::exchange(state.last_error, error) != error && has_failed)
      spdlog::warn("{}: {}", printable(mirror.path()), error);
    state.backoff = has_failed ? std::clamp(2 * state.backoff, kRetryFirst, kRetryMax) : Duration();
    state.not_before = runtime_.now() + state.backoff;
  }

  RingClient& client_;
  Runtime& runtime_ = client_.runtime();
  const Shared shared_;
  std::map<Ino, State> states_;
  bool has_started_ = false;
  Duration ring_offset_{};  ///< The ring's time is so far ahead of the monotonic clock.
  Time ask_time_at_ = Time::min();
  TaskGroup rounds_{runtime_};
};
}  // namespace

awaitable<Result<int>> serve_mirrors(RingClient& client, Shared shared) {
  spdlog::set_default_logger(spdlog::stderr_logger_st("chordfs mirror"));
  spdlog::set_level(spdlog::level::info);
  spdlog::info("serving the mirrors of ring {}", client.ring().brief());
  MirrorService service(client, std::move(shared));
  CO_TRY_VOID(co_await mirror::with_cleanup(client.runtime(), service.run(), service.stop()));
  co_return kDone;
}

}  // namespace chordfs::cli
