#include "daemon/store/records/checked_iterator.h"

#include <gtest/gtest.h>
#include <rocksdb/snapshot.h>
#include <rocksdb/utilities/stackable_db.h>

#include "tests/daemon/store/temporary_directory.h"

namespace chordfs {
namespace {

/// Iterators that heed range tombstones end at "c" without an error, as after a transient read error.
class ShortScans final : public rocksdb::StackableDB {
 public:
  using StackableDB::NewIterator;
  using StackableDB::StackableDB;
  rocksdb::Iterator* NewIterator(const rocksdb::ReadOptions& options, rocksdb::ColumnFamilyHandle* family) override {
    auto changed = options;
    has_witness |= options.ignore_range_deletions;
    if (!options.ignore_range_deletions) changed.iterate_upper_bound = &end_;
    return db_->NewIterator(changed, family);
  }

  bool has_witness = false;

 private:
  const rocksdb::Slice end_ = "c";
};

TEST(CheckedIterator, NoticesAMissingRecordBehindARangeTombstone) {
  const TemporaryDirectory directory;
  rocksdb::Options options;
  options.create_if_missing = true;
  rocksdb::DB* plain = nullptr;
  ASSERT_TRUE(rocksdb::DB::Open(options, directory.path().string(), &plain).ok());
  ShortScans db(plain);
  for (const auto* key : {"a", "b", "c"}) ASSERT_TRUE(plain->Put({}, key, "value").ok());
  ASSERT_TRUE(plain->DeleteRange({}, plain->DefaultColumnFamily(), "b", "c").ok());
  rocksdb::ManagedSnapshot snapshot(plain);
  rocksdb::ReadOptions read;
  read.snapshot = snapshot.snapshot();

  CheckedIterator at(db, read, "a");
  ASSERT_TRUE(at.valid());
  at.next();
  // Versions of RocksDB that drop no errors are not checked.
  EXPECT_EQ(at.status().IsIOError(), db.has_witness);
}

}  // namespace
}  // namespace chordfs
