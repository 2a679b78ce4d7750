// Programs of one mount work in many arcs at once, and the ring has their changes in order whatever happens.
#include <algorithm>
#include <set>
#include <vector>

#include "proto/snapshots/catalog.h"
#include "tests/sim/returning/two_hosts.h"
#include "tests/sim/seeds.h"
#include "tools/sim/world/rng.h"

namespace chordfs {
namespace {

class Homes : public TwoHosts {
 public:
  static constexpr std::size_t kHomes = 16;
  /// A home's index, and a name in it.
  using Name = std::pair<std::size_t, std::string>;

  explicit Homes(std::uint64_t seed = 1)
      : TwoHosts({.seed = seed, .arc_bits = 6, .disk = {.latency = {.sync = 10ms}}}) {
    run(far, [this](FileSystem& files) -> awaitable<Result<void>> {
      std::set<ArcNumber> arcs;
      for (int number = 0; homes_.size() < kHomes; ++number) {
        auto name = "home" + std::to_string(number);
        CO_TRY(const auto made, co_await files.make(kRootIno, name, kNewDirectory, {}));
        if (arcs.insert(files.client().arc_of_ino(made.ino())).second) homes_.push_back(std::move(name));
      }
      co_return Result<void>();
    });
    network().options().refuse = [this](const SimHost& from, const Request& request) -> Result<void> {
      const auto& parts = request.header.transaction().transaction().parts();
      if (&from != &far.host() || parts.empty() || parts[0].group() == 0) return {};
      if (!parts[0].siblings().empty()) ++groups;
      if (!parts[0].siblings().empty() || !loses_siblings) return {};
      ++siblings_lost;
      return Error{Errc::busy, "lost"};
    };
  }
  ~Homes() {
    far.die();
    network().options().refuse = nullptr;
  }
  Homes(const Homes&) = delete;
  Homes& operator=(const Homes&) = delete;
  Homes(Homes&&) = delete;
  Homes& operator=(Homes&&) = delete;

  SimNetwork& network() { return ring.world().network(); }
  std::size_t calls() const { return calls_.size(); }

  void start(std::size_t programs = kHomes, const std::string& suffix = "") {
    is_stopping_ = false;
    for (std::size_t home = 0; home < programs; ++home)
      far.begin([this, home, suffix](FileSystem& files) { return create_files(files, home, suffix); });
  }
  void stop() {
    is_stopping_ = true;
    far.wait();
  }
  std::size_t calls_in_a_second(std::size_t programs, const std::string& suffix = "") {
    start(programs, suffix);
    wait(1s);
    const auto before = calls();
    wait(1s);
    const auto made = calls() - before;
    stop();
    return made;
  }

  std::set<Name> list(const std::string& snapshot = "") {
    std::set<Name> found;
    near.run([&](FileSystem& files) -> awaitable<void> {
      while (!co_await list_homes(files, snapshot, found)) co_await files.client().runtime().sleep(300ms);
    });
    return found;
  }
  /// Returns the number of calls up to the first whose file is missing. No call that began after that one may have one.
  std::size_t expect_prefix(const std::set<Name>& found) const {
    const auto gap = std::ranges::find_if(calls_, [&](const Call& call) { return !found.contains(call.name); });
    const auto whole = static_cast<std::size_t>(gap - calls_.begin());
    const auto is_beyond = [&](const Call& call) { return call.begun_after > whole && found.contains(call.name); };
    EXPECT_EQ(std::ranges::count_if(calls_, is_beyond), 0) << "call " << whole << " of " << calls() << " is missing";
    return whole;
  }
  Time time_of(std::size_t call) const { return calls_.at(call).returned; }

  bool loses_siblings = false;
  int groups = 0, siblings_lost = 0;

 private:
  struct Call {
    Name name;
    std::size_t begun_after = 0;  ///< So many calls had returned then.
    Time returned;
  };

  awaitable<void> create_files(FileSystem& files, std::size_t home, std::string suffix) {
    auto& runtime = files.client().runtime();
    const auto top = co_await files.lookup(kRootIno, homes_[home]);
    while (top && !is_stopping_) {
      const auto begun_after = calls();
      auto name = std::to_string(++names_) + suffix;
      const auto made = co_await files.make(top->ino(), name, {}, {});
      if (!far.host().alive()) co_return;
      EXPECT_TRUE(made) << made.error().text();
      calls_.push_back({{home, std::move(name)}, begun_after, ring.world().now()});
      co_await runtime.sleep(runtime.jitter(2ms, 0.9));
    }
  }

