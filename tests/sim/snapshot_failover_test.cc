// A snapshot that is taken while the mounts still look for an arc's new leader.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include "proto/snapshots/catalog.h"
#include "proto/wire/settings.h"
#include "tests/sim/scenario_test.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {
namespace {

awaitable<Result<std::string>> read_in_new_snapshot(FileSystem& files, Ino dir, std::string name) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  CO_TRY(const auto wanted, co_await take_snapshot(client, dir, "snapshot"));
  CO_TRY(const auto list, co_await files.lookup(dir, std::string(kSnapshotsName)));
  CO_TRY(const auto top, co_await files.lookup(list.ino(), wanted.name()));
  CO_TRY(const auto file, co_await files.lookup(top.ino(), std::move(name)));
  co_return co_await contents_of(files, file.ino());
}

class SnapshotAfterFailover : public testing::TestWithParam<std::uint64_t> {};

TEST_P(SnapshotAfterFailover, HasTheDirtyDataOfAMountThatFindsTheNewLeaderLate) {
  spdlog::set_level(spdlog::level::off);
  RingWorld ring({.seed = GetParam(), .arc_bits = 0});
  found_calmly(ring, 3);
  Visitor writer(ring), administrator(ring);
  writer.run([](FileSystem& files) -> awaitable<void> {
    const auto file = co_await files.create(kRootIno, "file", {}, {});
    EXPECT_TRUE(co_await files.write(file->handle, 0, Bytes::copy("synced")));
    EXPECT_TRUE(co_await files.sync(file->handle, file->attr.ino()));
    EXPECT_TRUE(co_await files.write(file->handle, 6, Bytes::copy(" dirty")));
  });

  writer.host().pause();
  for (const auto node : ring.serving_nodes())
    if (ring.node(node)->arcs()->leads(0)) ring.host(node).crash();
  ring.world().after(1500ms, [&] { writer.host().resume(); });
  administrator.run([](FileSystem& files) -> awaitable<void> {
    const auto contents = co_await read_in_new_snapshot(files, kRootIno, "file");
    EXPECT_EQ(contents ? *contents : contents.error().text(), "synced dirty");
  });
  for (const auto& violation : ring.violations()) ADD_FAILURE() << violation;
}
INSTANTIATE_TEST_SUITE_P(Sim, SnapshotAfterFailover, each_of({.quick = 4, .deep = 20}), seed_name);

}  // namespace
}  // namespace chordfs
