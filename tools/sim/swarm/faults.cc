#include "tools/sim/swarm/faults.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/wire/settings.h"

namespace chordfs::swarm {

namespace {
constexpr double kSwarmDiskErrors = 0.01;
constexpr Duration kInFlightMax = 500ms;
/// What is queued on a slow uplink stays slow after the repair.
constexpr Duration kUplinkQueueMax = 10s;
}  // namespace

Faults::Faults(Run& run, Clients& clients, BlockOracle& blocks, Administrator& administrator)
    : run_(run),
      ring_(run.ring),
      clients_(clients),
      blocks_(blocks),
      administrator_(administrator),
      rng_(Rng::derived(run.config.ring.seed, "swarm faults")),
      chaos_(ring_.world(), run.config.chaos, plan_chaos(run.config.chaos, run.config.ring.seed), rules()) {
  // If only large blocks are refused, but always, a commit stays half done for long.
  refused_writes_ = rng_.chance(0.6)
                        ? Refusals{.puts = 1, .put_bytes_min = log_uniform(rng_, 2048, run.config.file_bytes_max / 2)}
                        : Refusals{.puts = 0.3, .commits = rng_.chance(0.8) ? 0.3 : 0};
  for (const auto* point = CoveragePoint::first; point != nullptr; point = point->next)
    hits_at_start_.emplace_back(point, point->hits);
  std::ranges::sort(hits_at_start_, {}, [](const auto& one) { return one.first->name; });
  ring_.world().after_step([this] {
    if (armed_ && !armed_->call && armed_->point != nullptr && armed_->point->hits > armed_->hits)
      fire(nullptr, ring_.world().only_stepped());
  });
  run.call_ended = [this](Call call, Client& client) {
    if (!armed_ || !armed_->call) return;
    const auto* point = armed_->point;
    const bool has_hit = point == nullptr || std::exchange(armed_->hits, point->hits) < point->hits;
    if (has_hit && armed_->call == call) fire(&client, nullptr);
  };
}

void Faults::start() {
  chaos_.start();
  run_.crash_node = [this](Duration lasts) {
    if (!is_over_) strike_and_repair(Mishap::node_crashes, lasts);
  };
  if (run_.config.interrupts_jobs) run_.job_half_done = std::bind_front(&Faults::interrupt_job, this);
  plan_mishap();
}

void Faults::end() {
  is_over_ = true;
  for (const auto& repair : repairs_) repair();
  chaos_.calm();
}

// ---- Nodes and the network ----

ChaosRules Faults::rules() {
  ChaosRules rules;
  rules.victims = [this] { return ring_.members(); };
  rules.bystanders = [this] { return clients_.hosts(); };
  rules.may = [this](const Fault& fault, SimHost*) {
    if (fault.kind == FaultKind::stranger && !ring_.may_lend()) return false;
    note_incident(fault);
    return true;
  };
  rules.restart = [this](SimHost& host) { ring_.restart(ring_.index_of(host)); };
  rules.harm_disk = [this](SimHost& host, const Fault& fault) { harm_disk(ring_.index_of(host), fault); };
  rules.mend_disk = [this](SimHost& host) { mend_disk(ring_.index_of(host)); };
  rules.lend = [this](SimHost& host, const Fault&) {
    // Sometimes it was told, by mistake, to join this ring.
    ring_.lend(ring_.index_of(host), rng_.chance(0.5) ? ring_.serving_nodes() : std::vector<RingWorld::Index>());
  };
  rules.take_back = [this](SimHost& host) {
    if (ring_.lent(ring_.index_of(host))) host.power_off();
  };
  rules.wipe = [this](SimHost& host) { wipe(ring_.index_of(host)); };
  rules.leader = [this](std::uint64_t choice) { return ring_.leader_of(choice % ring_.map().count()); };
  return rules;
}

void Faults::note_incident(const Fault& fault) {
  using enum FaultKind;
  const auto kind = fault.kind;
  if (kind == disk_error || kind == bit_flip) run_.model.begin_incident(Cause::disk_error, kAnyMount, fault.lasts);
  if (kind == clock_jump || kind == bit_flip || kind == wipe) return;
  auto cause = kind == disk_full ? Cause::no_space : Cause::unreachable;
  if (ring_.options().relaxed && is_power_cut(kind)) cause = Cause::power_cut;
  // Machines take up to as long again to boot.
  run_.model.begin_incident(cause, kAnyMount, kind == power_loss ? 2 * fault.lasts : fault.lasts);
}

void Faults::harm_disk(RingWorld::Index node, const Fault& fault) {
  auto& disk = ring_.disk(node).options();
  if (fault.kind == FaultKind::disk_error) {
    ring_.forgive_disk(node);
    blocks_.excuse_garbage(node);
    disk.io_error_probability = kSwarmDiskErrors;
  } else if (fault.kind == FaultKind::disk_full) {
    ring_.disk(node).fill(Room::none, 0);
  } else if (fault.kind == FaultKind::slow_disk) {
    disk.latency.sync = disk.latency.put_file = rng_.between(5ms, 200ms);
    // As from a moment without file descriptors.
    for (const auto operation : {DiskOperation::read_file, DiskOperation::put_file})
      ring_.disk(node).fail_next(operation, Errc::busy);
  } else if (!run_.config.has_disaster && !run_.config.commands.has(Command::replicas)) {
    ring_.blocks().spoil(node);
  }
}

void Faults::mend_disk(RingWorld::Index node) {
  auto& disk = ring_.disk(node).options();
  disk.latency = {};
  disk.io_error_probability = 0;
  ring_.disk(node).unfill();
}

bool Faults::may_destroy(RingWorld::Index node) {
  return !has_destroyed_ && std::min(administrator_.replicas(), ring_.replicas_set_min()) >= 3 &&
         !run_.config.commands.has(Command::replicas) && ring_.serving(node) && !ring_.comes_or_goes() &&
         !ring_.is_any_lent() &&
         (run_.config.insists_on_wipe ? ring_.arcs().spares(node) : ring_.unsettled().empty()) &&
         blocks_.is_fully_redundant();
}

/// What the node has acknowledged may still be on its way. Only afterwards is it known what rests on its disk.
void Faults::destroy(RingWorld::Index node, std::function<void()> action) {
  has_destroyed_ = true;
  run_.model.begin_incident(Cause::unreachable, kAnyMount, kUntilCalm);
  ring_.host(node).crash();
  ring_.world().after(kInFlightMax, [this, node, action = std::move(action)] {
    const bool is_spare = !is_over_ && !ring_.host(node).alive() && !ring_.comes_or_goes() && !ring_.is_any_lent() &&
                          !ring_.serving_nodes().empty() && ring_.arcs().spares(node);
    is_spare ? action() : ring_.restart(node);
  });
}

void Faults::wipe(RingWorld::Index node) {
  // In a relaxed ring a power cut of one node and the loss of another may stop an arc for good
  // (packaging/manual/guarantees.md).
  if (is_over_ || has_destroyed_ || (ring_.options().relaxed && run_.config.cuts_power())) return;
  if (!may_destroy(node)) {
    // Amid many faults the arcs are seldom all whole.
    if (run_.config.insists_on_wipe) ring_.world().after(100ms, [this, node] { wipe(node); });
    return;
  }
  const auto disks =
      run_.config.chores.has(Chore::replace_first_disk) ? RingWorld::Disks::first : RingWorld::Disks::all;
  destroy(node, [=, this] { ring_.wipe(node, ring_.serving_nodes().front(), disks); });
}

// ---- Mounts and disks ----

/// Most mishaps wait for a call or a coverage point, because a moment that is chosen by the clock is seldom one at
/// which something is half done.
void Faults::plan_mishap() {
  ring_.world().after(rng_.exponential(run_.config.mishap_every), [this] {
    const auto mishap = run_.config.mishaps.draw(rng_);
    if (is_over_ || !mishap) return;
    std::vector<const CoveragePoint*> reached;
    for (const auto& [point, hits] : hits_at_start_)
      if (point->hits > hits) reached.push_back(point);
    armed_ = {.mishap = *mishap};
    // The journal is empty most of the time, and only what is in it can be replayed.
    const bool strands_journal =
        *mishap == Mishap::mount_cut_off || *mishap == Mishap::mount_away || *mishap == Mishap::power_cut;
    if (strands_journal && run_.config.uses_journal) {
      const auto is_journal = [](const auto& one) { return one.first->name == "change enters the journal"; };
      armed_->point = std::ranges::find_if(hits_at_start_, is_journal)->first;
      armed_->hits = armed_->point->hits;
      // These are the changes that other mounts are likely to meet.
      constexpr std::array kCalls{Call::chmod, Call::xattr, Call::rewrite, Call::rewrite, Call::create};
      if (*mishap != Mishap::power_cut && rng_.chance(0.8)) armed_->call = pick(rng_, kCalls);
    } else if (run_.config.is_long(*mishap) && run_.config.calls.has(Call::lock) && rng_.chance(0.7)) {
      armed_->call = Call::lock;
    } else if (const auto trigger = rng_.below(5); trigger < 2 && !reached.empty()) {
      armed_->point = pick(rng_, reached);
      armed_->hits = armed_->point->hits;
    } else if (trigger < 4) {
      armed_->call = run_.config.calls.draw(rng_);
    } else {
      fire(nullptr, nullptr);
    }
    plan_mishap();
  });
}

void Faults::fire(Client* client, const SimHost* host) {
  const auto armed = *std::exchange(armed_, std::nullopt);
  ring_.world().after({}, [this, armed, client, host] {
    if (is_over_) return;
    // Programs write in bursts, and short refusals would miss most of them.
    const bool is_short = armed.mishap != Mishap::writes_refused && rng_.chance(0.5);
    const auto lasts = run_.config.is_long(armed.mishap) || (armed.mishap == Mishap::mount_cut_from_node && !is_short)
                           ? rng_.between(kLockTimeout + 1s, kAwayMax)
                           : rng_.between(200ms, is_short ? 1s : run_.config.chaos.lasts_max);
    // Somebody must stay to take what the other has held.
    if (run_.config.is_long(armed.mishap) && std::exchange(has_sent_away_, true)) return;
    ring_.world().note(fmt::format("mishap {} for {} ms, after: {}", std::to_underlying(armed.mishap), lasts / 1ms,
                                   armed.point != nullptr ? armed.point->name : "a call or a pause"));
    strike_and_repair(armed.mishap, lasts, client != nullptr ? client : clients_.on(host), host);
  });
}

void Faults::strike_and_repair(Mishap mishap, Duration lasts, Client* client, const SimHost* cause) {
  const auto repair = repairs_.size();
  ++mishaps_;
  strike(mishap, lasts, client, cause);
  if (repairs_.size() > repair)
    ring_.world().after(lasts, [this, repair] {
      if (!is_over_) repairs_[repair]();
    });
}

/// The mount goes on acknowledging changes for as long as its lease runs, and others take its delegation after 3 s.
bool Faults::interrupt_job(Client& client) {
  auto& world = ring_.world();
  if (is_over_ || world.now() < job_interrupted_until_ || !client.is_mounted() || client.is_closing) return false;
  const auto lasts = rng_.between(3500ms, 6s);
  job_interrupted_until_ = world.now() + lasts;
  strike_and_repair(Mishap::mount_cut_off, lasts, &client);
  return true;
}

void Faults::stop_nodes(Mishap mishap, Duration lasts, const SimHost* host) {
  const bool cuts_power = mishap == Mishap::power_cut || mishap == Mishap::node_powers_off;
  run_.model.begin_incident(cuts_power && ring_.options().relaxed ? Cause::power_cut : Cause::unreachable, kAnyMount,
                            mishap == Mishap::power_cut ? run_.config.chaos.lasts_max : lasts);
  auto nodes = ring_.members();
  std::erase_if(nodes, [this](SimHost* node) { return !node->alive() || ring_.lent(ring_.index_of(*node)); });
  if (mishap != Mishap::power_cut && !nodes.empty()) {
    const auto found = std::ranges::find(nodes, host);
    nodes = {found != nodes.end() ? *found : pick(rng_, nodes)};
  }
  // A node that sleeps through the power cut keeps entries that the others lose.
  if (mishap == Mishap::power_cut && nodes.size() > 2 && rng_.chance(0.5)) {
    auto* spared = pick(rng_, nodes);
    std::erase(nodes, spared);
    spared->pause();
    ring_.world().after(rng_.between(1s, run_.config.chaos.lasts_max), [spared] { spared->resume(); });
  }
  for (auto* node : nodes) {
    if (mishap == Mishap::node_paused)
      node->pause();
    else
      cuts_power ? node->power_off() : node->crash();
  }
  repairs_.emplace_back([this, nodes] {
    for (auto* node : nodes) node->paused() ? node->resume() : ring_.restart(ring_.index_of(*node));
  });
}

/// `client` and `cause` are the mount and the host that have triggered it, if any.
void Faults::strike(Mishap mishap, Duration lasts, Client* client, const SimHost* cause) {
  if (mishap == Mishap::node_crashes || mishap == Mishap::power_cut || mishap == Mishap::node_paused ||
      mishap == Mishap::node_powers_off)
    return stop_nodes(mishap, lasts, cause);
  if (mishap == Mishap::ring_full) return fill_disks(lasts);
  if (mishap == Mishap::writes_refused) return refuse(refused_writes_, lasts);
  if (mishap == Mishap::retries_refused) return refuse({.puts = 0.3, .commits = 0.2, .are_served = true}, lasts);
  if (mishap == Mishap::reads_refused) return refuse({.reads = 0.7}, lasts);
  if (mishap == Mishap::disk_fails) return fail_disk();
  if (mishap == Mishap::node_dies) return lose_node();
  if (client == nullptr) client = clients_.any();
  if (client == nullptr || !client->is_mounted() || client->is_closing || !client->host().alive()) return;
  if (mishap == Mishap::mount_dies) return clients_.power_off(*client, lasts / 4);
  if (mishap != Mishap::blocks_dropped) return cut_off(*client, mishap, lasts);
  // As a mount of version 0.2 may. Named blocks must stay, and the others must never be named.
  run_.model.begin_incident(Cause::blocks_dropped, client->id(), kUntilCalm);
  if (administrator_.has(feature::kFinalBlockDeath)) clients_.drop_blocks(*client, blocks_.latest());
}

void Faults::cut_off(Client& client, Mishap mishap, Duration lasts) {
  auto& host = client.host();
  auto cause = Cause::unreachable;
  if (mishap == Mishap::slow_uplink) {
    lasts += kUplinkQueueMax;
    ring_.world().network().limit_uplink(host, log_uniform(rng_, run_.config.file_bytes_max / 2, 1U << 20));
    repairs_.emplace_back([this, &host] { ring_.world().network().limit_uplink(host, 0); });
  } else if (mishap == Mishap::mount_cut_from_node) {
    const auto nodes = ring_.members();
    const auto* node = ring_.leader_of(ring_.map().arc_of(Id::from_top(run_.top)));
    if (node == nullptr || rng_.chance(0.3)) node = pick(rng_, nodes);
    if (run_.config.nodes > 1 && !run_.config.commands.has(Command::leave)) cause = Cause::one_link;
    ring_.world().network().cut_both(host, *node);
    repairs_.emplace_back([this, &host, node] { ring_.world().network().mend_both(host, *node); });
  } else if (mishap == Mishap::mount_paused || (mishap == Mishap::mount_away && rng_.chance(0.3))) {
    cause = Cause::stopped;
    host.pause();
    repairs_.emplace_back([&host] { host.resume(); });
  } else {
    for (auto* node : ring_.members()) ring_.world().network().cut_both(host, *node);
    repairs_.emplace_back([this, &host] {
      for (auto* node : ring_.members()) ring_.world().network().mend_both(host, *node);
    });
  }
  ring_.world().note(fmt::format("it strikes mount {}", client.id()));
  run_.model.begin_incident(cause, client.id(), lasts);
  run_.stranded = {client.last_entry, client.id()};
}

/// Most often the disks still take metadata. Other users of the disks keep a little space free, so that only small
/// blocks fit.
void Faults::fill_disks(Duration lasts) {
  run_.model.begin_incident(Cause::no_space, kAnyMount, lasts);
  constexpr std::array kPurposes{Room::blocks, Room::blocks, Room::blocks, Room::growth};
  const auto purpose = pick(rng_, kPurposes);
  const auto free_bytes = rng_.chance(0.3) ? 0 : log_uniform(rng_, 256, run_.config.file_bytes_max);
  auto hosts = ring_.members();
  if (rng_.chance(0.2)) std::erase_if(hosts, [this](SimHost*) { return rng_.chance(0.5); });
  for (Duration at{}; at < lasts; at += 200ms)
    ring_.world().after(at, [=, this] {
      for (auto* host : hosts)
        if (!is_over_) ring_.disk(ring_.index_of(*host)).fill(purpose, free_bytes);
    });
  repairs_.emplace_back([this, hosts] {
    for (auto* host : hosts) ring_.disk(ring_.index_of(*host)).unfill();
  });
}

/// Some requests of clients fail at once, as at nodes that are full or cut off for a moment. So work of many steps
/// fails half-way, and no timeout has to pass.
void Faults::refuse(Refusals refusals, Duration lasts) {
  run_.model.begin_incident(refusals.reads > 0 ? Cause::unreachable : Cause::no_space, kAnyMount, lasts);
  ring_.world().network().options().serves_refused = refusals.are_served;
  auto& hook = ring_.world().network().options().refuse;
  hook = [refusals, this](const SimHost& from, const Request& request) -> Result<void> {
    const auto& parts = request.header.transaction().transaction().parts();
    const auto hits = [this](double chance) { return !is_over_ && chance > 0 && rng_.chance(chance); };
    const bool is_commit = !parts.empty() && std::ranges::any_of(parts[0].steps(), &wire::Step::has_commit);
    const bool is_put = request.header.has_put_block() && request.payload.size() >= refusals.put_bytes_min;
    if (request.header.has_get_block() && std::ranges::count(ring_.members(), &from) == 0 && hits(refusals.reads))
      return Error{Errc::unavailable, "the holders are away for a moment"};
    if ((is_put || is_commit) && clients_.on(&from) != nullptr && hits(is_put ? refusals.puts : refusals.commits))
      return Error{Errc::disk_full, "the disks are full for a moment"};
    return {};
  };
  // The end of an earlier mishap must not cut a later one short.
  repairs_.emplace_back([this, &hook, mishap = refusing_ = mishaps_] {
    if (refusing_ == mishap) hook = nullptr;
  });
}

void Faults::lose_node() {
  const auto node = static_cast<RingWorld::Index>(rng_.below(ring_.node_count()));
  if (!administrator_.has_node_to_spare() || !may_destroy(node) || ring_.options().relaxed) return;
  destroy(node, [this, node] { administrator_.has_node_to_spare() ? ring_.abandon(node) : ring_.restart(node); });
}

void Faults::fail_disk() {
  const auto node = static_cast<RingWorld::Index>(rng_.below(ring_.node_count()));
  if (ring_.options().further_disks < 2 || !may_destroy(node) || run_.config.commands.has(Command::disk)) return;
  has_destroyed_ = true;
  run_.model.begin_incident(Cause::unreachable, kAnyMount, kUntilCalm);
  const auto path = further_disk(rng_.below(2));
  const auto state = rng_.chance(0.5) ? VolumeState::broken : VolumeState::unmounted;
  ring_.disk(node).set_state(path, state);
  if (state == VolumeState::unmounted)
    repairs_.emplace_back([this, node, path] { ring_.disk(node).set_state(path, VolumeState::mounted); });
}

}  // namespace chordfs::swarm
