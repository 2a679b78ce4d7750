// Stretch: how much longer a lookup takes than the round trip to the node that it finds (ToN 2003, table IV), with
// proximity choice among a finger and those that follow it.
//
// ChordFS has no proximity choice and no recursive lookups. Here who knows what is production's (RingState, Fingers and
// find() of a ring at rest), and so is the choice of the finger; the choice among its successors is the paper's rule,
// made here. What ChordFS does instead, its location cache, is measured with production's whole Lookup.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>

#include "daemon/ring/ring.h"
#include "tools/sim/experiments/experiment.h"
#include "tools/sim/experiments/static_ring.h"
#include "tools/sim/world/world.h"

namespace chordfs {

namespace {
constexpr std::size_t kStretchNodes = 1 << 16;
constexpr std::array kCandidates = {1, 2, 4, 8, 16};

struct Cell {
  double median, p10, p90;
};
/// Of table IV, for 1, 2, 4, 8, 16 candidates.
struct PaperStretch {
  std::string_view style, model;
  std::array<Cell, 5> cells;
};
constexpr std::array kPaperStretches = {
    PaperStretch{"iterative",
                 "3-d",
                 {{{7.8, 4.4, 19.8}, {7.2, 3.8, 18.0}, {6.1, 3.1, 15.3}, {4.7, 2.4, 11.8}, {3.4, 1.9, 8.4}}}},
    PaperStretch{
        "recursive", "3-d", {{{4.5, 2.5, 11.5}, {3.5, 2.0, 8.7}, {2.7, 1.6, 6.4}, {2.1, 1.4, 4.7}, {1.7, 1.2, 3.5}}}},
    PaperStretch{"iterative",
                 "transit-stub",
                 {{{7.2, 4.4, 36.0}, {7.1, 4.2, 33.6}, {6.4, 3.2, 30.6}, {4.9, 1.9, 19.0}, {2.2, 1.7, 7.4}}}},
    PaperStretch{"recursive",
                 "transit-stub",
                 {{{4.1, 2.7, 24.0}, {3.6, 2.3, 17.0}, {2.8, 1.8, 12.7}, {2.0, 1.4, 8.9}, {1.5, 1.3, 4.0}}}},
};
/// Of the median. Up to 4 candidates; beyond, the paper's simulator did better than its text says: independent programs
/// of the same rule are up to a fifth above it.
constexpr double kStretchTolerance = 0.06;
constexpr double kToleranceBeyond = 0.25;
/// The transit-stub topology is not printed: of ours only what does not hang on how many share a stub is compared.
constexpr double kToleranceTransitStub = 0.15;
constexpr int kTransitStubMax = 2;

/// Where nodes stand and how far apart, in milliseconds one way.
class Distances {
 public:
  virtual ~Distances() = default;
  virtual double between(std::size_t a, std::size_t b) const = 0;
};

class Cube final : public Distances {
 public:
  Cube(std::size_t nodes, Rng rng) : points_(nodes) {
    for (auto& point : points_)
      for (double& x : point) x = 100 * static_cast<double>(rng.below(1 << 24)) / (1 << 24);
  }
  double between(std::size_t a, std::size_t b) const override {
    double sum = 0;
    for (std::size_t i = 0; i < 3; ++i) sum += (points_[a][i] - points_[b][i]) * (points_[a][i] - points_[b][i]);
    return std::sqrt(sum);
  }

 private:
  std::vector<std::array<double, 3>> points_;
};

/// 5,000 routers: 10 transit routers, to each of these 10 stub domains of 50 routers. 50 ms between transit routers, 20
/// ms from a transit router to a stub, 1 ms within a stub and half of that to a host. The paper's is not printed; that
/// its longest stretch of a hundred is some 30 says that about one pair in a hundred shares a stub.
class TransitStub final : public Distances {
 public:
  TransitStub(std::size_t nodes, Rng rng) {
    for (std::size_t i = 0; i < nodes; ++i) routers_.push_back(rng.below(kTransits * kStubs * kRouters));
  }
  double between(std::size_t a, std::size_t b) const override {
    const auto x = routers_[a], y = routers_[b];
    if (x == y) return 2 * kHost;
    if (x / kRouters == y / kRouters) return 2 * kHost + kWithin;
    const double up = 2 * kHost + 2 * kWithin + 2 * kStub;
    return x / (kRouters * kStubs) == y / (kRouters * kStubs) ? up : up + kTransit;
  }

