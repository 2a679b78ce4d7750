#pragma once
// CheckedIterator is a RocksDB iterator that reports every table block that it could not read.
//
// RocksDB 7.7 to 8.5 drop that error while they handle range tombstones, and go on without the rest of the table's
// level (facebook/rocksdb#11782 and #11786). A block that is merely not cached does the same to a scan of
// kBlockCacheTier. So with these versions a second iterator runs alongside, which ignores range tombstones and keeps
// its errors.

#include <rocksdb/db.h>

#include <cstdint>
#include <memory>
#include <utility>

namespace chordfs {

class CheckedIterator {
 public:
  /// `options` must name a snapshot, and outlive this.
  CheckedIterator(rocksdb::DB& db, const rocksdb::ReadOptions& options, const rocksdb::Slice& from);

  void next();
  bool valid() const { return is_valid_; }
  const rocksdb::Status& status() const { return status_; }
  rocksdb::Slice key() const { return key_; }
  rocksdb::Slice value() const { return (witness_ ? witness_ : records_)->value(); }
  /// Returns how many records under range tombstones were stepped over since the last call.
  std::uint64_t take_skipped() { return std::exchange(skipped_, 0); }

 private:
  bool has_witness_failed();
  void settle();
  /// Brings the witness to the current record.
  rocksdb::Status check();

  rocksdb::DB& db_;
  const rocksdb::ReadOptions& options_;
  std::unique_ptr<rocksdb::Iterator> records_, witness_;
  std::uint64_t skipped_ = 0;
  rocksdb::Status status_;
  rocksdb::Slice key_;
  bool is_valid_ = false;
};

}  // namespace chordfs
