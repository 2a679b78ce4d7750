// The trash is purged early only if the ring is known to lack space.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "tools/sim/load/visitor.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

constexpr int kTrashDirectories = 32;

awaitable<void> write_and_remove_files(FileSystem& files) {
  for (int number = 0; number < kTrashDirectories; ++number) {
    const auto dir = co_await files.make(kRootIno, std::to_string(number), kNewDirectory, {});
    const auto file = co_await files.create(dir.value().ino(), "letter", {.mode = 0644}, {});
    EXPECT_TRUE(co_await files.write(file.value().handle, 0, Bytes::take("text")));
    EXPECT_TRUE(co_await files.flush(file.value().handle));
    co_await files.release(file.value().handle);
    EXPECT_TRUE(co_await files.sync_directory(dir.value().ino()));
    EXPECT_TRUE(co_await files.unlink(dir.value().ino(), "letter"));
  }
}

std::uint64_t trash_bytes(Visitor& visitor) {
  std::uint64_t bytes = 0;
  visitor.run([&](FileSystem& files) -> awaitable<void> {
    const auto nodes = co_await files.client().walk();
    for (const auto& node : nodes.value()) bytes += node.trash_bytes();
  });
  return bytes;
}

TEST(TrashSpace, OneFullNodePurgesNothingWhileArc0DoesNotAnswer) {
  spdlog::set_level(spdlog::level::off);
  RingWorld ring({.evict_after = 60s, .keep_deleted = 120s});
  ring.found();
  for (int added = 0; added < 6; ++added) ring.add_node({0});
  ASSERT_EQ(ring.settle(60s), "");
  Visitor visitor(ring);
  visitor.run(write_and_remove_files);
  ring.world().run_for(20s);
  const auto before = trash_bytes(visitor);
  ASSERT_GT(before, 0U);

  const auto members = ring.holders(0);
  std::vector<RingWorld::Index> others;
  for (RingWorld::Index node = 0; node < ring.node_count(); ++node)
    if (std::ranges::count(members, node) == 0) others.push_back(node);
  ASSERT_FALSE(others.empty());
  // Only a node that has seen a writer purges for its sake.
  visitor.run([&](FileSystem& files) -> awaitable<void> {
    for (ArcNumber arc = 0; arc < ring.map().count(); ++arc) {
      wire::Transaction nothing;
      nothing.add_parts()->set_arc(arc);
      std::ignore = co_await files.client().transact(std::move(nothing));
    }
  });
  ring.disk(others.front()).options().capacity_bytes = 1;
  ring.world().run_for(3s);
  for (const auto node : members) ring.host(node).pause();
  ring.world().run_for(20s);
  for (const auto node : members) ring.host(node).resume();
  ring.world().run_for(10s);
  EXPECT_EQ(trash_bytes(visitor), before);
}

}  // namespace
}  // namespace chordfs
