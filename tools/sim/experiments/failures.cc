// Many nodes fail at once (ToN 2003, table II), and what that makes of keys (SIGCOMM 2001, figure 11).

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "tools/sim/experiments/experiment.h"
#include "tools/sim/experiments/ring_bed.h"
#include "tools/sim/experiments/static_ring.h"

namespace chordfs {

namespace {
constexpr std::size_t kNodes = 1000;
constexpr int kListLength = 20;  // 2 log2 N.

struct PaperFailure {
  double failed, mean, first, last, timeouts, timeouts_last;
};
/// Of table II.
constexpr std::array kPaperFailures = {
    PaperFailure{0.0, 3.84, 2, 5, 0.0, 0},  PaperFailure{0.1, 4.03, 2, 6, 0.60, 2},
    PaperFailure{0.2, 4.22, 2, 6, 1.17, 3}, PaperFailure{0.3, 4.44, 2, 6, 2.02, 5},
    PaperFailure{0.4, 4.69, 2, 7, 3.23, 8}, PaperFailure{0.5, 5.09, 3, 8, 5.10, 11},
};
// Of the means. Ours are those of exact tables; the paper's simulator had 50 cached locations a node besides, which it
// leaves unsaid, and which shortens the tail: at half of the nodes dead its timeouts are 6 % below exact Chord's.
constexpr double kPathTolerance = 0.02;
constexpr double kTimeoutsTolerance = 0.08;

/// How many of 10,000 nodes fail, and the share of keys that the paper then misses (figure 11).
struct KeysLost {
  double failed, papers;
};
constexpr std::array kKeysLost = {KeysLost{.01, .0093}, KeysLost{.025, .0211}, KeysLost{.05, .0467},
                                  KeysLost{.10, .0944}, KeysLost{.15, .1466},  KeysLost{.20, .2006}};
constexpr double kLostTolerance = 0.05;

struct FailureResult {
  Sample path, timeouts, timeouts_all, milliseconds;
  std::size_t failures = 0;
  std::string why;  ///< Of the first.
  void fail(std::string text) {
    if (failures++ == 0) why = std::move(text);
  }
};

void judge(Row& row, const PaperFailure& papers, const FailureResult& measured, double path_tolerance,
           double timeouts_tolerance, Report& report) {
  row["failed"] = papers.failed;
  row["lookups"] = measured.path.size();
  row["failures"] = measured.failures;
  row["p1"] = measured.path.percentile(1);
  row["p99"] = measured.path.percentile(99);
  report.at_most(row, "mean", measured.path.mean(), papers.mean, path_tolerance);
  if (papers.failed == 0)
    report.beside(row, "timeouts", measured.timeouts.mean(), 0);
  else
    report.at_most(row, "timeouts", measured.timeouts.mean(), papers.timeouts, timeouts_tolerance);
  row["timeouts_p99"] = measured.timeouts.percentile(99);
  row["paper_timeouts_p99"] = papers.timeouts_last;
  row["timeouts_all"] = rounded(measured.timeouts_all.mean());
  report.must(measured.failures == 0,
              fmt::format("{} of {} lookups failed with {} of the nodes dead; first: {}", measured.failures,
                          measured.path.size(), papers.failed, measured.why));
}

// ---- Exact tables, nobody learns anything: the paper's. ----

class DeadAmong {
 public:
  explicit DeadAmong(const StaticRing& ring) : ring_(ring) {}
  bool alive(const Position& p) const { return ring_.alive(ring_.index_of(p.at)); }
  const Position& owner(const Id& key) const { return living(ring_.owner(key), 1); }
  /// Asked in vain, but not one between the last living node before the key and the key.
  bool counts(const Hop& hop, const Id& key) const {
    if (ring_.alive(ring_.index_of(hop.node))) return false;
    const auto& before = living(ring_.owner(key) + ring_.positions().size() - 1, ring_.positions().size() - 1);
    return !owned(before.id, hop.position, key);
  }
  bool dead(const Hop& hop) const { return !ring_.alive(ring_.index_of(hop.node)); }

