#include "daemon/main/identity_note.h"

#include <gtest/gtest.h>

#include <fstream>

#include "tests/daemon/store/temporary_directory.h"

namespace chordfs::test {
namespace {

namespace fs = std::filesystem;

struct IdentityNoteTest : testing::Test {
  IdentityNoteTest() { fs::create_directories(data); }
  IdentityNote note() const { return {top.path() / "notes", data}; }

  TemporaryDirectory top;
  fs::path data = top.path() / "around" / "data";
  Served served{.ring = Uuid(0xfd5045a9'00000000, 1), .peers = {{"127.0.0.1", 6001}, {"fd00::1", 6002}}};
};

TEST_F(IdentityNoteTest, SaysWhatWasServedThoughTheDirectoryIsGone) {
  EXPECT_FALSE(note().read().value());
  ASSERT_TRUE(note().write(served));
  fs::remove_all(data);
  const auto noted = note().read().value();
  ASSERT_TRUE(noted);
  EXPECT_EQ(noted->served, served);
  EXPECT_EQ(noted->not_mounted, "");
  EXPECT_EQ(noted->at.size(), std::string("2026-12-20 16:40").size());
}

TEST_F(IdentityNoteTest, IsOfOneDirectoryHoweverItIsTyped) {
  ASSERT_TRUE(note().write(served));
  EXPECT_TRUE(IdentityNote(top.path() / "notes", data.string() + "/").read().value());
  EXPECT_TRUE(IdentityNote(top.path() / "notes", data / ".." / "data").read().value());
  EXPECT_FALSE(IdentityNote(top.path() / "notes", top.path() / "around" / "other").read().value());
}

TEST_F(IdentityNoteTest, CountsNoMoreWhereAllAroundWasDeleted) {
  ASSERT_TRUE(note().write(served));
  fs::remove_all(data.parent_path());
  EXPECT_FALSE(note().read().value());
  fs::create_directories(data);
  EXPECT_FALSE(note().read().value());
}

TEST_F(IdentityNoteTest, ADamagedOneIsNamed) {
  ASSERT_TRUE(note().write(served));
  const auto file = fs::directory_iterator(top.path() / "notes")->path();
  std::ofstream(file, std::ios::trunc) << "ring fd50\n";
  const auto read = note().read();
  ASSERT_EQ(read.code(), Errc::corrupt);
  EXPECT_NE(read.error().context.find(file.string()), std::string::npos);
}

TEST_F(IdentityNoteTest, TheNumberOfNotesIsBounded) {
  for (std::size_t i = 0; i < kNotesMax + 5; ++i) {
    const auto one = top.path() / "around" / std::to_string(i);
    fs::create_directories(one);
    ASSERT_TRUE(IdentityNote(top.path() / "notes", one).write(served));
  }
  const auto notes = std::distance(fs::directory_iterator(top.path() / "notes"), fs::directory_iterator());
  EXPECT_EQ(static_cast<std::size_t>(notes), kNotesMax);
}

}  // namespace
}  // namespace chordfs::test
