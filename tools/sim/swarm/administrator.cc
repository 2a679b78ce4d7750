#include "tools/sim/swarm/administrator.h"

#include <fmt/format.h>

#include <algorithm>

#include "fuse/fs/core/transactions.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/link_repair.h"
#include "proto/fsck/ring_check.h"
#include "proto/overview/health.h"
#include "proto/overview/recovery.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/inode_flags.h"
#include "tools/sim/load/books.h"
#include "tools/sim/swarm/audit.h"

namespace chordfs::swarm {

namespace {
awaitable<Result<void>> set_schedule_if_it_fits(RingClient& client, wire::Schedule schedule) {
  const bool may_be_refused = schedule.keep() > kSnapshotsMax / 2;
  const auto done = co_await set_schedule(client, std::move(schedule));
  co_return may_be_refused&& done.code() == Errc::invalid ? Result<void>() : done;
}

constexpr std::size_t kSwarmNodesMax = 6, kSnapshotsKeptMax = 2, kLogs = 2;
constexpr Duration kSettingsPollEvery = 50ms, kFarAwayMax = 150ms;
/// `chordfs disk` waits longer still, because a busy node syncs before it answers.
constexpr Duration kDrainTimeout = 10s;
/// A snapshot waits so long for a slow mount.
constexpr Duration kSnapshotTimeout = 60s;

bool asks_each_node(Command kind) {
  return kind == Command::disk || kind == Command::forget;
}

awaitable<Result<void>> forget(RingClient& client, const RingLook& look, const LostNode& lost) {
  for (const auto& status : look.statuses) {
    Request request;
    request.header.mutable_forget_node()->set_node(lost.identity.bytes());
    CO_TRY_VOID(answered(co_await client.call(endpoint_of(status.peer()), std::move(request), kClientCallTimeout)));
  }
  co_return Result<void>();
}

/// A node may be forgotten that is only down for a while. It must be able to come back all the same.
awaitable<Result<void>> forget_lost_nodes(RingClient& client) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  // The command then warns that reads will fail, and the administrator says no.
  if (look.health.may_lack_data()) co_return Result<void>();
  for (const auto& lost : look.health.lost) CO_TRY_VOID(co_await forget(client, look, lost));
  co_return Result<void>();
}

awaitable<Result<void>> forget_replaced_and_awaited_nodes(RingClient& client) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  for (const auto& lost : look.health.lost) {
    const auto* node = look.health.map.find(lost.identity.bytes());
    if (lost.is_awaited && (node == nullptr || node->is_replaced)) CO_TRY_VOID(co_await forget(client, look, lost));
  }
  co_return Result<void>();
}
}  // namespace

Administrator::Administrator(Run& run, Clients& clients, BlockOracle& blocks)
    : run_(run),
      ring_(run.ring),
      clients_(clients),
      blocks_(blocks),
      rng_(Rng::derived(run.config.ring.seed, "swarm administrator")),
      replicas_(run.config.ring.replicas) {
  ring_.world().network().options().latency = [far = far_, delay = rng_.between({}, kFarAwayMax)](const SimHost& from,
                                                                                                  const SimHost&) {
    return &from == *far ? delay : Duration();
  };
}

Mount& Administrator::fresh_mount() {
  if (!mounts_.empty()) mounts_.back().power_off();
  return mounts_.emplace_back(ring_, MountOptions{.name = "administrator", .timeout = timeout()});
}

Duration Administrator::timeout() const {
  return run_.config.faults == FaultMode::slow_uplink || run_.config.faults == FaultMode::partial ? kNoTimeout : 0s;
}

void Administrator::expect_class(Layout layout, std::size_t replicas) {
  if (layout.is_coded()) widest_code_ = std::max(widest_code_, layout.width());
  most_class_replicas_ = std::max(most_class_replicas_, replicas);
}

void Administrator::power_off() {
  stop();
  for (auto& mount : mounts_) mount.power_off();
}

bool Administrator::has(Feature feature) const {
  return supports(ring_.upgraded() ? kLevelCurrent : ring_.options().level, feature);
}

