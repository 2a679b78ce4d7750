// Leases of mounts that are gone, on whole nodes in a virtual world.
#include "daemon/node/leases.h"

#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <functional>
#include <utility>

#include "tools/sim/load/mount_program.h"

namespace chordfs {
namespace {

/// Mounts the ring, does its work there and unmounts.
class Visitor final : public MountProgram {
 public:
  using Work = std::function<awaitable<void>(FileSystem&)>;
  Visitor(RingWorld& ring, Runtime& runtime, Transport& transport, Work work)
      : MountProgram(ring, runtime, transport), work_(std::move(work)) {}

  awaitable<void> run() override {
    EXPECT_TRUE(co_await mount("visitor"));
    co_await work_(files_);
    co_await unmount();
    done_ = true;
  }
  bool done() const { return done_; }

 private:
  const Work work_;
  bool done_ = false;
};

class LeasesOfTheGone : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }
  void SetUp() override {
    ring_.found();
    for (int i = 1; i < 3; ++i) ring_.add_node({0});
    ASSERT_EQ(ring_.settle(60s), "");
  }
  void TearDown() override {
    for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
  }
  void visit(Visitor::Work work) { wait_for(begin_visit(std::move(work))); }
  SimHost& begin_visit(Visitor::Work work) {
    auto& host = ring_.world().add_host({.program = [this, work](Runtime& runtime, Transport& transport) {
      return std::make_unique<Visitor>(ring_, runtime, transport, work);
    }});
    host.start();
    return host;
  }
  void wait_for(SimHost& host) {
    const auto until = ring_.world().now() + 60s;
    while (!host.program_as<Visitor>().done() && ring_.world().now() < until) ring_.world().run_for(10ms);
    EXPECT_TRUE(host.program_as<Visitor>().done());
    host.power_off();
  }

  RingWorld ring_{{.seed = GetParam()}};
};

// The first mount has told the nodes that it is gone. Nobody waits for its leases to run out.
TEST_P(LeasesOfTheGone, HoldUpNobody) {
  const NewObject directory{.type = wire::FILE_DIRECTORY, .mode = 0777, .target = {}};
  Ino dir = 0;
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto made = co_await files.make(kRootIno, "directory", directory, {});
    EXPECT_TRUE(made);
    dir = made ? made->ino() : 0;
    // The first answer from a node comes without a lease.
    for (int i = 0; i < 3; ++i) {
      EXPECT_TRUE(co_await files.read_directory(dir, 0, 10, true));
      co_await ring_.world().runtime().sleep(100ms);
    }
  });
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto asked = ring_.world().now();
    EXPECT_TRUE(co_await files.make(dir, "another", directory, {}));
    EXPECT_LT(ring_.world().now() - asked, kLeaseFor / 4);
  });
}

// A listing brings leased attributes of more files than the program is shown.
TEST_P(LeasesOfTheGone, AnOpenFileIsReadAnewThoughAListingHasBroughtItsAttributes) {
  Ino ino = 0;
  bool written = false;
  auto& reader = begin_visit([&](FileSystem& files) -> awaitable<void> {
    for (const auto* name : {"one", "other"}) EXPECT_TRUE(co_await files.make(kRootIno, name, {}, {}));
    const auto entries = co_await files.read_directory(kRootIno, 0, 2, false);
    const auto opened = co_await files.open(entries->back().ino);
    ino = opened->attr.ino();
    while (!written) co_await files.client().runtime().sleep(1s);
    EXPECT_TRUE(co_await files.read_directory(kRootIno, 0, 1, true));
    EXPECT_EQ((co_await files.read(opened->handle, 0, 10))->view(), "new");
  });
  ASSERT_TRUE(ring_.world().run_until([&] { return ino != 0; }, 60s));
  visit([&](FileSystem& files) -> awaitable<void> {
    const auto opened = co_await files.open(ino);
    EXPECT_TRUE(co_await files.write(opened->handle, 0, Bytes::copy("new")));
  });
  written = true;
  wait_for(reader);
}

INSTANTIATE_TEST_SUITE_P(Sim, LeasesOfTheGone, testing::Range<std::uint64_t>(1, 21));

}  // namespace
}  // namespace chordfs
