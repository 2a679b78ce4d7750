#include "daemon/store/records/checked_iterator.h"

#include <rocksdb/version.h>

#include <string>

namespace chordfs {

namespace {
constexpr bool kIteratorsDropErrors = std::pair(ROCKSDB_MAJOR, ROCKSDB_MINOR) < std::pair(8, 6);

rocksdb::Status skipped_table() {
  return rocksdb::Status::IOError("a scan could not read a table");
}
}  // namespace

CheckedIterator::CheckedIterator(rocksdb::DB& db, const rocksdb::ReadOptions& options, const rocksdb::Slice& from)
    : db_(db), options_(options), records_(db.NewIterator(options)) {
  if (kIteratorsDropErrors) {
    auto plain = options;
    plain.ignore_range_deletions = true;
    witness_.reset(db.NewIterator(plain));
    witness_->Seek(from);
  }
  if (has_witness_failed()) return;
  records_->Seek(from);
  settle();
}

void CheckedIterator::next() {
  is_valid_ = false;
  // The witness goes first, and pins in the cache what the other needs.
  if (witness_) witness_->Next();
  if (has_witness_failed()) return;
  records_->Next();
  settle();
}

bool CheckedIterator::has_witness_failed() {
  if (witness_ && !witness_->Valid()) status_ = witness_->status();
  return !status_.ok();
}

void CheckedIterator::settle() {
  is_valid_ = records_->Valid();
  if (is_valid_) key_ = records_->key();
  if (is_valid_ && witness_ && witness_->Valid() && witness_->key() == key_) return;
  status_ = check();
  is_valid_ = is_valid_ && status_.ok();
}

rocksdb::Status CheckedIterator::check() {
  if (!witness_ || (!records_->Valid() && !records_->status().ok())) return records_->status();
  const auto is_behind = [&] {
    return witness_->Valid() && (!records_->Valid() || witness_->key().compare(records_->key()) < 0);
  };
  const bool in_memory = options_.read_tier == rocksdb::kBlockCacheTier;
  const auto disagreement = [&] { return in_memory ? rocksdb::Status::Incomplete() : skipped_table(); };
  for (; is_behind(); witness_->Next()) {
    if (++skipped_ > options_.max_skippable_internal_keys && in_memory) return rocksdb::Status::Incomplete();
    // The record must lie under a range tombstone, unless an error has hit only one of the two iterators.
    std::string value;
    if (auto found = db_.Get(options_, witness_->key(), &value); !found.IsNotFound())
      return found.ok() ? disagreement() : found;
  }
  if (witness_->Valid()) return witness_->key() == records_->key() ? rocksdb::Status::OK() : disagreement();
  return witness_->status().ok() && records_->Valid() ? disagreement() : witness_->status();
}

}  // namespace chordfs
