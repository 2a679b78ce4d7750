#include "proto/tree/records/seldom.h"

#include <gtest/gtest.h>

#include "proto/state/memory_records.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

class Seldom : public ::testing::Test, public Records {
 protected:
  std::optional<std::string> get(std::string_view key) const override {
    ++questions;
    return stored.get(key);
  }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    ++questions;
    stored.scan(from, to, visit);
  }

  MemoryRecords stored;
  mutable int questions = 0;
  const SeldomRecords records{*this};
};

TEST_F(Seldom, AnArcWithoutLocksIsAskedAFewTimes) {
  stored.put(inode_key(7), "inode");
  for (std::uint64_t ino = 1; ino < 100; ++ino) EXPECT_FALSE(has_any(records, lock_pages_key(ino)));
  EXPECT_EQ(questions, SeldomRecords::kQuestionsFirst);
  int found = 0;
  records.scan("H", "J", [&](std::string_view, std::string_view) { return ++found > 0; });
  EXPECT_EQ(found, 1);
}

TEST_F(Seldom, OneLockAmongManyInodesIsFound) {
  stored.put(inode_lock_key(90), "holder");
  for (std::uint64_t ino = 1; ino < 100; ++ino) EXPECT_EQ(records.get(inode_lock_key(ino)).has_value(), ino == 90);
}

}  // namespace chordfs::tree
