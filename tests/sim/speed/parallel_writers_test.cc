// Programs of one mount that create files in different arcs keep their batches, and the order of their changes.
#include <algorithm>
#include <set>
#include <vector>

#include "proto/base/at_once.h"
#include "tests/sim/speed/bed.h"

namespace chordfs {
namespace {

constexpr std::size_t kWriters = 16, kCreates = 8000, kCreatesPerPause = 20;
constexpr Duration kThinkTime = 100us;

class ParallelWriters : public testing::TestWithParam<Duration> {
 protected:
  void SetUp() override {
    std::set<ArcNumber> arcs;
    while (homes_.size() <= kWriters) {
      const auto home = bed_.make_directory(kRootIno, std::to_string(++names_));
      if (arcs.insert(bed_.ring().map().arc_of(Id::from_top(home))).second) homes_.push_back(home);
    }
    bed_.run([&](FileSystem& files) { return create(files, homes_.size(), 3 * homes_.size()); });
    created_.clear();
  }
  awaitable<Result<void>> create_one(FileSystem& files, Ino home) {
    const auto name = std::to_string(++names_);
    CO_TRY_VOID(co_await files.make(home, name, {}, {}));
    created_.emplace_back(home, name);
    co_return Result<void>();
  }
  awaitable<Result<void>> create(FileSystem& files, std::size_t writers, std::size_t count) {
    auto& runtime = files.client().runtime();
    CO_TRY_VOID(co_await at_once(runtime, writers, writers, [&](std::size_t writer) -> awaitable<Result<void>> {
      for (std::size_t i = 0; i < count / writers; ++i) {
        CO_TRY_VOID(co_await create_one(files, homes_[writer]));
        co_await runtime.sleep(i % kCreatesPerPause == kCreatesPerPause - 1 ? pause_ : kThinkTime);
      }
      co_return Result<void>();
    }));
    co_return co_await files.flush_journal();
  }
  void begin_to_create(std::size_t count) {
    bed_.mount().begin(
        [this, count](FileSystem& files) -> awaitable<void> { std::ignore = co_await create(files, kWriters, count); });
    bed_.wait(1s);
  }

  /// Expects that all writers together are as fast as one, and returns their requests for a file.
  double requests_at_speed_of_one(Duration pause) {
    pause_ = pause;
    const auto began = bed().now();
    bed().run([&](FileSystem& files) { return create(files, 1, kCreates / 2); });
    const auto alone = 2 * (bed().now() - began);
    const auto began_together = bed().now();
    const auto requests =
        bed().count("requests to arcs", [&](FileSystem& files) { return create(files, kWriters, kCreates); });
    EXPECT_LE(bed().now() - began_together, alone * 11 / 10);
    return requests / kCreates;
  }

  SpeedBed& bed() { return bed_; }
  Ino home(std::size_t writer) const { return homes_.at(writer); }
  const std::vector<std::pair<Ino, std::string>>& created() const { return created_; }

 private:
  SpeedBed bed_{{.arc_bits = 6, .disk = {.latency = {.sync = GetParam()}}}};
  std::vector<Ino> homes_;
  std::vector<std::pair<Ino, std::string>> created_;
  std::size_t names_ = 0;
  Duration pause_ = kThinkTime;
};

TEST_P(ParallelWriters, AreAsFastAsOneAndShareRequests) {
  EXPECT_LE(requests_at_speed_of_one(kThinkTime), 0.05);
}

TEST_P(ParallelWriters, KeepTheirTurnWhileTheyWaitForAProcessor) {
  EXPECT_LE(requests_at_speed_of_one(4ms), 0.1);
}

TEST_P(ParallelWriters, LetALightUserGoFirst) {
  begin_to_create(4 * kCreates);
  Duration longest{};
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (int i = 0; i < 10; ++i) {
      const auto began = bed().now();
      CO_TRY_VOID(co_await create_one(files, home(kWriters)));
      longest = std::max(longest, bed().now() - began);
      co_await files.client().runtime().sleep(70ms);
    }
    co_return Result<void>();
  });
  EXPECT_LE(longest, 30ms + 4 * GetParam()) << "one time slice, and not a round of 16";
}

TEST_P(ParallelWriters, LeaveAPrefixOfTheirChangesWhenTheMachineDies) {
  begin_to_create(4 * kCreates);
  bed().mount().die();
  bed().remount();
  std::vector<bool> exists;
  bed().run([&](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto& [home, name] : created()) exists.push_back((co_await files.lookup(home, name)).has_value());
    co_return Result<void>();
  });
  EXPECT_TRUE(std::ranges::is_sorted(exists, std::greater()));
  EXPECT_GT(std::ranges::count(exists, true), 1000);
  EXPECT_LE(std::ranges::count(exists, false), 50ms / kThinkTime);
}

TEST_P(ParallelWriters, AllFailAtTheirTimeoutInAnOutage) {
  constexpr Duration kTimeout = 5s;
  const auto cut_at = bed().now() + 1s;
  bed().mount().begin([&](FileSystem& files) -> awaitable<void> {
    files.client().set_timeout(kTimeout);
    auto& runtime = files.client().runtime();
    std::ignore = co_await at_once(runtime, kWriters, kWriters, [&](std::size_t writer) -> awaitable<Result<void>> {
      while (co_await create_one(files, home(writer))) co_await runtime.sleep(kThinkTime);
      EXPECT_GE(bed().now(), cut_at + kTimeout - 1s);
      EXPECT_LE(bed().now(), cut_at + 3 * kTimeout);
      co_return Result<void>();
    });
  });
  bed().wait(cut_at - bed().now());
  bed().mount().cut_off();
  bed().mount().wait();
}

INSTANTIATE_TEST_SUITE_P(Syncs, ParallelWriters, testing::Values(Duration(1ms), Duration(10ms)));

}  // namespace
}  // namespace chordfs
