#pragma once
// NamedWorld: a World of four arcs in which names come and go as a mount sends them, with their places. A test fails at
// its end unless the filesystem is sound.

#include <gtest/gtest.h>

#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/names.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

wire::NamePlace place_of(std::uint64_t dir, std::string_view name);

class NamedWorld : public ::testing::Test {
 protected:
  void TearDown() override { EXPECT_EQ(world_.broken(), ""); }

  /// Executes each step in the arc of this inode; all in one log entry if that is the same arc.
  void both(std::uint64_t dir, const wire::Step& of_entry, std::uint64_t ino, const wire::Step& of_inode);
  std::uint64_t make(std::uint32_t arc, std::uint64_t dir, const std::string& name,
                     wire::FileType type = wire::FILE_REGULAR);
  void grow(std::uint64_t ino, std::uint64_t offset, std::uint64_t block_number);  ///< By kMegabyte.
  void add_link(std::uint64_t ino, std::uint64_t dir, const std::string& name, bool revives = false);
  void remove_name(std::uint64_t dir, const std::string& name);  ///< Into the trash.
  void move(std::uint64_t from, const std::string& name, std::uint64_t to);
  /// Does what the leaders do until no sum changes. Each note comes twice. Returns the notes.
  std::vector<wire::SumNote> settle();
  /// Bytes and files below it, after settle().
  std::pair<std::uint64_t, std::uint64_t> sum(std::uint64_t dir);
  wire::QueryAnswer usage(std::uint32_t arc) const;

  static constexpr std::uint64_t kMegabyte = 1 << 20;
  World world_{2};

 private:
  std::uint64_t made_ = 100;
};

}  // namespace chordfs::tree_test
