// These tests compare what a mount charges to a quota with what the arc counts.
#include "fuse/fs/core/transactions.h"
#include "proto/base/range_set.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/preallocation.h"
#include "tests/fuse/fs/forwarding_client.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs {
namespace {

/// The arc grants only what a call needs, so that a new limit holds at once.
class QuotaClient final : public ForwardingClient {
 public:
  explicit QuotaClient(Client& client) : ForwardingClient(client) {}

  bool has_quotas() const override { return true; }
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    for (auto& step : *transaction.mutable_parts(0)->mutable_steps()) {
      if (step.has_set_ceiling() && !takes_grants) step.mutable_set_ceiling()->set_wants_more(false);
      if (step.has_allocate() && is_before_level_8) step.mutable_allocate()->clear_keep_preallocated();
    }
    return ForwardingClient::send(std::move(transaction), std::move(how));
  }
  /// The only arc has nothing to settle.
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) override {
    if (query.has_read_map() && has_short_pages) query.mutable_read_map()->set_extents_max(2);
    if (!query.has_settle()) co_return co_await ForwardingClient::look(arc, std::move(query));
    wire::QueryAnswer answer;
    answer.add_led(arc);
    co_return answer;
  }

  bool is_before_level_8 = false, takes_grants = false, has_short_pages = false;
};

class QuotaCharges : public testing::Test {
 protected:
  /// Two files get the same changes: the one outside the quota tells what the arc counts for them.
  struct Twin {
    Ino ino = 0;
    Handle handle = 0;
  };
  struct Change {
    std::function<Errc(const Twin&)> apply;
    std::optional<RangeSet::Range> written;
  };

  void SetUp() override {
    ASSERT_TRUE(world.run(files.start("charged")));
    dir = other.make_directory(kRootIno, "limited").ino();
    set_limit(1);
  }
  void TearDown() override { world.run(files.stop()); }

  Twin create(Ino parent, const std::string& name) {
    const auto ino = other.make_file(parent, name).ino();
    return {ino, world.run(files.open(ino))->handle};
  }
  std::uint64_t used(const Twin& file) {
    EXPECT_TRUE(world.run(files.flush(file.handle)));
    return used_bytes(other.attr(file.ino));
  }
  void set_limit(std::uint64_t bytes) {
    wire::Step step;
    step.mutable_set_quota()->set_dir(dir);
    *step.mutable_set_quota()->mutable_limit() = wire::amount_of(bytes, 0);
    ASSERT_TRUE(world.run(other.client().transact(fs::transaction_of(other.client(), dir, step))));
  }
  Errc write(const Twin& file, std::uint64_t offset, std::uint64_t length) {
    return world.run(files.write(file.handle, offset, Bytes::take(std::string(length, 'x')))).code();
  }
  Errc allocate(const Twin& file, std::uint64_t offset, std::uint64_t length, Allocate how) {
    return world.run(files.allocate(file.handle, offset, length, how)).code();
  }
  Change random_change(Rng& rng, std::uint64_t scale, const Twin& source, std::uint64_t size) {
    const auto offset = rng.below(4 * scale), length = 1 + rng.below(scale), from = rng.below(3 * scale);
    const auto how =
        std::array{Allocate::extend, Allocate::keep, Allocate::hole, Allocate::hole, Allocate::zero}[rng.below(5)];
    const auto kind = rng.below(9);
    const auto apply = [=, this](const Twin& file) {
      if (kind < 3) return write(file, offset, length);
      if (kind < 6) return allocate(file, offset, length, how);
      if (kind == 6) return world.run(files.copy(source.handle, from, file.handle, offset, scale)).code();
      if (kind == 7) return world.run(files.append(file.handle, 0, Bytes::take(std::string(length, 'y')))).code();
      SetAttributes resize;
      resize.size = offset;
      return world.run(files.set_attributes(file.ino, resize)).code();
    };
    if (kind == 7) return {apply, RangeSet::Range{size, size + length}};
    return {apply, kind < 3 ? std::optional(RangeSet::Range{offset, offset + length}) : std::nullopt};
  }

  World world{1};
  LocalRing ring{ArcMap(0)};
  Mount other{world, ring, "other"};
  LocalClient local{world.runtime(), ring};
  QuotaClient client{local};
  FileSystem files{client};
  Ino dir = 0;
};

