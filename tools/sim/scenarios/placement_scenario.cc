// The scenario "placement" (P1 to P10 of tests/sim/INVARIANTS.md) stores, reads and deletes blocks on nodes of changing
// weights. Each seed goes through some of these episodes: chaos, a missed deletion, a failed disk, a slow join or
// leave, slow reads, a node with an old table, and buckets that move away and back. One seed in four begins before the
// upgrade. The scenario "coding" does the same with larger blocks while the layout changes, and adds episodes with
// damaged shards, and with nodes that are down or replaced. In some seeds every other block has a storage class.
#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "proto/base/at_once.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/block_id.h"
#include "tools/sim/scenarios/placement_judge.h"
#include "tools/sim/scenarios/stage.h"
#include "tools/sim/world/chaos.h"

namespace chordfs {
namespace {

class PlacementScenario {
 public:
  enum class Layouts : std::uint8_t { replicas, changing };

  PlacementScenario(const ScenarioOptions& options, Layouts layouts)
      : codes_(layouts == Layouts::changing),
        rng_(Rng::derived(options.seed, "placement")),
        ring_(world_of(options.seed)) {
    found_calmly(ring_, options.nodes.value_or(4 + rng_.below(codes_ ? 3 : 2)));
  }

  ScenarioReport run() {
    for (auto& visitor : visitors_) visitor = std::make_unique<Visitor>(ring_);
    if (codes_) administrator_ = std::make_unique<Visitor>(ring_);
    if (supports(ring_.options().level, feature::kStorageClasses) &&
        Rng::derived(ring_.options().seed, "class").chance(0.4))
      add_class();
    visitors_[0]->run([this](FileSystem& files) -> awaitable<void> {
      for (std::size_t i = 0; i < kLiveBlocksMax; ++i) co_await store(files.client());
    });
    watch();
    if (!supports(ring_.options().level, feature::kPlacement)) upgrade();
    // The first conversion counts as an episode.
    if (codes_) {
      change_layout();
      settle();
    }
    for (int i = 0; i < kEpisodesPerSeed - (codes_ ? 1 : 0) && ring_.violations().empty(); ++i) {
      const auto episode = first_episode(i == 0 ? ring_.options().seed : rng_.next());
      if (codes_ && episode != Episode::damage && rng_.chance(0.6)) change_layout();
      play(episode);
      settle();
    }
    check_rest();
    ring_.world().cancel(next_look_);
    auto report = report_of(ring_);
    report.numbers["blocks read"] = reads_;
    report.numbers["layout changes"] = layouts_;
    return report;
  }

 private:
  static constexpr std::size_t kLiveBlocksMax = 24, kBlockBytes = 17'024;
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
    away_and_back,
    damage,
    node_down,
    node_replaced,
    slow_conversion
  };

  /// The seeds take turns, and those beyond the last Episode begin with chaos as well.
  Episode first_episode(std::uint64_t seed) const {
    const std::uint64_t last = std::to_underlying(codes_ ? Episode::slow_conversion : Episode::away_and_back);
    const auto number = seed % (last + 3);
    return number > last ? Episode::chaos : static_cast<Episode>(number);
  }