awaitable<Result<void>> Administrator::with_client(std::function<awaitable<Result<void>>(RingClient&)> work) {
  co_return co_await mounts_.back().call(
      [&](FileSystem& files, CallNumber) { return work(dynamic_cast<RingClient&>(files.client())); });
}

awaitable<Result<void>> Administrator::change(Change change) {
  if (!has(feature::kAccounting)) co_return Result<void>();
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await change_settings(client, [&](wire::RingSettings& settings) {
      change(settings);
      return Result<void>();
    }));
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::prepare() {
  CO_TRY_VOID(co_await fresh_mount().call([this](FileSystem& files, CallNumber) -> awaitable<Result<void>> {
    CO_TRY(const auto top, co_await files.make(kRootIno, "top", {.type = wire::FILE_DIRECTORY, .mode = 0777}, {}));
    run_.top = run_.model.directory(top.ino()).ino;
    CO_TRY(const auto arena, co_await files.make(kRootIno, "arena", {.type = wire::FILE_DIRECTORY, .mode = 0777}, {}));
    run_.arena = arena.ino();
    for (std::size_t i = 0; i < kLogs; ++i) {
      CO_TRY(const auto log, co_await files.make(run_.top, fmt::format("log{}", i), {.mode = kFirstMode}, {}));
      run_.model.logs().emplace_back(&run_.model.file(log.ino()))->is_log = true;
    }
    co_return co_await files.sync_directory(run_.top);
  }));
  if (run_.config.has_long_sessions)
    CO_TRY_VOID(co_await change([](wire::RingSettings& settings) { settings.set_session_timeout_seconds(3600); }));
  if (run_.config.layout.is_coded()) co_return co_await set_layout(run_.config.layout);
  co_return Result<void>();
}

// ---- Random commands ----

void Administrator::start() {
  is_running_ = true;
  if (!std::exchange(is_busy_, true)) ring_.world().spawn("administrator", work());
}

awaitable<void> Administrator::work() {
  while (is_running_) {
    const auto kind = run_.config.commands.draw(rng_);
    const auto begun = run_.model.now();
    if (kind) ring_.world().note(fmt::format("the administrator runs command {}", std::to_underlying(*kind)));
    if (const auto done = kind ? co_await command(*kind) : Result<void>();
        !done && !mounts_.back().has_ended() && !(run_.config.has_one_node_down() && asks_each_node(*kind)))
      run_.model.check_command_error(fmt::format("command {}", std::to_underlying(*kind)), begun, done.error());
    for (auto left = rng_.exponential(run_.config.command_every); left > 0s && is_running_; left -= 100ms)
      co_await ring_.world().runtime().sleep(100ms);
  }
  is_busy_ = false;
}

