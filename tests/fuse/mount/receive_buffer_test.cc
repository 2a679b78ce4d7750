#include "fuse/mount/restart/receive_buffer.h"

#include <gtest/gtest.h>

#include <vector>

namespace chordfs::mount {
namespace {

class Buffers : public testing::Test {
 protected:
  std::vector<char> memory = std::vector<char>((kSparesMax + 2) * fs::kSlabBytes);
  fs::Memos memos{memory};
  Spares spares{memos};
};

TEST_F(Buffers, AreUsedAgain) {
  auto buffer = spares.take();
  EXPECT_GT(buffer.body().size(), kWriteBytesMax);
  const auto number = buffer.number();
  spares.give(std::move(buffer));
  EXPECT_EQ(spares.take().number(), number);
  EXPECT_EQ(spares.size(), 0);
}

TEST_F(Buffers, AreKeptUpToALimit) {
  std::vector<fs::Memo> taken;
  for (std::size_t i = 0; i <= kSparesMax; ++i) taken.push_back(spares.take());
  EXPECT_TRUE(memos.complete()) << "each fits into a slab";
  for (auto& buffer : taken) spares.give(std::move(buffer));
  EXPECT_EQ(spares.size(), kSparesMax);
}

TEST_F(Buffers, SmallWriteIsCopied) {
  std::string text(kTakeOverBytesMin - 1, 'x');
  fuse_bufvec vector{.count = 1, .buf = {{.size = text.size(), .mem = text.data()}}};
  auto bytes = ReceiveBuffer(memos, Subtree(kRootIno)).written(vector);
  EXPECT_EQ(bytes.view(), text);
  EXPECT_NE(bytes.data(), text.data());
}

}  // namespace
}  // namespace chordfs::mount
