// What the manual promises of `leave`, `maintenance`, `revoke` and `verify`, also across restarts of nodes.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/client/whole_ring.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {
namespace {

struct AdministeredRing {
  using Index = RingWorld::Index;
  using Configure = std::function<void(Index, NodeConfig&)>;

  explicit AdministeredRing(Index nodes, Configure configure = nullptr)
      : ring({.arc_bits = 1, .configure = std::move(configure)}) {
    spdlog::set_level(spdlog::level::off);
    ring.found();
    while (ring.node_count() < nodes) ring.add_node({0});
    // settle() does not know the hosts and zones that `configure` sets.
    EXPECT_EQ(ring.settle_ring(60s), "");
    ring.world().run_for(10s);
    admin.emplace(ring);
  }

  Result<Reply> call(Index node, Request request) {
    return answered(
        ring.world().run(admin->host().transport().call(ring.host(node).endpoint(), std::move(request), 5s)));
  }

  void power_cycle(Index node) {
    ring.host(node).power_off();
    ring.world().run_for(1ms);
    ring.restart(node);
  }
  void reboot(Index node) {
    power_cycle(node);
    EXPECT_TRUE(ring.world().run_until([&] { return ring.serving(node); }, 60s));
  }

  void store_file(Layout layout, std::size_t size) {
    admin->run([&](FileSystem& files) -> awaitable<void> {
      EXPECT_TRUE(co_await change_settings(ring_client_of(files), [&](wire::RingSettings& settings) {
        settings.set_layout(layout.number());
        return Result<void>();
      }));
      co_await files.client().runtime().sleep(10s);
      EXPECT_TRUE(co_await make_file(files, kRootIno, "file", size, 'x'));
      co_await files.client().runtime().sleep(10s);
    });
  }

  Result<Reply> leave(Index node, wire::LeaveRequest::Step step, bool force = false) {
    Request request;
    request.header.mutable_leave()->set_step(step);
    request.header.mutable_leave()->set_force(force);
    return call(node, std::move(request));
  }
  wire::LeaveProgress progress(Index node) { return leave(node, wire::LeaveRequest::LOOK).value().header.leave(); }

  Errc announce_maintenance(Index node, std::chrono::seconds time) {
    Request request;
    request.header.mutable_maintenance()->add_nodes(ring.node(node)->self().node());
    request.header.mutable_maintenance()->set_seconds(static_cast<std::uint32_t>(time.count()));
    auto code = Errc::ok;
    admin->run([&](FileSystem& files) -> awaitable<void> {
      code = answered(co_await ring_client_of(files).call_arc(0, request)).code();
    });
    return code;
  }
  /// Returns the node's entry in the roster of node 0.
  wire::Roster::Node listed(Index node) const {
    for (const auto& entry : ring.node(0)->roster().known().nodes())
      if (ring.index_of(entry.peer()) == node) return entry;
    ADD_FAILURE() << "node " << node << " is not in the roster";
    return {};
  }
  std::int64_t maintenance_minutes(Index node) {
    const Duration left(listed(node).maintenance_until() - ring.host(0).runtime().wall_now());
    return std::chrono::ceil<std::chrono::minutes>(std::max(left, Duration())).count();
  }

  void change_keys(const wire::KeyChange& change) {
    wire::Operation operation;
    *operation.mutable_keys() = change;
    admin->run([&](FileSystem& files) -> awaitable<void> {
      const auto answer = co_await ring_client_of(files).operate(0, operation);
      EXPECT_EQ(answer.value().error(), 0U);
    });
  }
  void enrol(const Sender& member) {
    wire::KeyChange change;
    change.mutable_add()->set_key(member.key.bytes());
    change.mutable_add()->set_name(member.name);
    change.mutable_add()->set_role(static_cast<std::uint32_t>(member.role));
    change_keys(change);
  }
  void revoke(const Sender& member) {
    wire::KeyChange change;
    change.set_revoke(member.name);
    change_keys(change);
    ring.world().run_for(5s);
  }
  Errc ping_as(const Sender& member, Index node) {
    const auto own = admin->host().sender();
    admin->host().set_sender(member);
    Request request;
    request.header.mutable_ping();
    const auto code = call(node, std::move(request)).code();
    admin->host().set_sender(own);
    return code;
  }

  int scrub(Index node) {
    Request request;
    request.header.mutable_scrub();
    return call(node, std::move(request)).value().header.scrub().damaged_size();
  }

