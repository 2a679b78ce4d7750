// The scenario "placement" (P1 to P10 of tests/sim/INVARIANTS.md) stores, reads and deletes blocks on nodes of changing
// weights. Each seed goes through some of these episodes: chaos, a missed deletion, a failed disk, a slow join or
// leave, slow reads, a node with an old table, and buckets that move away and back. One seed in four begins before the
// upgrade.
#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "proto/base/at_once.h"
#include "proto/wire/block_id.h"
#include "tools/sim/scenarios/placement_judge.h"
#include "tools/sim/scenarios/stage.h"
#include "tools/sim/world/chaos.h"

namespace chordfs {
namespace {

class PlacementScenario {
 public:
  explicit PlacementScenario(const ScenarioOptions& options)
      : rng_(Rng::derived(options.seed, "placement")), ring_(world_of(options.seed)) {
    found_calmly(ring_, options.nodes.value_or(4 + rng_.below(2)));
  }

  ScenarioReport run() {
    for (auto& visitor : visitors_) visitor = std::make_unique<Visitor>(ring_);
    visitors_[0]->run([this](FileSystem& files) -> awaitable<void> {
      for (std::size_t i = 0; i < kLiveBlocksMax; ++i) co_await store(files.client());
    });
    watch();
    if (!supports(ring_.options().level, feature::kPlacement)) upgrade();
    for (int i = 0; i < kEpisodesPerSeed && ring_.violations().empty(); ++i) {
      play(i == 0 ? first_episode(ring_.options().seed) : first_episode(rng_.next()));
      settle();
    }
    check_rest();
    ring_.world().cancel(next_look_);
    auto report = report_of(ring_);
    report.numbers["blocks read"] = reads_;
    return report;
  }

 private:
  static constexpr std::size_t kLiveBlocksMax = 24, kBlockBytes = 17'000;
  static constexpr int kEpisodesPerSeed = 2;
  static constexpr std::uint64_t kCapacityUnit = std::uint64_t{1} << 36;
  static constexpr Duration kJudgeEvery = 100ms, kCalmWithin = 90s;

  enum class Episode : std::uint8_t {
    chaos,
    missed_deletion,
    failed_disk,
    slow_move,
    slow_leave,
    slow_reads,
    old_table,
    away_and_back
  };

  /// The seeds take turns, and those beyond the last Episode begin with chaos as well.
  static Episode first_episode(std::uint64_t seed) {
    const auto number = seed % 10;
    return number > std::to_underlying(Episode::away_and_back) ? Episode::chaos : static_cast<Episode>(number);
  }

  void play(Episode episode) {
    constexpr std::array kEpisodes{&PlacementScenario::chaos,       &PlacementScenario::missed_deletion,
                                   &PlacementScenario::failed_disk, &PlacementScenario::slow_move,
                                   &PlacementScenario::slow_leave,  &PlacementScenario::slow_reads,
                                   &PlacementScenario::old_table,   &PlacementScenario::away_and_back};
    (this->*kEpisodes.at(std::to_underlying(episode)))();
  }

  /// The ring suits the first episode. A search for a block is most likely to miss it if there is one replica.
  RingWorldOptions world_of(std::uint64_t seed) {
    const auto first = first_episode(seed);
    const bool needs_disks = first == Episode::failed_disk, is_old = !needs_disks && rng_.chance(0.25);
    auto chance_of_one_replica = first == Episode::chaos ? 0.4 : 0;
    if (first == Episode::slow_reads || first == Episode::old_table) chance_of_one_replica = 0.7;
    return {.seed = seed,
            .arc_bits = 1,
            .replicas = rng_.chance(chance_of_one_replica) ? 1 : 3,
            .level = is_old ? feature::kAccounting.first_level : kLevelCurrent,
            .sweep_every = 24h,
            .disk = {.capacity_bytes = kCapacityUnit},
            .further_disks = needs_disks || (!is_old && rng_.chance(0.5)) ? 2U : 0U};
  }

