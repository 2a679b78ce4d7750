// A hundred nodes in three zones with a thousand mounts, with the options of a real ring.
#include "proto/client/whole_ring.h"
#include "tests/sim/growth_bed.h"

namespace chordfs {
namespace {

constexpr std::size_t kNodes = 100, kMounts = 1000, kZones = 3;

void write_on_all_mounts(GrowthBed& bed, const std::vector<Ino>& dirs, const std::string& round) {
  std::size_t number = 0;
  for (auto& mount : bed.mounts())
    GrowthBed::begin(mount, [&, i = number++](FileSystem& files) -> awaitable<Result<void>> {
      files.client().set_timeout(60s);
      CO_TRY_VOID(co_await make_file(files, dirs[i % dirs.size()], round + std::to_string(i), 100, 'x'));
      co_return co_await files.sync_directory(dirs[i % dirs.size()]);
    });
  for (auto& mount : bed.mounts()) mount.wait();
}

void expect_files(GrowthBed& bed, const std::vector<Ino>& dirs, const std::string& round) {
  bed.run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (std::size_t i = 0; i < bed.mounts().size(); ++i) {
      CO_TRY(const auto file, co_await files.lookup(dirs[i % dirs.size()], round + std::to_string(i)));
      CO_TRY(const auto contents, co_await contents_of(files, file.ino()));
      EXPECT_EQ(contents, std::string(100, 'x'));
    }
    co_return Result<void>();
  });
}

RingWorldOptions real_options(int arc_bits, std::size_t zones) {
  return {.arc_bits = arc_bits, .positions = 8, .evict_after = 60s, .sweep_every = 600s, .zones = zones};
}

/// Moving blocks and checking each replica after each step take most of the time, and have no bearing on positions.
void move_only_arcs(GrowthBed& bed) {
  bed.ring().stop_watching_arcs();
  bed.run([](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await change_settings(ring_client_of(files), [](wire::RingSettings& settings) {
      settings.set_rebalance_paused(true);
      return Result<void>();
    }));
    co_return Result<void>();
  });
}

TEST(LargeRing, ArcsStayEvenWhileNodesJoin) {
  GrowthBed bed(5, real_options(ArcMap::kBitsDefault, 0));
  auto& ring = bed.ring();
  move_only_arcs(bed);
  while (ring.node_count() < kNodes) {
    EXPECT_LE(bed.fullest_over_mean(), 1.3) << ring.node_count() << " nodes";
    const auto node = ring.add_node({0});
    ASSERT_TRUE(ring.world().run_until([&] { return ring.serving(node); }, 60s));
  }
  EXPECT_EQ(ring.settle(120s), "");
  EXPECT_LE(bed.fullest_over_mean(), 1.3);
}

TEST(LargeRing, NodesThatJoinTogetherDuringAFailoverGetEvenShares) {
  GrowthBed bed(4, {.arc_bits = ArcMap::kBitsDefault, .positions = 8});
  auto& ring = bed.ring();
  move_only_arcs(bed);
  std::vector<RingWorld::Index> peers;
  for (const auto node : ring.serving_nodes()) {
    if (!ring.node(node)->arcs()->leads(0)) {
      peers.push_back(node);
      continue;
    }
    ring.host(node).pause();
    ring.world().after(4s, [&ring, node] { ring.host(node).resume(); });
  }
  for (int i = 0; i < 6; ++i) ring.add_node({peers.front()});
  bed.wait(20s);
  EXPECT_EQ(ring.settle(120s), "");
  EXPECT_LE(bed.fullest_over_mean(), 1.3);
}

TEST(LargeRing, IdlesAndRecoversWithAThousandMounts) {
  // After a change of membership every node surveys every arc. With 256 arcs that takes the simulator a minute.
  GrowthBed bed(kNodes, real_options(5, kZones));
  auto& ring = bed.ring();
  const auto dirs = bed.make_volumes(500);
  bed.add_idle_mounts(kMounts - 1, dirs);
  const auto idle = bed.cost_of_idling();
  std::cout << std::unitbuf << "in " << GrowthBed::kIdleSeconds << " idle seconds: " << idle << "\n";
  EXPECT_LE(idle.requests, kMounts * GrowthBed::kIdleSeconds);
  bed.wake_idle_mounts();
  write_on_all_mounts(bed, dirs, "before");

  for (auto* node : ring.members()) node->power_off();
  bed.wait(5s);
  for (std::size_t node = 0; node < kNodes; ++node) ring.restart(node);
  auto since = ring.world().now();
  write_on_all_mounts(bed, dirs, "restarted");
  std::cout << "all mounts have written " << (ring.world().now() - since) / 1ms << " ms after the restart\n";
  EXPECT_EQ(ring.settle(120s), "");

  for (std::size_t node = 0; node < kNodes; node += kZones) ring.abandon(node);
  since = ring.world().now();
  write_on_all_mounts(bed, dirs, "two zones");
  std::cout << "all mounts have written " << (ring.world().now() - since) / 1ms << " ms after the loss of a zone\n";
  EXPECT_EQ(ring.settle(300s), "");
  for (const auto* round : {"before", "restarted", "two zones"}) expect_files(bed, dirs, round);
}

}  // namespace
}  // namespace chordfs
