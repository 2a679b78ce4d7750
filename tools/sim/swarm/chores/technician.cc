#include "tools/sim/swarm/chores/technician.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "daemon/arc/keys.h"
#include "daemon/store/blocks/block_disk.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"

namespace chordfs::swarm {

namespace {
/// A maintenance of this length outlasts every reboot.
constexpr std::chrono::seconds kLongMaintenance = 2min;
/// What a node has acknowledged has reached the others after so long.
constexpr Duration kAcknowledgedWithin = 500ms;
constexpr Duration kHealedWithin = 40s;
}  // namespace

Technician::Technician(Run& run, Administrator& administrator, BlockOracle& blocks)
    : run_(run),
      ring_(run.ring),
      administrator_(administrator),
      blocks_(blocks),
      rng_(Rng::derived(run.config.ring.seed, "swarm technician")) {
  const auto* point = CoveragePoint::first;
  while (point->name != "staged snapshot replaces the records") point = point->next;
  ring_.world().after_step([this, point, hits = point->hits.load()]() mutable {
    if (std::exchange(hits, point->hits.load()) == point->hits || !catching_up_) return;
    ring_.world().after({}, [this, node = *std::exchange(catching_up_, std::nullopt)] {
      if (!ring_.serving(node)) return;
      ring_.host(node).crash();
      ring_.world().after(10ms, [this, node] { ring_.restart(node); });
    });
  });
}

void Technician::start() {
  is_running_ = is_busy_ = true;
  ring_.world().spawn("technician", work());
}

awaitable<void> Technician::pause(Duration time) {
  co_await ring_.world().runtime().sleep(time);
}

awaitable<void> Technician::work() {
  while (is_running_) {
    co_await pause(rng_.between(100ms, 1s));
    const auto chore = run_.config.chores.draw(rng_);
    const auto nodes = ring_.serving_nodes();
    if (!is_running_ || !chore || nodes.empty() || (is_only_fault() && !ring_.unsettled().empty())) continue;
    const auto node = pick(rng_, nodes);
    ring_.world().note(fmt::format("the technician begins chore {} on node {}", std::to_underlying(*chore), node));
    if (!is_only_fault()) run_.model.begin_incident(Cause::unreachable, kAnyMount, kUntilCalm);
    ++chores_;
    co_await carry_out(*chore, node);
    ring_.world().note("the technician is done");
  }
  is_busy_ = false;
}

awaitable<void> Technician::carry_out(Chore chore, Index node) {
  switch (chore) {
    case Chore::reboot:
      if (is_only_fault() || rng_.chance(0.5)) co_return co_await reboot(node);
      co_return co_await reboot_two(node);
    case Chore::cancel_leave:
      co_return co_await cancel_leave(node);
    case Chore::read_only_disk:
      co_return co_await sicken_data_disk(node, VolumeState::read_only);
    case Chore::hung_data_disk:
      co_return co_await sicken_data_disk(node, VolumeState::hung);
    case Chore::hung_first_disk:
      co_return co_await delay_first_disk(node, rng_.between(2s, 24s), 1s);
    case Chore::slow_first_disk: {
      const auto delay = rng_.between(150ms, 400ms);
      co_return co_await delay_first_disk(node, delay, rng_.between(1s, 6s));
    }
    case Chore::replace_first_disk:
      co_return co_await replace_first_disk(node);
    case Chore::roll_back:
      co_return co_await roll_back(node);
    case Chore::rot_metadata:
      co_return co_await rot_metadata(node);
    case Chore::count:
      break;
  }
}

// ---- Nodes ----

awaitable<bool> Technician::begin_maintenance(Index node, std::chrono::seconds time) {
  if (!administrator_.has(feature::kMaintenance) || ring_.node(node) == nullptr) co_return false;
  wire::MaintenanceRequest wanted;
  wanted.add_nodes(ring_.node(node)->self().node());
  wanted.set_seconds(static_cast<std::uint32_t>(time.count()));
  const auto done = co_await administrator_.with_client([&](RingClient& client) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await set_maintenance(client, wanted));
    co_return Result<void>();
  });
  if (!done && is_only_fault() && is_running_) ring_.violation("W13: maintenance is refused: " + done.error().text());
  co_return done.has_value();
}

bool Technician::is_evicted(Index node) const {
  return std::ranges::any_of(ring_.serving_nodes(), [&](Index other) {
    return std::ranges::any_of(ring_.node(other)->roster().known().nodes(), [&](const auto& listed) {
      return listed.state() == wire::Roster::OUT && ring_.index_of(listed.peer()) == node;
    });
  });
}

awaitable<void> Technician::reboot(Index node) {
  const auto time = rng_.chance(0.8) ? kLongMaintenance : std::chrono::seconds(1 + rng_.below(5));
  const auto begun = co_await begin_maintenance(node, time);
  const bool is_held = begun && time == kLongMaintenance && !is_evicted(node);
  co_await pause(rng_.between({}, 2s));
  if (!ring_.serving(node)) co_return;
  ring_.host(node).crash();
  co_await pause(rng_.between(200ms, ring_.options().evict_after + 6s));
  if (is_held && is_only_fault() && is_evicted(node))
    ring_.violation(fmt::format("W13: node {} is evicted during its maintenance", node));
  ring_.restart(node);
  if (rng_.chance(0.7)) catching_up_ = node;
  co_await pause(2s);
  catching_up_.reset();
}

/// With --force: some blocks may be left with one replica, which must not wait for the end of the maintenance.
awaitable<void> Technician::reboot_two(Index node) {
  auto nodes = ring_.serving_nodes();
  std::erase(nodes, node);
  if (nodes.empty()) co_return;
  nodes = {node, pick(rng_, nodes)};
  for (const auto one : nodes) std::ignore = co_await begin_maintenance(one, kLongMaintenance);
  for (const auto one : nodes) {
    if (ring_.serving(one)) ring_.host(one).crash();
    co_await pause(rng_.between({}, ring_.options().evict_after + 4s));
  }
  for (const auto one : nodes) ring_.restart(one);
}