 private:
  const Position& living(std::size_t rank, std::size_t step) const {
    const auto& all = ring_.positions();
    while (!alive(all[rank % all.size()])) rank += step;
    return all[rank % all.size()];
  }
  const StaticRing& ring_;
};

awaitable<void> measure(const StaticRing& ring, World& world, std::size_t lookups, Progress& progress,
                        FailureResult& into) {
  StaticTransport transport(world.runtime(), ring);
  TaskGroup asks(world.runtime());
  const DeadAmong dead(ring);
  for (std::size_t i = 0; i < lookups; ++i, progress.step()) {
    auto from = world.rng().below(ring.size());
    while (!ring.alive(from)) from = world.rng().below(ring.size());
    const Id key = Id::hash(fmt::format("key {}", world.rng().next()));
    auto route =
        co_await look_up({.ring = ring, .runtime = world.runtime(), .transport = transport, .asks = asks}, from, key);
    auto first = std::ranges::find_if(route.found, [&](const Position& p) { return dead.alive(p); });
    if (first == route.found.end() || first->id != dead.owner(key).id)
      into.fail(route.found.empty() ? fmt::format("nobody left after {} hops", route.asked.size()) : "another owner");
    into.path.add(static_cast<double>(route.answered()));
    into.timeouts.add(
        static_cast<double>(std::ranges::count_if(route.asked, [&](const Hop& hop) { return dead.counts(hop, key); })));
    into.timeouts_all.add(
        static_cast<double>(std::ranges::count_if(route.asked, [&](const Hop& hop) { return dead.dead(hop); })));
  }
  asks.stop();
  co_await asks.join();
}

// ---- Real rings: who is told of a death looks for itself, and names others. ----

constexpr Duration kMeasuredFor = 10s;

/// A living node counts as before, a dead one as a timeout wherever it stands.
void measure(RingBed& bed, double failed, std::size_t lookups, FailureResult& into) {
  auto& world = bed.world();
  const auto dead = [&bed](const Endpoint& at) { return !bed.alive(bed.index_of(at)); };
  std::vector<RingBed::Index> living;
  for (RingBed::Index i = 0; i < bed.size(); ++i) {
    if (world.rng().chance(failed))
      bed.crash(i, SimHost::Death::machine);
    else
      living.push_back(i);
  }
  const auto done = [&](const RingBed::Route& route) {
    if (!route.found) {
      into.fail(route.found.error().text());
      into.path.add(0);
      return;
    }
    auto first = std::ranges::find_if(route.found->positions, [&](const Position& p) { return !dead(p.at); });
    if (first == route.found->positions.end() || first->id != bed.owner(route.key)) into.fail("another owner");
    const auto timeouts = std::ranges::count_if(route.found->hops, [&](const Hop& hop) { return dead(hop.node); });
    into.path.add(static_cast<double>(std::ranges::count_if(
        route.found->hops, [](const Hop& hop) { return hop.outcome == "next" || hop.outcome == "owner"; })));
    into.timeouts.add(static_cast<double>(timeouts));
    into.timeouts_all.add(static_cast<double>(timeouts));
    into.milliseconds.add(std::chrono::duration<double, std::milli>(route.ended - route.began).count());
  };
  for (std::size_t i = 0; i < lookups; ++i) {
    const auto from = living[world.rng().below(living.size())];
    bed.look_up(from, Id::hash(fmt::format("key {}", world.rng().next())), done);
    world.run_for(kMeasuredFor / static_cast<std::int64_t>(lookups));
  }
  world.run_until([&] { return bed.lookups_open() == 0; }, 60s);
}

// ---- Keys whose holders are all gone. ----

void keys_lost(const ExperimentOptions& options, Report& report) {
  const std::size_t nodes = options.quick ? 2000 : 10'000;
  const std::size_t keys = 100 * nodes;
  const std::size_t drawings = options.quick ? 20 : 40;
  constexpr int kHolders = 3;
  // A list of r - 1 others and oneself: the first r distinct nodes from the key on.
  StaticRing ring({options.seed, nodes, 1, kHolders - 1});
  auto rng = Rng::derived(options.seed, "keys lost");
  for (const auto& [failed, papers] : kKeysLost) {
    std::size_t owners = 0, all = 0;
    for (std::size_t d = 0; d < drawings; ++d) {
      ring.revive_all();
      for (std::size_t left = static_cast<std::size_t>(failed * static_cast<double>(nodes)); left > 0;) {
        const auto victim = rng.below(nodes);
        if (!ring.alive(victim)) continue;
        ring.kill(victim);
        --left;
      }
      for (std::size_t k = 0; k < keys / drawings; ++k) {
        const auto& owner = ring.positions()[ring.owner(Id::from_top(rng.next()))];
        const auto index = ring.index_of(owner.at);
        if (ring.alive(index)) continue;
        ++owners;
        all += std::ranges::none_of(ring.tables(index).front().state->successors(),
                                    [&](const Position& p) { return ring.alive(ring.index_of(p.at)); });
      }
    }
    auto& row = report.row("keys lost", nodes);
    row["failed"] = failed;
    report.beside(row, "one holder", static_cast<double>(owners) / static_cast<double>(keys), papers);
    const double three = static_cast<double>(all) / static_cast<double>(keys);
    row["three holders"] = rounded(three, 6);
    row["failed^3"] = rounded(failed * failed * failed, 6);
    report.must(std::abs(static_cast<double>(owners) / static_cast<double>(keys) - failed) <=
                    failed * (options.quick ? 2 : 1) * kLostTolerance + 0.001,
                fmt::format("{} of keys lose their only holder where {} of the nodes fail", owners, failed));
    report.must(three <= 1.5 * failed * failed * failed + 0.0005,
                fmt::format("{} of keys lose all three holders where {} of the nodes fail", three, failed));
  }
}
}  // namespace

void run_failures(const ExperimentOptions& options, Report& report) {
  const std::size_t nodes = options.nodes.value_or(kNodes);
  const std::size_t rings = options.quick ? 1 : 17;  // In all of them a million lookups.
  const std::size_t lookups = options.quick ? 1000 : 10'000;
  report.say(
      fmt::format("Each node dies (silently) with the probability `failed`, all at once. mean: living nodes visited up "
                  "to the key's "
                  "predecessor. timeouts: dead nodes asked. Lists reach {} nodes in both configurations.",
                  kListLength));
  report.say(fmt::format(
      "paper: exact tables with the dead in them, nobody learns anything, one asked after the other; {} rings, {} "
      "lookups in each. The table matches if dead nodes between the last living predecessor and the key are not "
      "counted "
      "(timeouts_all counts them).",
      rings, lookups));
  report.say(
      fmt::format("chordfs: real rings with ChordFS's periods, cache and death news; {} lookups in the {} s after the "
                  "deaths; every "
                  "dead node asked is counted.",
                  lookups, kMeasuredFor / 1s));
  report.say(fmt::format(
      "A lookup has failed if the first living node that it names is not the key's living successor: none may. "
      "Tolerance: paper: path + {:.0f} %, timeouts + {:.0f} %; chordfs: neither above the paper's.",
      100 * kPathTolerance, 100 * kTimeoutsTolerance));
  const double bed_work = 5.0 * static_cast<double>(lookups);  // In lookups in rings at rest.
  Progress progress("failures",
                    static_cast<double>(kPaperFailures.size()) * (static_cast<double>(rings * lookups) + bed_work));
  double before = 0;
  for (const auto& papers : kPaperFailures) {
    FailureResult measured;
    for (std::size_t i = 0; i < rings; ++i) {
      World world({.seed = options.seed + i, .trace_lines = 1});
      StaticRing ring({options.seed + i, nodes, 1, kListLength});
      for (std::size_t n = 0; n < nodes; ++n)
        if (world.rng().chance(papers.failed)) ring.kill(n);
      world.run(measure(ring, world, lookups, progress, measured));
    }
    before += static_cast<double>(rings * lookups);
    judge(report.row("paper", nodes), papers, measured, kPathTolerance * (options.quick ? 3 : 1),
          kTimeoutsTolerance * (options.quick ? 3 : 1), report);
  }
  for (const auto& papers : kPaperFailures) {
    // The quick run: one ring, and not the largest.
    if (options.quick && papers.failed != 0.3) continue;
    RingBed bed({.seed = options.seed, .positions = 1, .successor_nodes = kListLength});
    bed.grow(options.quick ? std::min<std::size_t>(nodes, 200) : nodes);
    bed.settle(60s);
    FailureResult measured;
    measure(bed, papers.failed, lookups, measured);
    auto& row = report.row("chordfs", bed.size());
    judge(row, papers, measured, 0, 0, report);
    row["median_ms"] = rounded(measured.milliseconds.median());
    row["p99_ms"] = rounded(measured.milliseconds.percentile(99));
    before += bed_work;
    progress.at(before);
  }
  keys_lost(options, report);
}

}  // namespace chordfs