TEST_F(QuotaCharges, AChangeIsRefusedExactlyIfWhatTheArcCountsDoesNotFit) {
  Rng rng(7);
  const auto filler = create(dir, "filler"), source = create(kRootIno, "source");
  ASSERT_EQ(write(filler, 0, 1), Errc::ok);
  auto others = used(filler);
  for (int i = 0; i < 12; ++i) ASSERT_EQ(write(source, rng.below(400'000), 1 + rng.below(30'000)), Errc::ok);
  for (int round = 0; round < 30; ++round) {
    const auto scale = std::array<std::uint64_t, 3>{1000, 3000, 100'000}[round % 3];
    const auto free = create(kRootIno, std::to_string(round)), limited = create(dir, std::to_string(round));
    for (int step = 0; step < 15; ++step) {
      SCOPED_TRACE(testing::Message() << "round " << round << ", step " << step);
      const auto attr = other.attr(free.ino);
      const auto [change, written] = random_change(rng, scale, source, attr.size());
      const bool is_promised = written && not_preallocated(attr, written->from, written->to) == 0;
      const auto before = used(free);
      const auto outcome = change(free);
      const auto after = used(free);
      if (after > before && !is_promised) {
        set_limit(others + after - 1);
        ASSERT_NE(change(limited), Errc::ok);
        ASSERT_EQ(used(limited), before);
      }
      set_limit(others + std::max(before, after));
      ASSERT_EQ(change(limited), outcome);
      ASSERT_EQ(used(limited), after);
    }
    others += used(limited);
  }
}

TEST_F(QuotaCharges, DirtyDataIsNotChargedTwice) {
  const auto file = create(dir, "file");
  set_limit(4010);
  EXPECT_EQ(write(file, 4000, 10), Errc::ok);
  EXPECT_EQ(write(file, 100, 10), Errc::ok);
  EXPECT_EQ(write(file, 4005, 6), Errc::over_quota);
  EXPECT_EQ(used(file), 4010);
}

TEST_F(QuotaCharges, AnOverwriteAtTheLimitFindsItsBytesOnEachPageOfTheMap) {
  const auto file = create(dir, "file");
  set_limit(50'000);
  for (std::uint64_t i = 1; i <= 5; ++i) {
    ASSERT_EQ(write(file, i * 10'000, 10'000), Errc::ok);
    ASSERT_EQ(used(file), i * 10'000);
  }
  client.has_short_pages = true;
  EXPECT_EQ(write(file, 9'999, 50'001), Errc::over_quota);
  EXPECT_EQ(write(file, 10'000, 50'000), Errc::ok);
}

TEST_F(QuotaCharges, AWriteIntoAPreallocatedRangeIsNeverRefused) {
  const auto file = create(dir, "file");
  set_limit(1000);
  ASSERT_EQ(allocate(file, 2000, 1000, Allocate::keep), Errc::ok);
  EXPECT_EQ(write(file, 2000, 1000), Errc::ok);
}

TEST_F(QuotaCharges, ALargeRequestGetsTheGrantOfABusyMount) {
  constexpr std::uint64_t kLimit = 1'000'000;
  const auto large = create(dir, "large");
  const auto log = other.make_file(dir, "log").ino();
  set_limit(kLimit);
  QuotaClient busy_client(other.client());
  busy_client.takes_grants = true;
  FileSystem busy(busy_client);
  ASSERT_TRUE(world.run(busy.start("busy")));
  const auto handle = world.run(busy.open(log))->handle;
  bool is_over = false, has_ended = false;
  const auto trickle = [&]() -> awaitable<void> {
    std::uint64_t at = 0;
    while (!is_over) {
      EXPECT_TRUE(co_await busy.write(handle, at++, Bytes::copy("x")));
      co_await world.runtime().sleep(20ms);
    }
    has_ended = true;
  };
  world.spawn("trickle", trickle());
  world.run_for(1s);
  EXPECT_EQ(allocate(large, 0, kLimit / 10 * 8, Allocate::extend), Errc::ok);
  is_over = true;
  EXPECT_TRUE(world.run_until([&] { return has_ended; }, 60s));
  world.run(busy.stop());
}

TEST_F(QuotaCharges, TheHolesOfACopyKeepPreallocatedRanges) {
  constexpr std::uint64_t kSize = 1U << 20;
  const auto source = create(kRootIno, "source");
  ASSERT_EQ(write(source, kSize - 10'000, 10'000), Errc::ok);
  for (const bool is_old : {false, true}) {
    client.is_before_level_8 = is_old;
    const auto image = create(kRootIno, is_old ? "old" : "new");
    ASSERT_EQ(allocate(image, 0, kSize / 2, Allocate::extend), Errc::ok);
    ASSERT_EQ(world.run(files.copy(source.handle, 0, image.handle, 0, kSize)).value_or(0), kSize);
    EXPECT_EQ(used(image), kSize / 2 + 10'000);
  }
}

}  // namespace
}  // namespace chordfs
