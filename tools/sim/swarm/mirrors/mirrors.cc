#include "tools/sim/swarm/mirrors/mirrors.h"

#include <fmt/format.h>

#include "proto/base/at_once.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/mirror/pairing.h"
#include "tools/mirror/roles.h"
#include "tools/mirror/verify.h"
#include "tools/sim/load/books.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/swarm/audit.h"
#include "tools/sim/swarm/mirrors/random_tree.h"

namespace chordfs::swarm {

namespace {
constexpr Duration kWorkerPatience = 40s, kWorkerTimeout = 15s;

/// Both sides are in one ring.
class OwnRing final : public mirror::Primaries {
 public:
  explicit OwnRing(RingClient& client) : client_(client) {}
  awaitable<Result<void>> connect(wire::Mirror /*mirror*/, mirror::SourceWork work) override {
    co_return co_await work(client_);
  }
  void delete_key(const wire::Mirror& /*mirror*/) override {}

 private:
  RingClient& client_;
};

/// Some of the swarm's mounts are always dead or cut off. Returns true if this one has drained.
awaitable<Result<bool>> demote(mirror::Site& site, Ino dir, const Mount& user) {
  CO_TRY(const auto unflushed, co_await mirror::demote(site, dir, "/former", mirror::Force::yes, [](const auto&) {}));
  co_return std::ranges::count(unflushed, user.options().name) == 0;
}
}  // namespace

Mirrors::Mirrors(Run& run) : run_(run), rng_(Rng::derived(run.config.ring.seed, "swarm mirrors")) {}

awaitable<Result<void>> Mirrors::prepare() {
  pairs_[0].primary = run_.top;
  auto& mount = mounts_.emplace_back(
      run_.ring,
      MountOptions{.name = "user of mirrors", .has_delegations = rng_.chance(0.5), .timeout = kWorkerTimeout});
  CO_TRY_VOID(co_await mount.call([this](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
    CO_TRY(const auto home, co_await files.make(kRootIno, "mirrors", kNewDirectory, {}));
    home_ = home.ino();
    for (int number = 0; auto* dir : {&pairs_[0].secondary, &pairs_[1].primary, &pairs_[1].secondary,
                                      &pairs_[1].beside_primary, &pairs_[1].beside_secondary}) {
      CO_TRY(const auto made, co_await files.make(home_, std::to_string(++number), kNewDirectory, {}));
      *dir = made.ino();
    }
    CO_TRY_VOID(co_await change_randomly(files, rng_, {pairs_[1].primary, pairs_[1].beside_primary}, 60));
    co_return co_await files.flush_journal();
  }));
  for (auto& pair : pairs_) CO_TRY_VOID(co_await in_worker([&](mirror::Site& site) { return set_up(site, pair); }));
  co_return Result<void>();
}

void Mirrors::start() {
  is_running_ = !mounts_.empty();
  if (is_running_ && !std::exchange(is_busy_, true)) run_.ring.world().spawn("mirrors", work());
}

void Mirrors::power_off() {
  stop();
  for (auto& mount : mounts_) mount.power_off();
}

awaitable<void> Mirrors::work() {
  while (is_running_) {
    const auto begun = run_.model.now();
    const auto done = co_await step();
    if (!done && !mounts_.front().has_ended()) run_.model.check_command_error("a mirror", begun, done.error());
    co_await run_.ring.world().runtime().sleep(rng_.between(10ms, 200ms));
  }
  is_busy_ = false;
}

awaitable<Result<void>> Mirrors::step() {
  const bool is_random = rng_.chance(0.7);
  auto& pair = pairs_[is_random ? 1 : 0];
  if (is_random)
    CO_TRY_VOID(co_await mounts_.front().call([&](FileSystem& files, CallNumber) {
      return change_randomly(files, rng_, {pair.primary, pair.beside_primary}, log_uniform(rng_, 4, 60));
    }));
  // Mirrors follow their directories, so exchanging the names of these changes nothing.
  if (rng_.chance(0.2))
    std::ignore = co_await mounts_.front().call(
        [this](FileSystem& files, CallNumber) { return files.rename(home_, "1", home_, "3", Rename::exchange); });
  CO_TRY_VOID(co_await in_worker([&](mirror::Site& site) { return sync(site, pair); }, rng_.chance(0.4)));
  CO_TRY_VOID(co_await check_commit(pair));
  if (!is_random || !rng_.chance(0.12)) co_return Result<void>();
  co_return co_await in_worker([&](mirror::Site& site) { return fail_over(site, pair, rng_.chance(0.7)); },
                               rng_.chance(0.2));
}

awaitable<Result<void>> Mirrors::in_worker(SiteWork work, bool is_killed) {
  if (mounts_.front().has_ended()) co_return Error{Errc::cancelled, "the run is over"};
  auto& runtime = run_.ring.world().runtime();
  auto& mount = mounts_.emplace_back(run_.ring, MountOptions{.name = fmt::format("mirror {}", mounts_.size()),
                                                             .has_delegations = true,
                                                             .timeout = kWorkerTimeout});
  const auto begun = runtime.now();
  std::uint64_t session = 0;
  auto done = co_await at_once(runtime, is_killed ? 2 : 1, 2, [&](std::size_t task) -> awaitable<Result<void>> {
    if (task == 1) {
      co_await runtime.sleep(rng_.between({}, std::min<Duration>(round_took_, 2s)));
      mount.power_off();
      co_return Result<void>();
    }
    auto result = co_await mount.call([&](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
      auto& client = dynamic_cast<RingClient&>(files.client());
      OwnRing primaries(client);
      mirror::Site site{client, files, primaries, mount.options().name};
      session = site.client.last_session();
      site.client.make_transient();
      files.work_for_mirror();
      co_return co_await work(site);
    });
    co_return is_killed&& mount.has_ended() ? Result<void>() : result;
  });
  if (!is_killed) {
    round_took_ = std::min(2 * round_took_, runtime.now() - begun);
    std::ignore = co_await mount.unmount();
    mount.power_off();
  } else if (session != 0 && rng_.chance(0.95)) {
    // Waiting for each session to expire would leave time for few rounds. Its last messages arrive first.
    co_await runtime.sleep(run_.ring.world().network().options().spike_max);
    std::ignore = co_await mounts_.front().call([session](FileSystem& files, CallNumber) {
      return mirror::evict_session(dynamic_cast<RingClient&>(files.client()), session);
    });
  }
  co_return done;
}

awaitable<Result<void>> Mirrors::set_up(mirror::Site& site, Pair& pair) {
  const auto record = co_await mirror::read_mirror(site.client, pair.secondary);
  if (record.code() != Errc::not_found) CO_TRY_VOID(record);
  if (!record && std::exchange(pair.may_be_promoted, false)) {
    std::swap(pair.primary, pair.secondary);
    std::swap(pair.beside_primary, pair.beside_secondary);
    pair.is_reversed = true;
  }
  CO_TRY(const auto settings, co_await read_settings(site.client));
  if (find_mirror(settings, pair.primary) != nullptr) {
    mirror::Worker worker(site, pair.primary, {});
    CO_TRY_VOID(co_await mirror::promote(site, worker, pair.primary, mirror::Force::yes));
  }
  if (record) co_return co_await mirror::set_paused(site.client, pair.secondary, false);
  if (pair.is_reversed && find_mirror(settings, pair.secondary) == nullptr)
    CO_TRY_VOID(co_await mirror::begin_demotion(site, pair.secondary, "/former", mirror::Command::demote));
  CO_TRY_VOID(
      co_await mirror::add(site, site.client, {pair.secondary, "", pair.primary, {.every_seconds = 3600, .keep = 2}}));
  co_return Result<void>();
}

awaitable<Result<void>> Mirrors::sync(mirror::Site& site, Pair& pair) {
  CO_TRY_VOID(co_await set_up(site, pair));
  mirror::Worker worker(site, pair.secondary, {.patience = kWorkerPatience});
  CO_TRY_VOID(co_await worker.run([&] { return worker.sync(site.client, {.full = rng_.chance(0.03)}); }));
  if (!worker.diverged().empty() && !pair.is_reversed) run_.ring.violation("W15: a mirror diverges by itself");
  co_return Result<void>();
}

awaitable<Result<void>> Mirrors::fail_over(mirror::Site& site, Pair& pair, bool is_forced) {
  CO_TRY_VOID(co_await set_up(site, pair));
  CO_TRY(const auto record, co_await mirror::read_mirror(site.client, pair.secondary));
  // Without a common snapshot there is no failback.
  if (!record.committed().has_snapshot()) co_return Result<void>();
  if (!is_forced) {
    CO_TRY(const bool is_drained, co_await demote(site, pair.primary, mounts_.front()));
    is_forced = !is_drained;
  }
  pair.may_be_promoted = true;
  mirror::Worker worker(site, pair.secondary, {.patience = kWorkerPatience, .ignores_pause = true});
  CO_TRY_VOID(
      co_await mirror::promote(site, worker, pair.secondary, is_forced ? mirror::Force::yes : mirror::Force::no));
  CO_TRY(const auto committed,
         co_await snapshot_top(site.files, pair.primary, worker.record().committed().snapshot().name()));
  CO_TRY(const auto wrong, co_await compare_trees(site.files, is_forced ? committed : pair.primary, pair.secondary));
  if (!wrong.empty()) run_.ring.violation("W15: after a promotion " + wrong);
  co_return Result<void>();
}

awaitable<Result<void>> Mirrors::check_commit(Pair& pair) {
  co_return co_await mounts_.front().call([&](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
    auto& client = dynamic_cast<RingClient&>(files.client());
    const auto record = co_await mirror::read_mirror(client, pair.secondary);
    if (!record || !record->committed().has_snapshot() || record->base().id() == pair.checked) co_return Result<void>();
    CO_TRY(const auto original, co_await snapshot_top(files, pair.primary, record->committed().snapshot().name()));
    CO_TRY(const auto copy, co_await snapshot_top(files, pair.secondary, record->base().name()));
    CO_TRY(const auto wrong, co_await compare_trees(files, original, copy));
    if (!wrong.empty()) run_.ring.violation("W15: in a committed snapshot " + wrong);
    pair.checked = record->base().id();
    ++commits_checked_;
    co_return Result<void>();
  });
}

awaitable<Result<void>> Mirrors::finish() {
  for (auto& pair : pairs_) {
    CO_TRY_VOID(co_await in_worker([&](mirror::Site& site) { return sync(site, pair); }));
    CO_TRY_VOID(co_await check_commit(pair));
    CO_TRY_VOID(co_await in_worker([&](mirror::Site& site) -> awaitable<Result<void>> {
      mirror::Transfer transfer(site.client.runtime(), 0);
      CO_TRY_VOID(co_await mirror::verify(site.client, site.client, pair.secondary, transfer,
                                          [this](const auto& path, auto what) {
                                            run_.ring.violation(fmt::format("W15: verify reports {}: {}", what, path));
                                          }));
      mirror::Worker worker(site, pair.secondary, {.patience = kWorkerPatience, .ignores_pause = true});
      CO_TRY(const auto ended, co_await mirror::remove(site, worker, pair.secondary, mirror::Force::no));
      co_return ended.holds;
    }));
  }
  std::ignore = co_await mounts_.front().unmount();
  co_return Result<void>();
}

awaitable<Result<void>> Mirrors::remove_files(FileSystem& files) const {
  CO_TRY_VOID(co_await clear_flags(files, home_));
  for (const auto dir : {pairs_[0].secondary, pairs_[1].primary, pairs_[1].secondary, pairs_[1].beside_primary,
                         pairs_[1].beside_secondary})
    CO_TRY_VOID(co_await remove_below(files, dir));
  co_return Result<void>();
}

}  // namespace chordfs::swarm