  RingWorld ring;
  std::optional<Visitor> admin;
};

TEST(Administration, TheLastDecisionAboutALeaveSurvivesAPowerLoss) {
  enum Decision { begin, force, cancel };
  enum Fate { stays, waits, leaves };
  const std::vector<std::pair<std::vector<Decision>, Fate>> rows{
      {{begin}, waits},         {{force}, leaves},        {{begin, force}, leaves},       {{force, begin}, leaves},
      {{begin, cancel}, stays}, {{force, cancel}, stays}, {{force, cancel, begin}, waits}};
  for (const auto& [commands, fate] : rows) {
    SCOPED_TRACE(testing::PrintToString(commands));
    AdministeredRing bed(4);
    const auto holders = bed.ring.holders(0);
    const auto node = holders.at(1);
    for (const auto command : commands)
      ASSERT_TRUE(bed.leave(node, command == cancel ? wire::LeaveRequest::CANCEL : wire::LeaveRequest::BEGIN,
                            command == force));
    // Without a spare node only a forced leave can end.
    for (RingWorld::Index other = 0; other < bed.ring.node_count(); ++other)
      if (std::ranges::count(holders, other) == 0) bed.ring.abandon(other);
    bed.reboot(node);
    EXPECT_EQ(bed.progress(node).stays(), fate == stays);
    for (int second = 0; second < 40 && !bed.progress(node).done(); ++second) bed.ring.world().run_for(1s);
    EXPECT_EQ(bed.progress(node).done(), fate == leaves);
  }
}

TEST(Administration, ALeaveIsRefusedIfTheOtherNodesCannotTakeOver) {
  struct Row {
    std::string refusal;
    std::size_t nodes = 4;
    Layout layout = {};
    AdministeredRing::Configure configure = nullptr;
    bool can_be_forced = true;
  };
  const auto small_node = [](std::uint64_t bytes) {
    return [bytes](std::size_t node, NodeConfig& config) { config.capacity = node == 3 ? bytes : 0; };
  };
  const auto shared = [](std::string NodeConfig::* label) {
    return [label](std::size_t node, NodeConfig& config) {
      config.*label = std::to_string(std::min<std::size_t>(node, 2));
    };
  };
  const std::vector<Row> rows{
      {.refusal = "", .configure = small_node(3U << 20U)},
      {.refusal = "have space for 1 MiB", .configure = small_node(1U << 20U)},
      {.refusal = "too few for 3 replicas", .nodes = 3},
      {.refusal = "the last node", .nodes = 1, .can_be_forced = false},
      {.refusal = "", .layout = {2, 1}},
      {.refusal = "needs 4 nodes", .layout = {2, 2}, .can_be_forced = false},
      {.refusal = "one host would have 2", .layout = {2, 1}, .configure = shared(&NodeConfig::host)},
      {.refusal = "loss of a zone", .layout = {2, 1}, .configure = shared(&NodeConfig::zone)}};
  for (const auto& row : rows) {
    SCOPED_TRACE(row.layout.text() + ": " + row.refusal);
    AdministeredRing bed(row.nodes, row.configure);
    bed.store_file(row.layout, 2U << 20U);
    const auto reply = bed.leave(0, wire::LeaveRequest::BEGIN);
    const auto said = reply ? "" : reply.error().context;
    EXPECT_TRUE(said.contains(row.refusal)) << said;
    EXPECT_EQ(bed.progress(0).stays(), !row.refusal.empty()) << said;
    EXPECT_EQ(bed.leave(0, wire::LeaveRequest::BEGIN, true).has_value(), row.can_be_forced);
    EXPECT_EQ(bed.progress(0).stays(), !row.can_be_forced);
  }
}

TEST(Administration, ACleanStopExtendsAMaintenanceAndNeverShortensIt) {
  struct Row {
    std::vector<int> announced;
    bool is_clean;
    int minutes;
  };
  constexpr int kWeek = 7 * 24 * 60;
  const std::vector<Row> rows{{{}, true, 15}, {{5}, true, 15}, {{120}, true, 120},   {{120, 30}, true, 30},
                              {{}, false, 0}, {{1}, false, 1}, {{120, 0}, false, 0}, {{kWeek}, true, kWeek}};
  for (const auto& [announced, is_clean, minutes] : rows) {
    SCOPED_TRACE(testing::PrintToString(std::pair(announced, is_clean)));
    AdministeredRing bed(4, [](std::size_t, NodeConfig& config) { config.maintenance_on_stop = 15min; });
    auto& world = bed.ring.world();
    for (const auto time : announced) ASSERT_EQ(bed.announce_maintenance(3, time * 1min), Errc::ok);
    EXPECT_EQ(bed.announce_maintenance(3, kWeek * 1min + 1s), Errc::invalid);
    if (is_clean) world.run(const_cast<Node*>(bed.ring.node(3))->drain());
    bed.ring.host(3).crash();
    for (RingWorld::Index other = 0; other < 3; ++other) bed.power_cycle(other);

    world.run_for(30s);
    EXPECT_EQ(bed.maintenance_minutes(3), minutes);
    EXPECT_EQ(bed.listed(3).state() == wire::Roster::OUT, minutes == 0);
    world.run_for(45s);
    EXPECT_EQ(bed.listed(3).state() == wire::Roster::OUT, minutes <= 1);
    bed.ring.restart(3);
    world.run_for(15s);
    EXPECT_EQ(bed.maintenance_minutes(3), 0);
  }
}

TEST(Administration, ARestartedNodeKnowsWhichKeysCountWithoutArc0) {
  for (const auto role : {Role::ro, Role::rw, Role::admin, Role::node}) {
    SCOPED_TRACE(name_of(role));
    const auto member = [&](std::uint64_t id) {
      return Sender{.role = role, .key = Uuid(1, id), .name = std::to_string(id)};
    };
    const auto first = member(1), second = member(2), kept = member(3), later = member(4), unlisted = member(5);
    AdministeredRing bed(4);
    for (const auto& one : {first, second, kept}) bed.enrol(one);
    bed.revoke(first);
    for (const auto node : bed.ring.serving_nodes()) bed.reboot(node);
    bed.revoke(second);
    bed.enrol(later);
    for (const auto node : bed.ring.serving_nodes()) EXPECT_EQ(bed.ping_as(later, node), Errc::ok);
    bed.ring.world().run_for(100ms);
    for (auto* host : bed.ring.members()) host->power_off();

    for (RingWorld::Index node = 0; node < bed.ring.node_count(); ++node) {
      bed.ring.world().run_for(1ms);
      bed.ring.restart(node);
      bed.ring.world().run_for(1s);
      for (const auto& one : {first, second}) EXPECT_EQ(bed.ping_as(one, node), Errc::not_permitted) << one.name;
      for (const auto& one : {kept, later}) EXPECT_EQ(bed.ping_as(one, node), Errc::ok) << one.name;
      // A revoked node may have signed further keys.
      EXPECT_EQ(bed.ping_as(unlisted, node) == Errc::ok, role != Role::node);
      bed.ring.host(node).power_off();
    }
  }
}

TEST(Administration, VerifyReportsEachDamagedShardAndItIsRebuilt) {
  for (const auto layout : {Layout(), Layout{2, 1}, Layout{2, 2}}) {
    AdministeredRing bed(4);
    bed.store_file(layout, 200'000);
    std::size_t shards = 0;
    for (const auto node : bed.ring.serving_nodes()) {
      auto& disk = bed.ring.disk(node);
      for (const auto& file : disk.files()) {
        const auto name = BlockName::parse(file.name);
        if (!name) continue;
        SCOPED_TRACE(file.name);
        ++shards;
        ASSERT_EQ(name->shard.layout, layout);
        const std::string sound(disk.file(file.name).view());
        const auto expect_repair_of = [&](std::string damaged) {
          disk.set_file(file.name, Bytes::take(std::move(damaged)));
          EXPECT_EQ(bed.scrub(node), 1);
          EXPECT_TRUE(bed.ring.world().run_until([&] { return disk.file(file.name).view() == sound; }, 60s));
          bed.ring.world().run_for(1s);
          EXPECT_EQ(bed.scrub(node), 0);
        };
        const auto header = BlockHeader::decode(*name, sound).value();
        expect_repair_of(sound.substr(0, sound.size() - 1));
        for (const auto offset : {0U, header.length - 1}) {
          auto contents = sound.substr(sound.size() - header.length);
          contents[offset] ^= 1;
          expect_repair_of(header.encode(*name) + contents);
          if (!name->shard.is_parity()) continue;
          auto matching = BlockHeader::of(contents);
          matching.block_length = header.block_length;
          matching.block_crc = header.block_crc;
          expect_repair_of(matching.encode(*name) + contents);
        }
      }
    }
    EXPECT_EQ(shards, layout.is_coded() ? layout.width() : 3U);
  }
}

}  // namespace
}  // namespace chordfs