awaitable<Result<void>> Administrator::command(Command kind) {
  const auto choice = rng_.below(4);
  switch (kind) {
    case Command::join:
      join();
      break;
    case Command::leave:
      leave();
      break;
    case Command::replicas:
      co_return co_await set_replicas();
    case Command::coding:
      if (!has(feature::kErasureCoding) || ring_.comes_or_goes() || replicas_ == 1) break;
      co_return co_await set_layout(draw_layout(rng_, ring_.members().size()));
    case Command::upgrade:
      if (!supports(ring_.options().level, feature::kChangeCounters) && !std::exchange(is_upgrading_, true))
        ring_.upgrade();
      break;
    case Command::snapshot:
      if (!has(feature::kSnapshots)) break;
      if (choice == 0 && !snapshots_.empty()) co_return co_await audit_snapshot(pick(rng_, snapshots_));
      if (snapshots_.size() < kSnapshotsKeptMax) co_return co_await take_snapshot();
      co_return co_await remove_snapshot();
    case Command::schedule:
      if (!has(feature::kSnapshots)) break;
      co_return co_await with_client([&](RingClient& client) {
        wire::Schedule schedule;
        schedule.set_dir(run_.top);
        schedule.set_every_seconds(2 + choice);
        // An older ring has a limit that the simulator does not lower, and would accept this schedule.
        const bool is_too_large = choice == 2 && kSnapshotsMax < 1000 && has(feature::kSnapshotCatalog);
        schedule.set_keep(static_cast<std::uint32_t>(is_too_large ? kSnapshotsMax + 1 : 1 + (choice % 2)));
        return set_schedule_if_it_fits(client, std::move(schedule));
      });
    case Command::keep_deleted:
      co_return co_await change([&](auto& settings) { settings.set_keep_deleted_seconds(choice * choice * 10); });
    case Command::quota:
      co_return co_await set_quota();
    case Command::rebalance:
      if (!has(feature::kPlacement)) break;
      co_return co_await change([&](wire::RingSettings& settings) {
        settings.set_rebalance_paused(choice == 0);
        settings.set_repair_rate(choice == 1 ? 1U << 20 : 0);
      });
    case Command::disk:
      co_return co_await drain_disk();
    case Command::status:
      co_return co_await with_client([](RingClient& client) -> awaitable<Result<void>> {
        CO_TRY_VOID(co_await look_at_health(client));
        co_return Result<void>();
      });
    case Command::verify: {
      *far_ = &mounts_.back().host();
      const AtEnd near([this] { *far_ = nullptr; });
      co_return co_await verify(Ring::in_use);
    }
    case Command::forget:
      co_return co_await with_client(forget_lost_nodes);
    case Command::remount:
      if (auto* client = clients_.any()) clients_.remount(*client);
      break;
    case Command::restart_worker:
      if (auto* client = clients_.any()) client->restart_worker(log_uniform(rng_, 1, 64));
      break;
    case Command::count:
      break;
  }
  co_return Result<void>();
}

void Administrator::join() {
  const auto doors = ring_.serving_nodes();
  if (!doors.empty() && ring_.members().size() < kSwarmNodesMax && !ring_.is_any_lent())
    ring_.add_node({pick(rng_, doors)});
}

bool Administrator::has_node_to_spare() {
  return !ring_.comes_or_goes() &&
         ring_.members().size() > std::max({static_cast<std::size_t>(replicas_), widest_code_, most_class_replicas_});
}

void Administrator::leave() {
  const auto nodes = ring_.serving_nodes();
  if (nodes.size() <= 1 || !has_node_to_spare()) return;
  // A mount cannot find the ring again if every node that it knows has left while it was cut off.
  const bool has_long_absence = run_.config.faults == FaultMode::cut_off || run_.config.has_long_outages();
  if (const auto node = pick(rng_, nodes); node != 0 || !has_long_absence) ring_.leave(node, RingWorld::Force::no);
}

awaitable<Result<void>> Administrator::set_replicas() {
  auto wanted = 1 + 2 * static_cast<int>(rng_.below(3));
  if (run_.config.shrinks_after_crashes) wanted = replicas_ == 5 ? 3 : 5;
  if (!has(feature::kAccounting) || ring_.comes_or_goes() || std::cmp_greater(wanted, ring_.members().size()) ||
      (wanted == 1 && (widest_code_ > 0 || run_.config.has_disaster)))
    co_return Result<void>();
  if (run_.config.shrinks_after_crashes && wanted == 3) {
    // Two replicas of five may lack a block, and these may be among the three that stay.
    for (int i = 0; i < 2; ++i) run_.crash_node(2s);
    co_await ring_.world().runtime().sleep(2s);
  }
  ring_.world().note(fmt::format("the ring is to have {} replicas", wanted));
  ring_.expect_replicas(wanted);
  replicas_ = wanted;
  while (!co_await change([&](auto& settings) { settings.set_replicas(static_cast<std::uint32_t>(wanted)); })) {
    if (mounts_.back().has_ended()) break;
    co_await ring_.world().runtime().sleep(kSettingsPollEvery);
  }
  co_return Result<void>();
}

