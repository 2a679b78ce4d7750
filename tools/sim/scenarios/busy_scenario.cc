// The scenario "busy": no node dies and no link breaks, but all machines, those of the clients too, have far more to do
// than they can: every process waits for its turns, and every disk for its syncs. Everything may be slow; nothing
// fails.
#include <fmt/format.h>

#include "tools/sim/load/workload.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {

namespace {
constexpr Duration kBusySettleMax = 120s;
constexpr Duration kBusyFor = 60s;
constexpr std::size_t kBusyNodes = 5;
/// A process gets a turn of a few milliseconds, and then waits for the others'.
constexpr Duration kTurnMin = 2ms, kTurnMax = 20ms;
constexpr Duration kWaitMin = 100ms, kBusyWaitMax = 600ms;
/// Where there is one node only: nobody takes it for dead, and it may be far slower.
constexpr Duration kWaitMaxAlone = 2500ms;

class BusyScenario {
 public:
  explicit BusyScenario(const ScenarioOptions& options)
      : rng_(Rng::derived(options.seed, "busy")),
        wait_max_(rng_.between(kWaitMin, options.nodes == 1U ? kWaitMaxAlone : kBusyWaitMax)),
        ring_({.seed = options.seed, .arc_bits = 5, .positions = 4, .evict_after = 60s, .clock_rates = false}),
        load_(ring_, {.vanishes = false}),
        nodes_(options.nodes.value_or(kBusyNodes)) {}

  ScenarioReport run() {
    ring_.found();
    for (std::size_t i = 1; i < nodes_; ++i) ring_.add_node({rng_.below(i)});
    settle("does not even begin");
    load_.prepare();
    auto& world = ring_.world();
    world.note(fmt::format("busy: turns come up to {} ms late", wait_max_ / 1ms));
    busy_ = true;
    for (std::size_t i = 0; i < world.host_count(); ++i) take_turn(world.host(i));
    for (std::size_t i = 0; i < nodes_; ++i) {
      auto& latency = ring_.disk(i).options().latency;
      latency.sync = wait_max_ / 2;
      latency.put_file = wait_max_;
    }
    world.run_for(kBusyFor);
    busy_ = false;
    for (std::size_t i = 0; i < nodes_; ++i) ring_.disk(i).options().latency = {};
    settle("does not calm down");
    load_.finish();
    load_.verify();
    if (load_.failed() > 0) ring_.violation("errors though everybody lived: " + load_.counts());
    auto report = report_of(ring_);
    report.numbers["turns late by up to, milliseconds"] = static_cast<std::uint64_t>(wait_max_ / 1ms);
    report.numbers["operations ok"] = load_.ok();
    report.numbers["operations failed"] = load_.failed();
    report.numbers["longest call, milliseconds"] = static_cast<std::uint64_t>(load_.longest() / 1ms);
    return report;
  }

 private:
  void take_turn(SimHost& host) {
    host.resume();
    if (!busy_) return;
    ring_.world().after(rng_.between(kTurnMin, kTurnMax), [this, &host] { wait(host); });
  }
  void wait(SimHost& host) {
    if (busy_) host.pause();
    ring_.world().after(rng_.between({}, wait_max_), [this, &host] { take_turn(host); });
  }
  void settle(std::string_view what) {
    if (auto wrong = ring_.settle(kBusySettleMax); !wrong.empty()) ring_.violation(fmt::format("{}: {}", what, wrong));
  }

  Rng rng_;
  const Duration wait_max_;
  RingWorld ring_;
  Workload load_;
  const std::size_t nodes_;
  bool busy_ = false;
};
}  // namespace

ScenarioReport run_busy(const ScenarioOptions& options) {
  return BusyScenario(options).run();
}

}  // namespace chordfs
