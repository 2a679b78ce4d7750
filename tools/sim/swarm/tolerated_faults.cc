#include "tools/sim/swarm/tolerated_faults.h"

#include <fmt/format.h>

namespace chordfs::swarm {

namespace {
constexpr Duration kOutageMax = 8s;
/// A process gets a turn of a few milliseconds, and then waits for those of the others.
constexpr Duration kTurnMin = 2ms, kTurnMax = 20ms, kTurnWaitMin = 100ms, kTurnWaitMax = 600ms;
}  // namespace

ToleratedFaults::ToleratedFaults(Run& run, Clients& clients)
    : run_(run),
      clients_(clients),
      ring_(run.ring),
      rng_(Rng::derived(run.config.ring.seed, "swarm tolerated faults")) {}

void ToleratedFaults::start() {
  if (run_.config.faults == FaultMode::one_down) return plan_outage();
  if (run_.config.faults == FaultMode::cut_off) return cut_mount_off();
  if (run_.config.faults == FaultMode::slow_uplink) return slow_uplink_down();
  if (run_.config.faults == FaultMode::partial) return make_sick();
  auto& world = ring_.world();
  wait_max_ = rng_.between(kTurnWaitMin, kTurnWaitMax);
  world.note(fmt::format("turns come up to {} ms late", wait_max_ / 1ms));
  ++struck_;
  for (std::size_t i = 0; i < world.host_count(); ++i) give_turn(world.host(i));
  for (RingWorld::Index i = 0; i < ring_.node_count(); ++i) {
    ring_.disk(i).options().latency.sync = wait_max_ / 2;
    ring_.disk(i).options().latency.put_file = wait_max_;
  }
  repair_ = [this] {
    for (RingWorld::Index i = 0; i < ring_.node_count(); ++i) ring_.disk(i).options().latency = {};
  };
}

void ToleratedFaults::end() {
  is_over_ = true;
  if (repair_) std::exchange(repair_, nullptr)();
}

void ToleratedFaults::give_turn(SimHost& host) {
  host.resume();
  ring_.world().after(rng_.between(kTurnMin, kTurnMax), [this, &host] {
    if (is_over_) return;
    host.pause();
    ring_.world().after(rng_.between({}, wait_max_), [this, &host] { give_turn(host); });
  });
}

/// A call that the last outage holds up has ended before the next one begins.
void ToleratedFaults::plan_outage() {
  ring_.world().after((struck_ > 0 ? kFailoverMax : 0s) + rng_.between({}, 1s), [this] {
    if (is_over_) return;
    if (!ring_.unsettled().empty()) return plan_outage();
    const auto nodes = ring_.serving_nodes();
    take_down(pick(rng_, nodes));
    ring_.world().after(rng_.between(200ms, kOutageMax), [this] {
      if (repair_) std::exchange(repair_, nullptr)();
      plan_outage();
    });
  });
}

/// It comes back by the end of the faults at the latest. Until it is cut off again, its waiting calls have time to end.
void ToleratedFaults::cut_mount_off() {
  if (is_over_) return;
  auto& host = *clients_.hosts().front();
  auto& network = ring_.world().network();
  const auto lasts = rng_.between(500ms, run_.config.chaos.duration);
  ring_.world().note(fmt::format("the mount is away for {} ms", lasts / 1ms));
  ++struck_;
  if (rng_.chance(0.3)) {
    host.pause();
    repair_ = [&host] { host.resume(); };
  } else {
    network.partition({{&host}});
    repair_ = [&network] { network.heal_partition(); };
  }
  ring_.world().after(lasts, [this] {
    if (repair_) std::exchange(repair_, nullptr)();
    ring_.world().after(kFailoverMax + rng_.between({}, 2s), [this] { cut_mount_off(); });
  });
}

/// Blocks have connections of their own, so they hold up no other request.
void ToleratedFaults::slow_uplink_down() {
  const auto* host = clients_.hosts().front();
  auto& network = ring_.world().network();
  ++struck_;
  network.limit_uplink(*host, log_uniform(rng_, 16'000, 32'000), SimNetwork::Limited::blocks);
  repair_ = [&network, host] { network.limit_uplink(*host, 0); };
}

void ToleratedFaults::make_sick() {
  auto nodes = ring_.serving_nodes();
  const auto node = pick(rng_, nodes);
  std::erase(nodes, node);
  auto& host = ring_.host(node);
  auto& network = ring_.world().network();
  auto& latency = ring_.disk(node).options().latency;
  const auto note = [&](std::string_view what) { ring_.world().note(fmt::format("node {} is sick: {}", node, what)); };
  // 0: outwards, 1: inwards, else both.
  const auto directions = rng_.below(4), kind = rng_.below(6);
  if (kind <= 1) {
    const auto mounts = clients_.hosts();
    const auto& other = kind == 0 ? ring_.host(pick(rng_, nodes)) : *pick(rng_, mounts);
    note("it is cut off from " + other.endpoint().text());
    if (directions != 1) network.cut(host, other);
    if (directions != 0) network.cut(other, host);
  } else if (kind == 2) {
    note("its port drops large packets");
    network.drop_large(host, true);
  } else if (kind == 3) {
    const auto rate = log_uniform(rng_, 125'000, 4'000'000);
    note(fmt::format("its link carries {} bytes a second", rate));
    if (directions != 1) network.limit_uplink(host, rate);
    if (directions != 0) network.limit_downlink(host, rate);
  } else if (kind == 4) {
    note("its disk is slow");
    latency.put_file = 2 * (latency.sync = rng_.between(25ms, 400ms));
  } else {
    note("it lacks a CPU");
    wait_max_ = rng_.between(kTurnWaitMin, kTurnWaitMax);
    give_turn(host);
  }
  ++struck_;
  repair_ = [&network, &host, &latency] {
    network.heal();
    network.drop_large(host, false);
    network.limit_uplink(host, 0);
    network.limit_downlink(host, 0);
    latency = {};
  };
}

void ToleratedFaults::take_down(RingWorld::Index node) {
  auto& host = ring_.host(node);
  auto& network = ring_.world().network();
  const auto kind = rng_.below(4);
  ring_.world().note(fmt::format("node {} is down in way {}", node, kind));
  ++struck_;
  if (kind == 0) {
    host.pause();
    repair_ = [&host] { host.resume(); };
  } else if (kind == 1) {
    network.partition({{&host}});
    repair_ = [&network] { network.heal_partition(); };
  } else {
    kind == 2 ? host.crash() : host.power_off();
    repair_ = [this, node] { ring_.restart(node); };
  }
}

}  // namespace chordfs::swarm