awaitable<void> Technician::cancel_leave(Index node) {
  // A request to leave that the network delivers after its cancellation would begin the leave again.
  const auto& faults = run_.config.chaos.per_minute;
  if (!is_only_fault() && (faults.at(FaultKind::echo) > 0 || faults.at(FaultKind::weather) > 0)) co_return;
  if (node == 0 || !administrator_.has_node_to_spare()) co_return;
  ring_.leave(node, RingWorld::Force::no);
  co_await pause(Duration(1ms) * log_uniform(rng_, 20, 2000));
  if (rng_.chance(0.4) && ring_.serving(node)) {
    ring_.host(node).crash();
    co_await pause(rng_.between(10ms, 1s));
    ring_.restart(node);
    co_await pause(rng_.between({}, 1s));
  }
  ring_.cancel_leave(node);
}

// ---- Disks ----

awaitable<void> Technician::sicken_data_disk(Index node, VolumeState state) {
  if (ring_.options().further_disks == 0) co_return;
  const auto path = further_disk(rng_.below(ring_.options().further_disks));
  auto& disk = ring_.disk(node);
  if (disk.state_of(path) != VolumeState::mounted) co_return;
  disk.set_state(path, state);
  const bool times_out = state == VolumeState::hung && rng_.chance(0.25);
  const bool has_only_replicas = times_out && std::min(ring_.options().replicas, ring_.replicas_set_min()) == 1;
  if (has_only_replicas) run_.only_replicas_failed_until = kNever;
  co_await pause(rng_.between(500ms, 8s) + (times_out ? BlockDisk::kRequestTimeout : 0s));
  if (times_out && disk.state_of(path) == state && rng_.chance(0.5)) {
    disk.set_state(path, state = VolumeState::read_only);
    co_await pause(8s);
  }
  if (disk.state_of(path) == state) disk.set_state(path, VolumeState::mounted);
  if (has_only_replicas) run_.only_replicas_failed_until = run_.model.now();
}

std::string Technician::disk_not_recovered() const {
  for (const auto node : ring_.serving_nodes())
    for (const auto* disk : ring_.node(node)->blocks()->disks().all())
      if (disk->failure() && disk->failure()->kind == BlockDisk::Failure::Kind::broken && !disk->is_forgotten() &&
          ring_.disk(node).state_of(disk->record().path()) == VolumeState::mounted)
        return fmt::format("node {} does not use {} again", node, disk->record().path());
  return {};
}

awaitable<void> Technician::delay_first_disk(Index node, Duration latency, Duration lasts) {
  ring_.disk(node).options().latency.sync = ring_.disk(node).options().latency.put_file = latency;
  co_await pause(lasts);
  ring_.disk(node).options().latency = {};
  // The simulated disk takes up to half as long again.
  co_await pause(latency * 3 / 2);
}

/// The new node finds the data disks in its configuration, and adopts them.
awaitable<void> Technician::replace_first_disk(Index node) {
  if (ring_.options().further_disks == 0 || !may_destroy()) co_return;
  ring_.host(node).crash();
  co_await pause(kAcknowledgedWithin + rng_.between({}, ring_.options().evict_after + 2s));
  if (ring_.comes_or_goes() || !ring_.arcs().spares(node)) co_return ring_.restart(node);
  ring_.wipe(node, ring_.serving_nodes().front(), RingWorld::Disks::first);
}

/// As when a virtual machine is put back to a snapshot.
awaitable<void> Technician::roll_back(Index node) {
  if (!may_destroy()) co_return;
  const auto put_back = ring_.disk(node).save_first();
  co_await pause(rng_.between(200ms, 3s));
  if (!ring_.unsettled().empty() || !may_destroy()) co_return;
  ring_.host(node).crash();
  co_await pause(kAcknowledgedWithin);
  if (ring_.arcs().spares(node)) {
    ring_.stop_watching_arcs();
    ring_.world().note(fmt::format("node {} is rolled back", node));
    put_back();
  }
  ring_.restart(node);
}

/// Nobody has to do anything about it.
awaitable<void> Technician::rot_metadata(Index node) {
  using Rot = RingWorld::Rot;
  if (!is_only_fault()) co_return;
  const auto arcs = ring_.node(node)->arcs()->all();
  if (arcs.empty()) co_return;
  const auto arc = rng_.chance(0.5) ? arcs.front() : pick(rng_, arcs);
  std::vector<std::string> records;
  ring_.disk(node).visible()->scan(keys::record(arc->number, ""), keys::end_of_arc('a', arc->number),
                                   [&](std::string_view key, std::string_view) {
                                     records.emplace_back(key);
                                     return true;
                                   });
  if (records.empty()) co_return;
  const auto mild = rng_.chance(0.6) ? Rot::flipped_bit : Rot::extra_record;
  const auto& record = pick(rng_, records);
  ring_.rot(node, record, rng_.chance(0.3) && may_destroy() ? Rot::damaged_table : mild);
  run_.rotten_until[arc->number] = kNever;
  const auto is_healed = [&] { return !ring_.disk(node).has_rot() || !arc->raft || ring_.gone(node); };
  for (const auto until = ring_.world().now() + kHealedWithin; !is_healed(); co_await pause(100ms))
    if (ring_.world().now() >= until)
      co_return ring_.violation(fmt::format("W13: the damaged metadata of node {} is not refilled", node));
  run_.rotten_until[arc->number] = run_.model.now();
}

}  // namespace chordfs::swarm
