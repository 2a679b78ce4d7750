// Files that are read in random order, and do not fit into the cache together, cross the network about once.
#include <vector>

#include "fuse/fs/cache/prefetch_budget.h"
#include "tests/sim/speed/bed.h"

namespace chordfs {
namespace {

struct TrainingSet {
  std::size_t directories = 0, files_each = 0, file_bytes = 0;
  double bytes_per_byte_max = 0;
};

class ShuffledReads : public testing::TestWithParam<TrainingSet> {
 protected:
  void SetUp() override {
    const auto top = bed_.make_directory(kRootIno, "set");
    for (std::size_t i = 0; i < GetParam().directories; ++i) {
      const auto dir = bed_.make_directory(top, std::to_string(i));
      bed_.run([&](FileSystem& files) -> awaitable<Result<void>> {
        for (std::size_t file = 0; file < GetParam().files_each; ++file) {
          CO_TRY_VOID(co_await make_file(files, dir, std::to_string(file), GetParam().file_bytes, 'x'));
          files_.emplace_back(dir, std::to_string(file));
        }
        co_return Result<void>();
      });
    }
    bed_.remount(kCacheBytesMin);
  }

  /// Returns the bytes on the network for each byte that is read.
  double read_shuffled() {
    Rng rng(1);
    for (auto i = files_.size() - 1; i > 0; --i) std::swap(files_[i], files_[rng.next() % (i + 1)]);
    const auto& replies = bed_.ring().world().network().counters().replies;
    const auto before = replies.bytes;
    bed_.run([&](FileSystem& files) -> awaitable<Result<void>> {
      for (const auto& [dir, name] : files_) {
        CO_TRY_VOID(co_await files.get_attributes(dir));
        CO_TRY(const auto attr, co_await files.lookup(dir, name));
        CO_TRY_VOID(co_await contents_of(files, attr.ino()));
        co_await files.client().runtime().sleep(500us);
      }
      co_return Result<void>();
    });
    return static_cast<double>(replies.bytes - before) / static_cast<double>(files_.size() * GetParam().file_bytes);
  }

 private:
  SpeedBed bed_;
  std::vector<std::pair<Ino, std::string>> files_;
};

TEST_P(ShuffledReads, FetchLittleInVain) {
  EXPECT_LE(read_shuffled(), GetParam().bytes_per_byte_max);
}

// Pages of attributes are outside the budget, and weigh more beside tiny files.
INSTANTIATE_TEST_SUITE_P(Sets, ShuffledReads,
                         testing::Values(TrainingSet{20, 100, 32'000, 1.3}, TrainingSet{20, 500, 2'000, 3}));

TEST(PrefetchBudget, IsDrainedByWasteAndRefilledByUse) {
  constexpr std::uint64_t kCapacity = 4U << 20, kFileBytes = 32U << 10;
  fs::PrefetchBudget budget(kCapacity);
  Ino file = 0;
  for (; budget.available() > 0; budget.note_opened(file, false)) budget.note_prefetched(++file, kFileBytes);
  EXPECT_LE(file * kFileBytes, kCapacity);
  for (int reads = 0; budget.available() < kCapacity; ++reads) {
    ASSERT_LT(reads, 500);
    budget.note_read(kFileBytes);
    if (budget.available() == 0) continue;
    budget.note_prefetched(++file, kFileBytes);
    budget.note_opened(file, true);
  }
}

}  // namespace
}  // namespace chordfs
