// What a node checks before it serves ("A node does not start" in packaging/manual/troubleshoot.md).
#include <fstream>

#include "daemon/arc/keys.h"
#include "daemon/main/entrance.h"
#include "daemon/main/twins.h"
#include "tests/proto/keys/keys_of.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

RingWorldOptions known_ring() {
  return {.arc_bits = 0, .configure = [](auto, NodeConfig& config) { config.new_ring = kRing; }};
}

class Starting : public testing::Test, public Cluster {
 protected:
  Starting() : Cluster(3, known_ring()) {}
  Result<std::vector<Endpoint>> enter(const Wishes& wishes, const std::optional<Noted>& before = {}) {
    return world.run(find_way_in(console.runtime(), console.transport(), wishes, before));
  }
  const Endpoint nowhere_{"10.0.0.99", 1};
};

TEST_F(Starting, AsksThePeerWhetherItsRingIsThePinnedOrTheNotedOne) {
  EXPECT_TRUE(enter({.peer = at(0), .ring = kRing.brief()}));
  EXPECT_EQ(enter({.peer = at(0), .ring = kOtherRing.brief()}).code(), Errc::wrong_ring);
  EXPECT_EQ(enter({.peer = at(0)}, Noted{.served = {.ring = kOtherRing}}).code(), Errc::not_permitted);
  const Noted before{.served = {.ring = kRing, .peers = {nowhere_, at(1)}}};
  for (const auto& pinned : {std::string(), kRing.brief()})
    EXPECT_EQ(enter({.peer = nowhere_, .ring = pinned}, before).value(), std::vector{at(1)});
}

TEST_F(Starting, APinnedNodeDoesNotFallBackToItsFormerRing) {
  const Noted before{.served = {.ring = kRing, .peers = {at(1)}}};
  EXPECT_EQ(enter({.peer = nowhere_, .ring = kOtherRing.brief()}, before).code(), Errc::unreachable);
}

TEST_F(Starting, FindsItsTwinAtAFormerAddressAtThePeerOrThroughTheRing) {
  using Addresses = std::vector<Endpoint>;
  const auto twin_with = [&](const Addresses& former, const Addresses& named, const Addresses& known) {
    Twins twins(console.runtime(), console.transport(), raft(2).self().node, nowhere_, former);
    EXPECT_EQ(twins.addresses().size(), former.size() + 1);
    auto found = world.run(twins.look(kRing, named, known));
    world.run(twins.stop());
    return found;
  };
  EXPECT_EQ(twin_with({at(0), at(2)}, {}, {}), at(2));
  EXPECT_EQ(twin_with({}, {at(2)}, {}), at(2));
  EXPECT_EQ(twin_with({}, {}, {at(0)}), at(2));
  EXPECT_FALSE(twin_with({at(0)}, {at(1)}, {}));
}

TEST(RunningTwins, TheOneWithLessOfTheRingOrElseTheLaterAddressEnds) {
  const Cluster own(2, known_ring());
  for (const auto& [nodes, host, ends] :
       {std::tuple(1U, "9", false), {3U, "0", true}, {2U, "9", true}, {2U, "0", false}}) {
    SCOPED_TRACE(fmt::format("{} nodes, host {}", nodes, host));
    Cluster other(nodes, known_ring());
    // Node 1 asks its only peer, at whose address the other world has the twin.
    Twins twins(other.console.runtime(), other.console.transport(), other.raft(0).self().node, {host, 1}, {});
    bool has_ended = false;
    const auto watch = [&]() -> awaitable<void> {
      std::ignore = co_await twins.watch(*own.ring.node(1));
      has_ended = true;
    };
    TaskGroup tasks(other.console.runtime());
    tasks.spawn("watch", watch());
    other.wait(25s);
    EXPECT_EQ(has_ended, ends);
    tasks.stop();
    other.world.run(tasks.join());
    other.world.run(twins.stop());
  }
}

TEST(DirectoryNote, CountsIfAnotherDiskIsMountedOrTheMountPointIsGone) {
  const TestDirectory top;
  const IdentityNote note(top.path(), top.path());
  ASSERT_TRUE(note.write({.ring = kRing}));
  const auto file = std::filesystem::directory_iterator(top.path())->path();
  for (const auto& mount : {std::string("/proc"), (top.path() / "gone").string()}) {
    std::ofstream(file) << fmt::format("ring {}\naround old\ndisk old\nmount {}\n", kRing.hex(), mount);
    const auto noted = note.read().value();
    ASSERT_TRUE(noted) << mount;
    EXPECT_EQ(noted->not_mounted, mount == "/proc" ? "" : mount);
  }
}

TEST(FirstDisk, ThatIsEmptyFoundsNoRingOverTheOtherDisks) {
  Cluster bed(1, {.arc_bits = 0, .further_disks = 1});
  bed.power_off_all();
  bed.ring.disk(0).wipe_first();
  bed.reboot({0});
  EXPECT_FALSE(bed.ring.serving(0));
  EXPECT_FALSE(bed.ring.disk(0).visible()->get(keys::node("ring")));
}

}  // namespace
}  // namespace chordfs