  void play(Episode episode) {
    constexpr std::array kEpisodes{
        &PlacementScenario::chaos,     &PlacementScenario::missed_deletion, &PlacementScenario::failed_disk,
        &PlacementScenario::slow_move, &PlacementScenario::slow_leave,      &PlacementScenario::slow_reads,
        &PlacementScenario::old_table, &PlacementScenario::away_and_back,   &PlacementScenario::damage,
        &PlacementScenario::node_down, &PlacementScenario::node_replaced,   &PlacementScenario::slow_conversion};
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
            .replicas = !codes_ && rng_.chance(chance_of_one_replica) ? 1 : 3,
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
  /// Some lengths lie just below what a code takes, and most need padding.
  Bytes new_contents() {
    static const auto kNoise = [] {
      std::string noise;
      for (std::uint64_t i = 0; i < 20'000; ++i) append_u64(noise, mix_bits(i));
      return Bytes::take(std::move(noise));
    }();
    constexpr std::array<std::size_t, 6> kLengths{kBlockBytes, 65'536, 70'001, 98'000, 131'072, 133'333};
    return kNoise.slice(last_block_ % 20'000, codes_ ? kLengths.at(rng_.below(kLengths.size())) : kBlockBytes);
  }

  /// A leave needs another node for each fragment.
  bool has_node_to_spare() { return ring_.members().size() > std::max(widest_, std::size_t{3}) + broken_ssds_; }

  /// P2 demands more of a leave that is not forced.
  void ask_to_leave(RingWorld::Index node) {
    ring_.leave(node, node % 2 == 0 ? RingWorld::Force::no : RingWorld::Force::yes);
  }

  /// A wide code needs every node, so its class gets the tag that the first disks have.
  void add_class() {
    class_tag_ = codes_ || ring_.options().further_disks == 0 ? kHddTag : kSsdTag;
    change_ring(*visitors_[0], [this](wire::RingSettings& settings) {
      extend_classes(*settings.mutable_classes(), 2);
      settings.mutable_classes(1)->set_tag(class_tag_);
      settings.mutable_classes(1)->set_replicas(static_cast<std::uint32_t>(ring_.options().replicas));
    });
    wait_until([this] { return ring_.classes().empty() ? "the roster lacks the class" : ring_.unsettled(); });
  }

  static void change_ring(Visitor& visitor, const std::function<void(wire::RingSettings&)>& edit) {
    visitor.run([&](FileSystem& files) -> awaitable<void> {
      const auto change = [&](wire::RingSettings& settings) {
        edit(settings);
        return Result<void>();
      };
      while (!co_await change_settings(ring_client_of(files), change)) co_await files.client().runtime().sleep(500ms);
    });
  }

  void change_layout() {
    constexpr std::array<Layout, 7> kLayouts{{{}, {}, {2, 1}, {3, 1}, {2, 2}, {3, 2}, {4, 2}}};
    const auto nodes = ring_.members().size() - (ring_.comes_or_goes() ? 1 : 0);
    for (const auto before = layout_; layout_ == before || layout_.width() > nodes;)
      layout_ = kLayouts.at(rng_.below(kLayouts.size()));
    widest_ = std::max(widest_, layout_.width());
    judge_.expect_layout(layout_);
    ring_.world().note("the layout becomes " + layout_.text());
    change_ring(*administrator_, [this](wire::RingSettings& settings) {
      settings.set_layout(layout_.number());
      if (!class_tag_.empty()) settings.mutable_classes(1)->set_layout(layout_.number());
    });
    ++layouts_;
  }

  // ---- The programs ----

  awaitable<bool> store(Client& client) {
    ++last_block_;
    auto block = block_id(kRootIno, client.last_session(), last_block_, class_tag_.empty() ? 0 : last_block_ % 2);
    const auto contents = new_contents();
    const auto stored = co_await client.put_block(block, contents);
    if (stored) judge_.acknowledged(block, contents);
    co_return stored.has_value();
  }

  awaitable<Result<void>> remove(Client& client, std::string block) {
    judge_.forget(block);
    const auto table = client.table_of_block(block);
    co_return co_await client.drop_blocks(table, std::vector(1, block));
  }

  awaitable<void> read(Client& client, std::string block, bool may_fail) {
    const auto contents = judge_.contents_of(block);
    const auto size = static_cast<std::uint32_t>(contents.size());
    const bool is_part = codes_ && size > 0 && rng_.chance(0.7);
    const auto offset = static_cast<std::uint32_t>(is_part ? rng_.below(size) : 0);
    const auto length = static_cast<std::uint32_t>(is_part ? 1 + rng_.below(20'000) : kBlockBytesMax);
    const auto told_size = codes_ && rng_.chance(0.8) ? size : 0;
    const auto bytes = co_await client.get_block(block, offset, length, {told_size});
    reads_ += bytes ? 1 : 0;
    const bool is_right = bytes ? *bytes == contents.slice(offset, length)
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
      return wrong.empty() ? judge_.unsettled(layout_) : "P8: does not settle: " + wrong;
    });
    widest_ = layout_.width();
    judge_.has_settled(layout_);
  }

  void check_claims() {
    visitors_[0]->run([this](FileSystem& files) -> awaitable<void> {
      if (const auto health = co_await look_at_health(ring_client_of(files))) judge_.check_claims(*health);
    });
  }

  void check_rest() {
    const auto versions = [this] {
      std::uint64_t sum = 0;
      for (ClassNumber number = 0; number < count_classes(ring_.classes()); ++number)
        sum += ring_.table({0, number})->version + ring_.table({1, number})->version;
      return sum;
    };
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
      if (ring_.members().size() > 4 && has_node_to_spare() && !ring_.comes_or_goes() &&
          ring_.may_leave(ring_.index_of(host)))
        ask_to_leave(ring_.index_of(host));
    };
    rules.harm_disk = [this](SimHost& host, const Fault&) {
      reweigh(ring_.index_of(host));
      ring_.disk(ring_.index_of(host)).options().latency.put_file = 300ms;
    };
    rules.mend_disk = [this](SimHost& host) { ring_.disk(ring_.index_of(host)).options().latency = {}; };
    under_load(true, [&] {
      Chaos faults(ring_.world(), options, plan_chaos(options, rng_.next()), std::move(rules));
      faults.start();
      for (int third = 0; third < 3; ++third) {
        if (codes_ && third > 0 && rng_.chance(0.5)) change_layout();
        ring_.world().run_for(options.duration / 3);
      }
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
    if (state == VolumeState::broken && class_tag_ == kSsdTag && path == further_disk(0)) {
      if (!has_node_to_spare()) return;
      ++broken_ssds_;
    }
    ring_.disk(node).set_state(path, state);
    judge_.disk_destroyed(node);
    under_load(false, [&] {
      ring_.world().run_for(state == VolumeState::hung ? 35s : 2s);
      if (!ring_.serving(node)) ring_.violation("P9: a node has stopped for one of its disks");
      if (rng_.chance(0.5)) reweigh(any_node());
      ring_.world().run_for(6s);
      if (state != VolumeState::broken) ring_.disk(node).set_state(path, VolumeState::mounted);
    });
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
    if (!has_redundancy() || !has_node_to_spare() || !ring_.may_leave(leaver)) return;
    for_all_disks({.put_file = 3s});
    ask_to_leave(leaver);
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
          get.set_table(client.table_of_block(live[i]).number());
          get.set_block(live[i]);
          get.set_length(kBlockBytesMax);
          get.set_direct(true);
          if (answered(co_await client.call(node, std::move(request), kClientCallTimeout)).code() == Errc::no_block)
            ring_.violation(fmt::format("P3: {} says that there is no block {}", node.text(), hex(live[i])));
          co_return Result<void>();
        });
  }

  /// The blocks move on while one node is cut off from some leaders, and again while it is frozen.
  void old_table() {
    auto& deaf = ring_.host(any_node());
    auto& network = ring_.world().network();
    const auto move_blocks = [this] {
      for (const auto node : ring_.serving_nodes()) reweigh(node);
      ring_.world().run_for(7s);
    };
    const auto ask_deaf = [&](FileSystem& files) { return ask_node(ring_client_of(files), deaf.endpoint()); };
    under_load(true, [&] {
      for (int round = 0; round < 3; ++round) {
        move_blocks();
        for (const auto node : ring_.serving_nodes())
          if (&ring_.host(node) != &deaf && ring_.node(node)->arcs()->leads(1))
            network.cut_both(deaf, ring_.host(node));
      }
    });
    visitors_[0]->run(ask_deaf);
    network.heal();
    settle();
    // Relays may have brought it the new tables. A frozen node gets none, and still takes the others for reachable.
    deaf.pause();
    move_blocks();
    move_blocks();
    visitors_[0]->begin(ask_deaf);
    ring_.world().run_for(10ms);
    deaf.resume();
    visitors_[0]->wait();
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

  /// Programs read beside a damaged shard of each block, and then a scrub comes by.
  void damage() {
    std::vector<std::pair<RingWorld::Index, BlockName>> shards;
    for (const auto& block : judge_.live()) shards.push_back(judge_.damage(block, rng_));
    under_load(false, [this] { ring_.world().run_for(2s); });
    visitors_[0]->run([&](FileSystem& files) -> awaitable<void> {
      for (const auto& [node, name] : shards) {
        Request request;
        auto& get = *request.header.mutable_get_block() = whole_block(name.table, name.id, Priority::user);
        get.set_here(true);
        get.set_shard(name.shard.number());
        std::ignore =
            co_await ring_client_of(files).call(ring_.host(node).endpoint(), std::move(request), kClientCallTimeout);
      }
    });
  }

  /// Reads and writes go on, if need be with replicas.
  void node_down() {
    const auto node = any_node();
    ring_.host(node).crash();
    visitors_[0]->run([this](FileSystem& files) -> awaitable<void> {
      for (int i = 0; i < 6; ++i)
        if (!co_await store(files.client())) ring_.violation("P1: a put fails with one node down");
    });
    under_load(false, [this] { ring_.world().run_for(rng_.between(1s, 6s)); });
    check_claims();
    ring_.restart(node);
  }

  void node_replaced() {
    const auto node = any_node();
    ring_.host(node).crash();
    ring_.world().run_for(1ms);
    judge_.disk_destroyed(node);
    ring_.wipe(node, any_node());
    under_load(false, [this] { ring_.world().run_for(5s); });
  }

  /// The layout changes back and forth before the blocks have followed.
  void slow_conversion() {
    for_all_disks({.put_file = 700ms});
    for (int change = 0; change < 3; ++change) {
      change_layout();
      under_load(true, [this] { ring_.world().run_for(rng_.between(1s, 3s)); });
      check_claims();
    }
    for_all_disks({});
  }

  const bool codes_;
  Rng rng_;
  RingWorld ring_;
  PlacementJudge judge_{ring_};
  std::array<std::unique_ptr<Visitor>, 2> visitors_;
  std::unique_ptr<Visitor> administrator_;
  Layout layout_;
  std::size_t widest_ = 0;  ///< Tables may still have a code of so many fragments.
  std::string class_tag_;   ///< It is empty unless the ring has a second class.
  std::size_t broken_ssds_ = 0;
  EventQueue::Id next_look_{};
  std::uint64_t last_block_ = 0, reads_ = 0, layouts_ = 0;
  bool is_working_ = false;
};

}  // namespace

ScenarioReport run_placement(const ScenarioOptions& options) {
  return PlacementScenario(options, PlacementScenario::Layouts::replicas).run();
}

ScenarioReport run_coding(const ScenarioOptions& options) {
  return PlacementScenario(options, PlacementScenario::Layouts::changing).run();
}

}  // namespace chordfs