awaitable<Result<void>> Administrator::set_layout(Layout layout) {
  ring_.world().note("the layout becomes " + layout.text());
  widest_code_ = std::max(widest_code_, layout.width());
  blocks_.expect_layout(layout);
  return change([layout](wire::RingSettings& settings) { settings.set_layout(layout.number()); });
}

awaitable<Result<void>> Administrator::resume_rebalancing() {
  return change([](wire::RingSettings& settings) {
    settings.clear_rebalance_paused();
    settings.clear_repair_rate();
  });
}

awaitable<Result<void>> Administrator::set_quota() {
  if (!has(feature::kAccounting)) co_return Result<void>();
  run_.has_quota = true;
  CO_TRY_VOID(co_await change([](wire::RingSettings& settings) { settings.set_quotas(true); }));
  auto& directory = *pick(rng_, run_.model.live_directories());
  wire::Step step;
  step.mutable_set_quota()->set_dir(directory.ino);
  *step.mutable_set_quota()->mutable_limit() =
      wire::amount_of(rng_.chance(0.2) ? 0 : log_uniform(rng_, run_.config.file_bytes_max, 4U << 20), 0);
  const auto done = co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await client.transact(fs::transaction_of(client, directory.ino, step), 0));
    co_return Result<void>();
  });
  if (done.code() == Errc::not_found && !directory.removers.empty()) co_return Result<void>();
  // The directory may still be in the journal of the mount that has made it.
  co_return done.code() == Errc::bad_handle&& directory.ino != run_.top ? Result<void>() : done;
}