  RingWorld::Index any_node() {
    const auto nodes = ring_.serving_nodes();
    return nodes[rng_.below(nodes.size())];
  }
  bool has_redundancy() const { return ring_.options().replicas > 1; }
  static std::string contents_of(const std::string& block) { return std::string(kBlockBytes, 'b') + block; }

  // ---- The programs ----

  awaitable<void> store(Client& client) {
    auto block = block_id(kRootIno, client.last_session(), ++last_block_);
    if (co_await client.put_block(block, Bytes::take(contents_of(block)))) judge_.acknowledged(block);
  }

  awaitable<Result<void>> remove(Client& client, std::string block) {
    judge_.forget(block);
    const auto arc = client.arc_of_block(block);
    co_return co_await client.drop_blocks(arc, std::vector(1, block));
  }

  awaitable<void> read(Client& client, std::string block, bool may_fail) {
    const auto bytes = co_await client.get_block(block, 0, kBlockBytesMax);
    reads_ += bytes ? 1 : 0;
    const bool is_right = bytes ? bytes->view() == contents_of(block)
                                : may_fail && bytes.code() != Errc::no_block && bytes.code() != Errc::corrupt;
    if (!is_right && judge_.is_live(block))
      ring_.violation(fmt::format("P3: block {}: {}", hex(block), bytes ? "other bytes" : bytes.error().text()));
  }

  awaitable<void> work(Client& client, bool may_fail) {
    while (is_working_) {
      const auto live = judge_.live();
      const auto& block = live[rng_.below(live.size())];
      if (rng_.chance(0.8))
        co_await read(client, block, may_fail);
      else if (live.size() < kLiveBlocksMax)
        co_await store(client);
      else
        std::ignore = co_await remove(client, block);
      co_await client.runtime().sleep(client.runtime().jitter(100ms));
    }
  }

  void under_load(bool may_fail, const std::function<void()>& happening) {
    is_working_ = true;
    for (auto& visitor : visitors_)
      visitor->begin([this, may_fail](FileSystem& files) { return work(files.client(), may_fail); });
    happening();
    is_working_ = false;
    for (auto& visitor : visitors_) visitor->wait();
  }

  // ---- The checks ----

  void watch() {
    judge_.look();
    next_look_ = ring_.world().after(kJudgeEvery, [this] { watch(); });
  }

  void wait_until(const std::function<std::string()>& wrong) {
    for (const auto until = ring_.world().now() + kCalmWithin; ring_.violations().empty();
         ring_.world().run_for(500ms)) {
      auto text = wrong();
      if (text.empty()) return;
      if (ring_.world().now() >= until) ring_.violation(std::move(text));
    }
  }

  void settle() {
    wait_until([this] {
      const auto wrong = ring_.unsettled();
      return wrong.empty() ? judge_.unsettled() : "P8: does not settle: " + wrong;
    });
  }

  void check_claims() {
    visitors_[0]->run([this](FileSystem& files) -> awaitable<void> {
      if (const auto health = co_await look_at_health(ring_client_of(files))) judge_.check_claims(*health);
    });
  }

  void check_rest() {
    const auto versions = [this] { return std::pair(ring_.table(0)->version, ring_.table(1)->version); };
    if (!ring_.violations().empty()) return;
    auto before = versions();
    wait_until([&] {
      ring_.world().run_for(6s);
      return std::exchange(before, versions()) == versions() ? "" : "P7: the tables keep changing";
    });
    visitors_[1]->run([this](FileSystem& files) -> awaitable<void> {
      for (const auto& block : judge_.live()) co_await read(files.client(), block, false);
    });
  }

  // ---- The episodes ----

  void reweigh(RingWorld::Index node) {
    ring_.disk(node).options().capacity_bytes = kCapacityUnit * (1 + rng_.below(10));
  }

  void upgrade() {
    under_load(true, [this] {
      ring_.upgrade();
      ring_.add_node({0});
      wait_until([this] { return ring_.upgraded() ? "" : "the ring is not upgraded"; });
      ring_.world().run_for(2s);
    });
    settle();
  }

