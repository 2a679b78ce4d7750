#include "tools/sim/scenarios/scenarios.h"

#include <array>

#include "tools/sim/failover/failover.h"
#include "tools/sim/swarm/swarm.h"

namespace chordfs {

namespace {
auto report_into(ScenarioReport& report) {
  return [&report](RingWorld& ring, const swarm::Counts& counts) {
    report = report_of(ring);
    report.numbers.insert(counts.begin(), counts.end());
  };
}

ScenarioReport run_swarm(const swarm::Preset& preset, const ScenarioOptions& options) {
  ScenarioReport report;
  swarm::play(preset, options.seed, options.nodes, report_into(report));
  return report;
}

ScenarioReport run_failover(const ScenarioOptions& options) {
  ScenarioReport report;
  failover::play(options.seed, report_into(report));
  return report;
}

const std::array kScenarios = {
    Scenario{"ring", "1 to 100 nodes join, leave, crash and restart; the ring's invariant after every step", run_ring},
    Scenario{"chord",
             "rings of 1 to 1,000 nodes without files, within the theorem or in a storm; every rule of the checklist",
             run_chord},
    Scenario{"beginnings", "a mount dies with what it had not sent: the ring has a beginning of what it did",
             run_beginnings},
    Scenario{"existing", "a mount changes a tree that was there before, another one looks, and the first one fails",
             run_existing},
    Scenario{"neighbours", "two machines in one directory: a lock file is made once, and no kernel shows what is old",
             run_neighbours},
    Scenario{"trash", "names are removed and restored while nodes fail: the tree comes back whole", run_trash},
    Scenario{"quotas", "three mounts fill directories with quotas while nodes fail: no limit is passed", run_quotas},
    Scenario{"snapshots", "snapshots are taken while nodes fail: each is one moment, and stays so", run_snapshots},
    Scenario{"status", "what `chordfs status` says may be lost is destroyed: every acknowledged byte is still read",
             run_status},
    Scenario{"placement",
             "blocks move while weights change, nodes and disks fail, and tables are old: no replica is lost",
             run_placement},
    Scenario{"coding", "the same while blocks are converted between replicas and erasure codes", run_coding},
    Scenario{"failover", "a mirror between two rings, under every command, recoveries, wrong clocks and slow links",
             run_failover},
};
}  // namespace

std::span<const Scenario> scenarios() {
  static const auto kAll = [] {
    std::vector<Scenario> all;
    for (const auto& preset : swarm::presets())
      all.push_back({preset.name, preset.what, [&preset](const auto& options) { return run_swarm(preset, options); }});
    all.insert(all.end(), kScenarios.begin(), kScenarios.end());
    return all;
  }();
  return kAll;
}

const Scenario* find_scenario(std::string_view name) {
  for (const auto& scenario : scenarios())
    if (scenario.name == name) return &scenario;
  return nullptr;
}

std::uint64_t entries_max(std::uint64_t seed) {
  auto rng = Rng::derived(seed, "entries max");
  return rng.below(2) == 0 ? kEntriesMax : 2 + rng.below(7);
}

void found_calmly(RingWorld& ring, std::size_t nodes) {
  ring.found();
  for (std::size_t i = 1; i < nodes; ++i) ring.add_node({0});
  if (auto wrong = ring.settle(120s); !wrong.empty()) ring.violation("does not even begin: " + wrong);
}

ScenarioReport report_of(RingWorld& ring) {
  ScenarioReport report;
  report.violations = ring.violations();
  report.numbers["nodes"] = ring.node_count();
  report.numbers["steps"] = ring.world().steps();
  report.numbers["virtual seconds"] = static_cast<std::uint64_t>(ring.world().elapsed() / 1s);
  report.numbers["ring checks"] = ring.ring_checks();
  report.numbers["entries committed"] = ring.arcs().entries_committed();
  report.numbers["records compared"] = ring.arcs().records_compared();
  report.numbers["transactions decided"] = ring.transactions().decided();
  report.numbers["directories moved"] = ring.transactions().directory_moves();
  report.numbers["directories split"] = ring.transactions().directory_splits();
  report.numbers["late prepares"] = ring.transactions().late_prepares();
  report.numbers["blocks acknowledged"] = ring.blocks().acknowledged();
  report.trace_hash = ring.world().trace_hash();
  if (!report.ok()) report.trace = ring.trace_of_violation();
  return report;
}

}  // namespace chordfs