  awaitable<Result<void>> list_homes(FileSystem& files, std::string snapshot, std::set<Name>& found) const {
    for (std::size_t home = 0; home < kHomes; ++home) {
      Ino at = kRootIno;
      for (const auto& name : snapshot.empty() ? std::vector{homes_[home]}
                                               : std::vector<std::string>{".snapshots", snapshot, homes_[home]}) {
        CO_TRY(const auto next, co_await files.lookup(at, name));
        at = next.ino();
      }
      CO_TRY(auto page, co_await files.read_directory(at, 0, 1000, false));
      while (!page.empty()) {
        for (const auto& entry : page) found.emplace(home, entry.name);
        CO_TRY(page, co_await files.read_directory(at, page.back().cookie, 1000, false));
      }
    }
    co_return Result<void>();
  }

  std::vector<std::string> homes_;
  std::vector<Call> calls_;  ///< In the order in which they returned.
  std::uint64_t names_ = 0;
  bool is_stopping_ = false;
};

TEST(JournalGroups, ProgramsInManyArcsAreFasterThanOne) {
  Homes homes;
  const auto alone = homes.calls_in_a_second(1);
  EXPECT_EQ(homes.groups, 0);
  EXPECT_GT(homes.calls_in_a_second(Homes::kHomes), 3 * alone);
  EXPECT_EQ(homes.expect_prefix(homes.list()), homes.calls());
}

class JournalGroupsBySeed : public testing::TestWithParam<std::uint64_t> {
 protected:
  JournalGroupsBySeed() {
    homes.start();
    EXPECT_TRUE(world.run_until([this] { return homes.groups >= 3; }, 10s));
    homes.wait(rng.between(0ms, 100ms));
  }
  void lose_siblings() {
    homes.loses_siblings = true;
    EXPECT_TRUE(world.run_until([this] { return homes.siblings_lost > 0; }, 10s));
    homes.wait(rng.between(0ms, 60ms));
  }

  Rng rng = Rng::derived(GetParam(), "groups");
  Homes homes{GetParam()};
  World& world = homes.ring.world();
};

TEST_P(JournalGroupsBySeed, ADeadMachineLosesOnlyItsLastChanges) {
  const auto died = world.now();
  homes.far.die();
  if (const auto whole = homes.expect_prefix(homes.list()); whole < homes.calls())
    EXPECT_LT(died - homes.time_of(whole), 50ms);
}

TEST_P(JournalGroupsBySeed, TheRingCompletesTheGroupOfADeadMachine) {
  lose_siblings();
  homes.far.die();
  homes.expect_prefix(homes.list());
}

TEST_P(JournalGroupsBySeed, AGroupOutlivesTheNodeThatLoggedIt) {
  lose_siblings();
  homes.ring.host(rng.below(homes.ring.node_count())).power_off();
  homes.far.die();
  homes.expect_prefix(homes.list());
}

TEST_P(JournalGroupsBySeed, AMachineThatReturnsLosesNothingAndRepeatsNothing) {
  if (rng.chance(0.5)) lose_siblings();
  homes.far.host().pause();
  homes.expect_prefix(homes.list());
  homes.loses_siblings = false;
  homes.far.host().resume();
  homes.wait(1s);
  homes.stop();
  EXPECT_EQ(TwoHosts::sync(homes.far), Errc::ok);
  EXPECT_EQ(homes.expect_prefix(homes.list()), homes.calls());
}

TEST_P(JournalGroupsBySeed, ASnapshotSplitsNoGroup) {
  // Slow siblings make it likely that a cut falls between the batches of a group.
  homes.network().options().latency = [this](const SimHost& from, const SimHost& to) -> Duration {
    return &from == &homes.far.host() && &to == &homes.ring.host(0) ? 15ms : 0ms;
  };
  for (const auto* name : {"a", "b"})
    TwoHosts::run(homes.near, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await take_snapshot(ring_client_of(files), kRootIno, name));
      co_return Result<void>();
    });
  homes.stop();
  for (const auto* name : {"a", "b"}) EXPECT_GT(homes.expect_prefix(homes.list(name)), 0U);
}

INSTANTIATE_TEST_SUITE_P(Seeds, JournalGroupsBySeed, each_of({.quick = 4, .deep = 200}));

}  // namespace
}  // namespace chordfs