  void chaos() {
    using enum FaultKind;
    ChaosOptions options{.duration = 15s, .lasts_max = 6s, .pause_max = 6s};
    options.per_minute = {{crash, 8},   {power_off, 6}, {power_loss, 0.5}, {pause, 6}, {isolate, 4},   {cut, 8},
                          {weather, 6}, {echo, 4},      {join, 3},         {leave, 3}, {slow_disk, 25}};
    ChaosRules rules;
    rules.victims = [this] { return ring_.members(); };
    rules.restart = [this](SimHost& host) { ring_.restart(ring_.index_of(host)); };
    rules.join = [this] {
      if (ring_.members().size() < 6 && !ring_.serving_nodes().empty() && !ring_.comes_or_goes())
        ring_.add_node({any_node()});
    };
    rules.leave = [this](SimHost& host) {
      if (ring_.members().size() > 4 && !ring_.comes_or_goes() && ring_.may_leave(ring_.index_of(host)))
        ring_.leave(ring_.index_of(host));
    };
    rules.harm_disk = [this](SimHost& host, const Fault&) {
      reweigh(ring_.index_of(host));
      ring_.disk(ring_.index_of(host)).options().latency.put_file = 300ms;
    };
    rules.mend_disk = [this](SimHost& host) { ring_.disk(ring_.index_of(host)).options().latency = {}; };
    under_load(true, [&] {
      Chaos faults(ring_.world(), options, plan_chaos(options, rng_.next()), std::move(rules));
      faults.start();
      ring_.world().run_for(options.duration);
      faults.calm();
    });
    for_all_disks({});
  }

  void missed_deletion() {
    if (!has_redundancy()) return;
    const auto block = judge_.live().front();
    const auto away = judge_.nodes_with(block).front();
    ring_.host(away).crash();
    bool is_deleted = false;
    visitors_[0]->run([&](FileSystem& files) -> awaitable<void> {
      is_deleted = (co_await remove(files.client(), block)).has_value();
    });
    for (auto* host : ring_.members())
      if (host->alive()) host->crash();
    ring_.world().run_for(1ms);
    for (auto* host : ring_.members()) ring_.restart(ring_.index_of(*host));
    if (is_deleted)
      wait_until([&] { return judge_.nodes_with(block).empty() ? "" : "P8: a deleted block stays: " + hex(block); });
  }

  void failed_disk() {
    const auto node = any_node();
    const auto path = further_disk(rng_.below(2));
    if (!has_redundancy() || ring_.options().further_disks == 0 ||
        ring_.disk(node).state_of(path) != VolumeState::mounted)
      return;
    const auto state = std::array{VolumeState::unmounted, VolumeState::broken, VolumeState::hung}.at(rng_.below(3));
    ring_.disk(node).set_state(path, state);
    judge_.disk_destroyed(node);
    under_load(false, [&] {
      ring_.world().run_for(state == VolumeState::hung ? 35s : 2s);
      if (!ring_.serving(node)) ring_.violation("P9: a node has stopped for one of its disks");
      if (rng_.chance(0.5)) reweigh(any_node());
      ring_.world().run_for(6s);
      if (state != VolumeState::broken) ring_.disk(node).set_state(path, VolumeState::mounted);
    });
    // A disk that has hung is used again only after a restart.
    if (state != VolumeState::hung) return;
    ring_.host(node).crash();
    ring_.world().run_for(1ms);
    ring_.restart(node);
  }

  void slow_move() {
    const auto old = any_node(), added = ring_.add_node({old});
    ring_.disk(added).options().latency.put_file = 2s;
    ring_.world().run_for(3s);
    check_claims();
    if (has_redundancy()) ring_.host(old).crash();
    ring_.world().run_for(1ms);
    check_claims();
    ring_.restart(old);
    ring_.disk(added).options().latency = {};
  }

  void slow_leave() {
    const auto leaver = any_node();
    if (!has_redundancy() || ring_.members().size() < 4 || !ring_.may_leave(leaver)) return;
    for_all_disks({.put_file = 3s});
    ring_.leave(leaver);
    ring_.world().run_for(2s);
    const auto other = any_node();
    if (other != leaver) ring_.host(other).crash();
    ring_.world().run_for(1ms);
    check_claims();
    if (other != leaver) ring_.restart(other);
    for_all_disks({});
  }