 private:
  static constexpr std::size_t kTransits = 10, kStubs = 10, kRouters = 50;
  static constexpr double kTransit = 50, kStub = 20, kWithin = 1, kHost = 0.5;
  std::vector<std::size_t> routers_;
};

/// The nodes asked, in order; the last knows the owner.
std::vector<StaticRing::Index> path(const StaticRing& ring, const Distances& distances, StaticRing::Index from,
                                    const Id& key, int candidates) {
  std::vector<StaticRing::Index> asked;
  for (auto at = from;;) {
    const auto answer = ring.answer(at, key, {});
    if (answer.done) return asked;
    // The finger, and of those that follow it those that precede the key.
    const Position& finger = answer.positions.front();
    auto best = ring.index_of(finger.at);
    const auto& after = ring.tables(best).front().state->successors();
    const Id& self = ring.tables(at).front().state->self().id;
    auto near = best;
    for (int i = 0; i + 1 < candidates && i < static_cast<int>(after.size()); ++i) {
      const auto& next = after[static_cast<std::size_t>(i)];
      if (!between(self, next.id, key)) break;
      const auto index = ring.index_of(next.at);
      if (distances.between(at, index) < distances.between(at, near)) near = index;
    }
    at = near;
    asked.push_back(at);
  }
}

struct StretchResult {
  Sample iterative, recursive;
};
StretchResult measure(const StaticRing& ring, const Distances& distances, int candidates, std::size_t lookups, Rng rng,
                      Progress& progress) {
  StretchResult measured;
  for (std::size_t i = 0; i < lookups; ++i, progress.step()) {
    const auto from = rng.below(ring.size());
    const Id key = Id::from_top(rng.next());
    const auto owner = ring.index_of(ring.positions()[ring.owner(key)].at);
    const auto asked = path(ring, distances, from, key, candidates);
    const double direct = 2 * distances.between(from, owner);
    if (asked.empty() || owner == from) continue;
    double iterative = 0, recursive = distances.between(asked.back(), from);
    for (std::size_t h = 0; h < asked.size(); ++h) {
      iterative += 2 * distances.between(from, asked[h]);
      recursive += distances.between(h == 0 ? from : asked[h - 1], asked[h]);
    }
    measured.iterative.add(iterative / direct);
    measured.recursive.add(recursive / direct);
  }
  return measured;
}

// ---- ChordFS: production's Lookup, with its cache. ----

constexpr std::size_t kAskers = 16;

awaitable<void> measure_cached(const StaticRing& ring, const Distances& distances, World& world, std::size_t warm,
                               std::size_t lookups, Progress& progress, Sample& into) {
  TaskGroup asks(world.runtime());
  std::vector<std::unique_ptr<StaticTransport>> transports;
  std::vector<Locations> caches(kAskers);
  for (std::size_t from = 0; from < kAskers; ++from) {
    StaticTransport at_once(world.runtime(), ring);
    StaticTransport slow(world.runtime(), ring, [&distances, from](StaticRing::Index to) {
      return Duration(static_cast<std::int64_t>(2e6 * distances.between(from, to)));
    });
    for (std::size_t i = 0; i < warm + lookups / kAskers; ++i, progress.step()) {
      const Id key = Id::from_top(world.rng().next());
      const auto owner = ring.index_of(ring.positions()[ring.owner(key)].at);
      auto route = co_await look_up({.ring = ring,
                                     .runtime = world.runtime(),
                                     .transport = i < warm ? at_once : slow,
                                     .asks = asks,
                                     .locations = &caches[from]},
                                    from, key);
      if (i < warm || route.asked.empty() || owner == from) continue;
      into.add(std::chrono::duration<double, std::milli>(route.took).count() / (2 * distances.between(from, owner)));
    }
  }
  asks.stop();
  co_await asks.join();
}
}  // namespace

void run_stretch(const ExperimentOptions& options, Report& report) {
  const std::size_t nodes = options.nodes.value_or(options.quick ? 1 << 12 : kStretchNodes);
  const std::size_t lookups = options.quick ? 1000 : 10'000;
  const std::size_t warm = options.quick ? 2000 : 20'000;
  const std::size_t cached = options.quick ? 400 : 8000;
  report.say(fmt::format(
      "Stretch: time until the asker knows the owner, over the round trip to the owner; {} lookups; median, 10th and "
      "90th percentile. The answer comes straight from the key's "
      "predecessor.",
      lookups));
  report.say(
      "paper: base-2 fingers, lists of `candidates`, of which the one closest to the node that chooses is asked: the "
      "finger itself counts as one. The choice among successors is made by the experiment: ChordFS has none.");
  report.say(
      "3-d: random points in a cube. transit-stub: 5,000 routers, 50, 20 and 1 ms (stretch.cc); the paper's topology "
      "is "
      "not printed.");
  report.say(
      fmt::format("chordfs: its iterative Lookup with the location cache (up to {} of the positions), after {} lookups "
                  "by each of {} "
                  "nodes; no proximity choice. It must be below the paper's iterative medians of 1 to 4 candidates.",
                  kLocationsMax, warm, kAskers));
  report.say(fmt::format(
      "Tolerance of the median: {:.0f} % up to 4 candidates, {:.0f} % beyond (there other programs of the "
      "paper's rule, "
      "too, are above it); transit-stub {:.0f} % up to {} candidates: with more, all hangs on how many share a stub.",
      100 * kStretchTolerance, 100 * kToleranceBeyond, 100 * kToleranceTransitStub, kTransitStubMax));
  Progress progress("stretch", 2.0 * static_cast<double>(kCandidates.size() * lookups) +
                                   2.0 * static_cast<double>(kAskers * warm + cached));
  const Cube cube(nodes, Rng::derived(options.seed, "cube"));
  const TransitStub transit(nodes, Rng::derived(options.seed, "transit-stub"));
  for (std::size_t i = 0; i < kCandidates.size(); ++i) {
    const int candidates = kCandidates[i];
    StaticRing ring({options.seed, nodes, 1, candidates});
    for (const bool in_cube : {true, false}) {
      const Distances& distances = in_cube ? static_cast<const Distances&>(cube) : transit;
      const auto measured =
          measure(ring, distances, candidates, lookups, Rng::derived(options.seed, "lookups"), progress);
      for (const auto& papers : kPaperStretches) {
        if ((papers.model == "3-d") != in_cube) continue;
        const auto& sample = papers.style == "iterative" ? measured.iterative : measured.recursive;
        const auto& cell = papers.cells[i];
        auto& row = report.row("paper", nodes);
        row["style"] = papers.style;
        row["model"] = papers.model;
        row["candidates"] = candidates;
        const double tolerance = !in_cube         ? kToleranceTransitStub
                                 : candidates > 4 ? kToleranceBeyond
                                                  : kStretchTolerance;
        if (in_cube || candidates <= kTransitStubMax)
          report.at_most(row, "median", sample.median(), cell.median, tolerance);
        else
          report.beside(row, "median", sample.median(), cell.median);
        report.beside(row, "p10", sample.percentile(10), cell.p10);
        report.beside(row, "p90", sample.percentile(90), cell.p90);
        row["p99"] = rounded(sample.percentile(99));
      }
    }
  }
  StaticRing ring({options.seed, nodes, 1, kSuccessorNodes});
  for (const bool in_cube : {true, false}) {
    World world(options.seed);
    const Distances& distances = in_cube ? static_cast<const Distances&>(cube) : transit;
    Sample stretch;
    world.run(measure_cached(ring, distances, world, warm, cached, progress, stretch), 10'000h);
    auto& row = report.row("chordfs", nodes);
    row["style"] = "iterative";
    row["model"] = in_cube ? "3-d" : "transit-stub";
    report.at_most(row, "median", stretch.median(), kPaperStretches[in_cube ? 0 : 2].cells[2].median, 0);
    row["p10"] = rounded(stretch.percentile(10));
    row["p90"] = rounded(stretch.percentile(90));
    row["p99"] = rounded(stretch.percentile(99));
  }
}

}  // namespace chordfs
