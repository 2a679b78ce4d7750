#include "tools/cli/reports/file_check.h"

#include <gmock/gmock.h>

#include "tests/fuse/fs/mounts.h"

namespace chordfs::cli {
namespace {

using CheckFiles = FileSystemTest;

TEST_F(CheckFiles, NamesTheFileWhoseBlockNoNodeHas) {
  const std::string contents(3U << 20, 'x');
  const auto dir = a.make_directory(root, "dir").ino();
  a.save(root, "small", "text");
  a.save(root, "whole", contents);
  a.save(dir, "damaged", contents);
  EXPECT_THAT(*b.run(check_files(b.files())), testing::IsEmpty());

  const auto ino = a.ino(dir, "damaged");
  wire::Query query;
  query.mutable_read_map()->set_ino(ino);
  query.mutable_read_map()->set_length(contents.size());
  const auto block = b.run(b.client().query(b.client().arc_of_ino(ino), query))->extents(1).block();
  const auto arc = b.client().arc_of_block(block);
  ASSERT_TRUE(b.run(b.client().drop_blocks(arc, {block})));
  const auto findings = *b.run(check_files(b.files()));
  ASSERT_THAT(findings, testing::ElementsAre(Finding{Finding::Kind::block_lost, arc, "", hex(block)}));
  EXPECT_EQ(ino_of(findings[0]), ino);
  // The fixture checks at the end that every file has its blocks.
  ASSERT_TRUE(a.resize(ino, 0));
}

}  // namespace
}  // namespace chordfs::cli