  /// Blocks move from under the reads that look for them.
  void slow_reads() {
    for_all_disks({.read = 100ms, .read_file = 400ms});
    is_working_ = true;
    for (auto& visitor : visitors_)
      visitor->begin([this](FileSystem& files) -> awaitable<void> {
        const auto live = judge_.live();
        std::ignore = co_await at_once(
            files.client().runtime(), live.size(), live.size(), [&](std::size_t i) -> awaitable<Result<void>> {
              for (auto& runtime = files.client().runtime(); is_working_; co_await runtime.sleep(runtime.jitter(200ms)))
                co_await read(files.client(), live[i], true);
              co_return Result<void>();
            });
      });
    for (const auto node : ring_.serving_nodes()) reweigh(node);
    ring_.world().run_for(9s);
    is_working_ = false;
    for (auto& visitor : visitors_) visitor->wait();
    for_all_disks({});
  }

  void for_all_disks(const SimDiskOptions::Latency& latency) {
    for (RingWorld::Index node = 0; node < ring_.node_count(); ++node) ring_.disk(node).options().latency = latency;
  }

  /// A node may fail to find a block, but it must not say that there is none.
  awaitable<void> ask_node(RingClient& client, Endpoint node) {
    const auto live = judge_.live();
    std::ignore =
        co_await at_once(client.runtime(), live.size(), live.size(), [&](std::size_t i) -> awaitable<Result<void>> {
          Request request;
          auto& get = *request.header.mutable_get_block();
          get.set_arc(client.arc_of_block(live[i]));
          get.set_block(live[i]);
          get.set_length(kBlockBytesMax);
          get.set_direct(true);
          if (answered(co_await client.call(node, std::move(request), kClientCallTimeout)).code() == Errc::no_block)
            ring_.violation(fmt::format("P3: {} says that there is no block {}", node.text(), hex(live[i])));
          co_return Result<void>();
        });
  }

  /// One node hears clients and some nodes, but not all leaders, while the blocks move on.
  void old_table() {
    auto& deaf = ring_.host(any_node());
    under_load(true, [&] {
      for (int round = 0; round < 3; ++round) {
        for (const auto node : ring_.serving_nodes()) reweigh(node);
        ring_.world().run_for(7s);
        for (const auto node : ring_.serving_nodes())
          if (&ring_.host(node) != &deaf && ring_.node(node)->arcs()->leads(1))
            ring_.world().network().cut_both(deaf, ring_.host(node));
      }
    });
    visitors_[0]->run([&](FileSystem& files) { return ask_node(ring_client_of(files), deaf.endpoint()); });
    ring_.world().network().heal();
  }

  /// A node loses its buckets and gets them back, while some reads of its index stall for the whole time.
  void away_and_back() {
    const auto node = any_node();
    const auto weigh = [&](std::uint64_t units, std::uint64_t units_of_others) {
      for (const auto one : ring_.serving_nodes())
        ring_.disk(one).options().capacity_bytes = kCapacityUnit * (one == node ? units : units_of_others);
    };
    under_load(true, [&] {
      for_all_disks({.put_file = 500ms});
      weigh(1, 10);
      for (const auto until = ring_.world().now() + 11s; ring_.world().now() < until; ring_.world().run_for(100us))
        ring_.disk(node).options().latency.read = rng_.chance(0.3) ? Duration(15s) : SimDiskOptions::Latency().read;
      for_all_disks({});
      weigh(10, 1);
      ring_.world().run_for(15s);
    });
  }

  Rng rng_;
  RingWorld ring_;
  PlacementJudge judge_{ring_};
  std::array<std::unique_ptr<Visitor>, 2> visitors_;
  EventQueue::Id next_look_{};
  std::uint64_t last_block_ = 0, reads_ = 0;
  bool is_working_ = false;
};

}  // namespace

ScenarioReport run_placement(const ScenarioOptions& options) {
  return PlacementScenario(options).run();
}

}  // namespace chordfs