awaitable<Result<void>> Administrator::drain_disk() {
  const auto nodes = ring_.serving_nodes();
  if (ring_.options().further_disks < 2 || nodes.empty() || ring_.comes_or_goes()) co_return Result<void>();
  const auto node = pick(rng_, nodes);
  if (ring_.disk(node).state_of(further_disk(0)) != VolumeState::mounted || !drained_.insert(node).second)
    co_return Result<void>();
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    Request request;
    request.header.mutable_disk()->set_kind(wire::DiskRequest::DRAIN);
    request.header.mutable_disk()->set_path(further_disk(1));
    const auto done = answered(co_await client.call(ring_.host(node).endpoint(), std::move(request), kDrainTimeout));
    if (!done && done.error().context.starts_with("class ")) co_return Result<void>();
    CO_TRY_VOID(done);
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::forget_after_replacements() {
  std::uint64_t replacements = 0;
  for (RingWorld::Index node = 0; node < ring_.node_count(); ++node) replacements += ring_.wipes(node);
  if (replacements < 2) co_return Result<void>();
  co_return co_await with_client(forget_replaced_and_awaited_nodes);
}

// ---- Snapshots ----

awaitable<Result<void>> Administrator::take_snapshot() {
  const auto name = fmt::format("s{}", ++snapshots_taken_);
  const auto begun = run_.model.now();
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    const auto taken = co_await chordfs::take_snapshot(client, run_.top, name);
    const auto waited = ring_.world().now() - run_.model.incidents().time_of(begun);
    if (!taken)
      co_return run_.config.faults == FaultMode::slow_uplink&& waited >= kSnapshotTimeout ? Result<void>()
                                                                                          : taken.error();
    snapshots_.push_back({name, run_.model.since(begun)});
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::remove_snapshot() {
  const auto name = pick(rng_, snapshots_).name;
  snapshots_.remove_if([&](const Snapshot& one) { return one.name == name; });
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    CO_TRY(const auto snapshot, co_await find_snapshot(client, run_.top, name));
    if (snapshot) CO_TRY_VOID(co_await chordfs::remove_snapshot(client, *snapshot));
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::audit_snapshot(Snapshot snapshot) {
  auto& mount = mounts_.back();
  CO_TRY(const auto top, co_await mount.call([&](FileSystem& files, CallNumber) -> awaitable<Result<wire::Attr>> {
    CO_TRY(const auto list, co_await files.lookup(run_.top, std::string(kSnapshotsName)));
    co_return co_await files.lookup(list.ino(), snapshot.name);
  }));
  CO_TRY_VOID(co_await audit(run_.model, mount, top.ino(), snapshot.taken));
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    const auto wrong = co_await check_diff(client, run_.top, rng_.next());
    // A scheduled snapshot may name blocks that were lost with the majority.
    if (wrong.code() == Errc::corrupt && run_.model.was_recovered()) co_return Result<void>();
    CO_TRY_VOID(wrong);
    if (!wrong->empty()) ring_.violation(*wrong);
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::audit_snapshots() {
  for (const auto& snapshot : snapshots_) CO_TRY_VOID(co_await audit_snapshot(snapshot));
  co_return Result<void>();
}

awaitable<Result<void>> Administrator::drop_history() {
  snapshots_.clear();
  if (has(feature::kSnapshots)) CO_TRY_VOID(co_await with_client(remove_all_snapshots));
  co_return co_await change([](wire::RingSettings& settings) {
    settings.set_keep_deleted_seconds(0);
    // The sessions of dead mounts keep their blocks.
    settings.set_session_timeout_seconds(kLockTimeout.count());
  });
}

// ---- Checking and repairing ----

awaitable<Result<void>> Administrator::verify(Ring ring) {
  const auto depth = ring == Ring::at_rest || rng_.chance(0.5) ? fsck::Depth::blocks : fsck::Depth::metadata;
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    const auto begun = run_.model.now();
    CO_TRY(const auto report, co_await fsck::check_ring(client, {.depth = depth}));
    for (const auto& finding : report.findings) {
      if (finding.kind == fsck::Finding::Kind::records_differ && run_.rotten_until[finding.arc] > begun) continue;
      if (finding.kind == fsck::Finding::Kind::block_lost && run_.only_replicas_failed_until > begun) continue;
      const auto severity = fsck::severity_of(finding.kind);
      if (severity == fsck::Severity::damaged)
        ring_.violation("W10: verify finds: " + fsck::describe(finding));
      else if (ring == Ring::at_rest)
        co_return Error{Errc::busy, fsck::describe(finding)};
    }
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::recover(std::set<Endpoint> lost) {
  snapshots_.clear();
  // A mount would need a session, and so an arc with a majority.
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    CO_TRY(const auto recovery, co_await look_for_recovery(client, lost));
    if (!recovery.gone.empty()) co_return Error{Errc::corrupt, "of some arcs no whole replica is left"};
    CO_TRY_VOID(co_await carry_out(client, recovery, lost, [](std::size_t) {}));
    std::ignore = co_await ask_for_verify(client);
    co_return Result<void>();
  });
}

awaitable<Result<void>> Administrator::reconcile() {
  fresh_mount();
  co_return co_await with_client([&](RingClient& client) -> awaitable<Result<void>> {
    if (client.last_session() == 0) CO_TRY_VOID(co_await client.open_session("recover"));
    CO_TRY(const auto repaired, co_await fsck::repair_links(client));
    if (has(feature::kUsageRecount)) CO_TRY_VOID(co_await recount_sums(client));
    const bool was_refused = std::ranges::count(repaired.refusals, Errc::not_permitted, &Error::code) > 0;
    // Older arcs refuse to repair an immutable inode.
    if (was_refused && !has(feature::kLinkRepairs)) co_return Result<void>();
    CO_TRY(const auto report, co_await fsck::check_ring(client, {.depth = fsck::Depth::metadata}));
    for (const auto& link : report.broken_links) {
      if (was_refused && !link.name.empty()) {
        // An immutable or append-only directory keeps its entries.
        wire::Query query;
        query.mutable_get_inode()->set_ino(link.dir);
        CO_TRY(const auto parent, co_await client.query(client.arc_of_ino(link.dir), std::move(query)));
        if ((parent.inode().attr().flags() & kFlagsSticking) != 0) continue;
      }
      ring_.violation(fmt::format("W10: after recover, directory {:x} and inode {:x} disagree", link.dir, link.ino));
    }
    co_return Result<void>();
  });
}

}  // namespace chordfs::swarm
