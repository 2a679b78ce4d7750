// Files that are read in random order, and do not fit into the cache together, cross the network about once.
#include <vector>

#include "tests/sim/speed/bed.h"

namespace chordfs {
namespace {

struct TrainingSet {
  std::size_t directories = 0, files_each = 0, file_bytes = 0;
  double bytes_per_byte_max = 0;
};

class ShuffledReads : public testing::TestWithParam<TrainingSet> {
 protected:
  using Files = std::vector<std::pair<Ino, std::string>>;

  void SetUp() override {
    const auto top = bed_.make_directory(kRootIno, "set");
    for (std::size_t i = 0; i < GetParam().directories; ++i) {
      const auto dir = bed_.make_directory(top, std::to_string(i));
      bed_.run([&](FileSystem& files) -> awaitable<Result<void>> {
        for (std::size_t file = 0; file < GetParam().files_each; ++file)
          CO_TRY_VOID(co_await make_file(files, dir, std::to_string(file), GetParam().file_bytes, 'x'));
        CO_TRY(const auto entries, co_await files.read_directory(dir, 0, GetParam().files_each, false));
        for (const auto& entry : entries) listed_.emplace_back(dir, entry.name);
        co_return Result<void>();
      });
    }
    remount();
  }

  struct Cost {
    double bytes_per_byte = 0, waits_per_file = 0;
  };
  /// A walk lists each directory before it reads the first file.
  Cost read(const Files& order) {
    const bool is_walk = &order == &listed_;
    const auto& replies = bed_.ring().world().network().counters().replies;
    const auto before = replies.bytes;
    double waits = 0;
    bed_.run([&](FileSystem& files) -> awaitable<Result<void>> {
      for (Ino last = 0; const auto& [dir, name] : order) {
        if (is_walk && std::exchange(last, dir) != dir) {
          CO_TRY_VOID(co_await files.get_attributes(dir));
          CO_TRY_VOID(co_await files.read_directory(dir, 0, GetParam().files_each, false));
        }
        const auto began = bed_.now();
        CO_TRY(const auto attr, co_await files.lookup(dir, name));
        CO_TRY_VOID(co_await contents_of(files, attr.ino()));
        waits += bed_.now() > began ? 1 : 0;
        co_await files.client().runtime().sleep(200us);
      }
      co_return Result<void>();
    });
    const auto count = static_cast<double>(order.size());
    return {static_cast<double>(replies.bytes - before) / count / static_cast<double>(GetParam().file_bytes),
            waits / count};
  }
  void remount() { bed_.remount(kCacheBytesMin); }
  const Files& listed() const { return listed_; }
  Files shuffled() const {
    auto order = listed_;
    Rng rng(1);
    for (auto i = order.size() - 1; i > 0; --i) std::swap(order[i], order[rng.next() % (i + 1)]);
    return order;
  }

 private:
  SpeedBed bed_;
  Files listed_;
};

TEST_P(ShuffledReads, FetchLittleThatIsNotReadAndLeavePrefetchingToALaterWalk) {
  const auto fresh = read(listed());
  remount();
  EXPECT_LE(read(shuffled()).bytes_per_byte, GetParam().bytes_per_byte_max);
  read(listed());
  EXPECT_LE(read(listed()).waits_per_file, fresh.waits_per_file + 0.1) << "prefetching has resumed";
}

INSTANTIATE_TEST_SUITE_P(Sets, ShuffledReads,
                         testing::Values(TrainingSet{20, 100, 32'000, 1.3}, TrainingSet{20, 500, 2'000, 2.5}));

}  // namespace
}  // namespace chordfs
