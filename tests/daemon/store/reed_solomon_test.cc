#include "daemon/store/blocks/reed_solomon.h"

#include <gtest/gtest.h>

#include <bit>

#include "tests/daemon/store/counting_block.h"

namespace chordfs {
namespace {

// The vectors were computed without ISA-L, from the formula in daemon/store/FORMAT.md.
TEST(ReedSolomon, ParityMatchesTheTestVectors) {
  const std::map<Layout, std::vector<std::string>> vectors{
      {{2, 1}, {"8df78ef478027309"}},
      {{4, 2}, {"5738632bd701a91e", "7e36caa5fe41bbdc"}},
      {{8, 3}, {"b8a363bea266eaa6", "abb2d41dd7396555", "a868732c3d636b0a"}},
      {{12, 4}, {"df12b5e4d02e300e", "9cce00d2b4f5a347", "d018eb26669446d8", "60d30ad9936c6e72"}}};
  for (const auto& [layout, expected] : vectors) {
    const auto fragments = *encode_block(layout, counting_block(layout.data * kFragmentBytesMin));
    std::vector<std::string> found;
    for (const auto& parity : std::span(fragments).subspan(layout.data))
      found.push_back(hex(parity.bytes.view().substr(0, 8)));
    EXPECT_EQ(found, expected) << layout.text();
  }
}

void expect_any_loss_is_survived(Layout layout) {
  const auto fragments = *encode_block(layout, counting_block(layout.data * kFragmentBytesMin + 1));
  const auto range_of = [&](std::size_t slot) { return fragments[slot].bytes.slice(4001, 131); };
  for (unsigned kept = 0; kept < 1U << layout.width(); ++kept) {
    if (std::popcount(kept) != layout.data) continue;
    std::map<std::size_t, Bytes> known;
    for (std::size_t slot = 0; slot < layout.width(); ++slot)
      if ((kept >> slot & 1U) != 0) known[slot] = range_of(slot);
    reconstruct_data(layout, known, 0, layout.data - 1U);
    for (std::size_t slot = 0; slot < layout.data; ++slot)
      ASSERT_TRUE(known[slot] == range_of(slot)) << layout.text() << " from " << kept;
  }
}

TEST(ReedSolomon, AnyKFragmentsOfEveryCodeGiveTheData) {
  for (std::uint8_t k = kDataFragmentsMin; k <= kDataFragmentsMax; ++k)
    for (std::uint8_t m = 1; m <= kParityFragmentsMax; ++m) expect_any_loss_is_survived({k, m});
}

// ISA-L's vector code differs by processor and number of outputs, and treats short inputs and tails apart.
TEST(ReedSolomon, RangesOfEveryLengthAreReconstructed) {
  const Layout layout{4, 4};
  const auto fragments = *encode_block(layout, counting_block(layout.data * kFragmentBytesMin));
  for (std::size_t lost = 1; lost <= layout.data; ++lost)
    for (std::size_t length = 1; length <= 300; ++length) {
      const auto range_of = [&](std::size_t slot) { return fragments[slot].bytes.slice(length, length); };
      std::map<std::size_t, Bytes> known;
      for (auto slot = lost; slot < layout.width(); ++slot) known[slot] = range_of(slot);
      reconstruct_data(layout, known, 0, lost - 1);
      for (std::size_t slot = 0; slot < lost; ++slot)
        ASSERT_TRUE(known[slot] == range_of(slot)) << lost << " lost, " << length << " bytes";
    }
}

TEST(ReedSolomon, FragmentsArePaddedWithZerosToWholePages) {
  const auto block = counting_block(12 * kFragmentBytesMin + 1);
  const auto fragments = *encode_block({12, 1}, block);
  std::string data;
  for (const auto& fragment : std::span(fragments).first(12)) {
    EXPECT_EQ(fragment.bytes.size(), kFragmentBytesMin + kPageBytes);
    EXPECT_EQ(fragment.crc, crc32c(fragment.bytes.view()));
    data += fragment.bytes.view();
  }
  EXPECT_TRUE(data == std::string(block.bytes.view()) + std::string(12 * kPageBytes - 1, '\0'));
}

TEST(ReedSolomon, AnAlteredBlockIsNotEncoded) {
  auto block = counting_block(100'000);
  ++block.block_crc;
  EXPECT_EQ(encode_block({2, 1}, block).code(), Errc::corrupt);
}

TEST(FragmentFile, HasTheDocumentedNameAndHeader) {
  const BlockName name{7, std::string(kBlockIdBytes, 'U'), {{4, 2}, 5}};
  EXPECT_EQ(name.file(), "420500000007" + std::string(48, '5'));
  EXPECT_EQ(BlockName::parse(name.file()).value_or(BlockName()).shard, name.shard);
  EXPECT_FALSE(BlockName::parse("420600000007" + std::string(48, '5')));

  const auto block = counting_block(0x20001);
  const auto bytes = BlockHeader::of(name, encode_block({4, 2}, block)->back())->encode(name);
  EXPECT_EQ(hex(bytes.substr(0, 40)), "4368426c0003" + name.file() + "00020001");
  EXPECT_EQ(read_u32(bytes.substr(40)), block.block_crc);
  EXPECT_EQ(BlockHeader::decode(name, bytes)->length, 0x9000U);
  EXPECT_EQ(BlockHeader::decode({name.table, name.id, {{4, 2}, 4}}, bytes).code(), Errc::corrupt);
}

}  // namespace
}  // namespace chordfs
