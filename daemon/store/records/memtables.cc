#include "daemon/store/records/memtables.h"

#include <rocksdb/memtablerep.h>
#include <rocksdb/slice_transform.h>

#include <boost/endian/conversion.hpp>
#include <cstdint>
#include <memory>
#include <string_view>

#include "daemon/store/disk.h"

namespace chordfs {

namespace {
/// Keys that agree in so many bytes are one kind of record of one arc (../FORMAT.md), and are often written in order.
constexpr std::size_t kNeighbourBytes = 6;
/// RocksDB keeps 250 bytes for each such beginning. Thousands of them would fill the memtables of a small disk.
constexpr std::size_t kBytesForHintsMin = 16U << 20;

/// The order that RocksDB gives the entries of a memtable, in one call. Its own takes three, and counts each in a
/// thread-local variable of a shared library. An entry begins with its length as a varint, the key, and a tag of 8
/// bytes, little-endian, which grows with each write (db/memtable.cc and db/dbformat.h of RocksDB 7.8).
class EntryOrder final : public rocksdb::MemTableRep::KeyComparator {
 public:
  DecodedType decode_key(const char* entry) const override { return tagged_key_in(entry); }
  int operator()(const char* entry, const char* other) const override {
    return compare(tagged_key_in(entry), tagged_key_in(other));
  }
  int operator()(const char* entry, const rocksdb::Slice& tagged_key) const override {
    return compare(tagged_key_in(entry), tagged_key.ToStringView());
  }

 private:
  static std::string_view tagged_key_in(const char* entry) {
    constexpr unsigned kBits = 7, kMore = 1U << kBits;
    std::size_t size = 0;
    for (unsigned shift = 0;; shift += kBits) {
      const auto byte = static_cast<unsigned char>(*entry++);
      size |= std::size_t{byte % kMore} << shift;
      if (byte < kMore) return {entry, size};
    }
  }

  /// Of entries with one key the newest comes first.
  static int compare(std::string_view one, std::string_view other) {
    one.remove_suffix(sizeof(std::uint64_t));
    other.remove_suffix(sizeof(std::uint64_t));
    if (const int order = one.compare(other); order != 0) return order;
    const auto tag = tag_behind(one), other_tag = tag_behind(other);
    if (tag == other_tag) return 0;
    return tag > other_tag ? -1 : 1;
  }

  /// Without its lowest byte, the kind of entry: RocksDB orders by the sequence number alone.
  static std::uint64_t tag_behind(std::string_view key) {
    return boost::endian::load_little_u56(reinterpret_cast<const unsigned char*>(key.data() + key.size() + 1));
  }
};

/// Tells RocksDB near which earlier key it finds the place of a new one. Version 7.8 also uses these hints for erased
/// ranges, which stand in another list, and so damages both (pull request 12558). So keys that are short enough to
/// begin a range get none. Keys of the block index get none either: they are hashed, so each would keep a hint.
class Neighbours final : public rocksdb::SliceTransform {
 public:
  const char* Name() const override { return "chordfs.Neighbours"; }
  bool InDomain(const rocksdb::Slice& key) const override {
    constexpr std::string_view kIndexLetters = "iud";
    return key.size() > kRangeKeyBytesMax && !kIndexLetters.contains(key[0]);
  }
  rocksdb::Slice Transform(const rocksdb::Slice& key) const override { return {key.data(), kNeighbourBytes}; }
};

class Memtables final : public rocksdb::SkipListFactory {
 public:
  using SkipListFactory::CreateMemTableRep;
  rocksdb::MemTableRep* CreateMemTableRep(const rocksdb::MemTableRep::KeyComparator& /*own_order*/,
                                          rocksdb::Allocator* allocator, const rocksdb::SliceTransform* prefixes,
                                          rocksdb::Logger* log) override {
    return SkipListFactory::CreateMemTableRep(order_, allocator, prefixes, log);
  }

 private:
  EntryOrder order_;
};
}  // namespace

void tune_memtables(rocksdb::ColumnFamilyOptions& options) {
  options.memtable_factory = std::make_shared<Memtables>();
  // Most keys that a change asks for are not there: locks, the new name, the new inode. A filter says so without a
  // search.
  constexpr double kFilterShare = 0.02;
  options.memtable_prefix_bloom_size_ratio = kFilterShare;
  options.memtable_whole_key_filtering = true;
  if (options.write_buffer_size >= kBytesForHintsMin)
    options.memtable_insert_with_hint_prefix_extractor = std::make_shared<Neighbours>();
}

}  // namespace chordfs
