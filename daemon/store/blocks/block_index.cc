#include "daemon/store/blocks/block_index.h"

#include <algorithm>

#include "daemon/store/records/log_record.h"
#include "proto/wire/limits.h"

namespace chordfs {
namespace {

constexpr char kEntryLetter = 'i', kTallyLetter = 't', kUnconfirmedLetter = 'u', kTombstoneLetter = 'd',
               kQuarantineLetter = 'q';
constexpr std::string_view kTrustedKey = "x";
constexpr std::size_t kBucketKeyBytes = 1 + 4 + 1, kPlaceBytes = 2 + 1;

std::string index_key(char letter, const BlockName& block) {
  return letter + block_index::position_of(block);
}

std::string end_of_letter(char letter) {
  return std::string(1, static_cast<char>(letter + 1));
}

void append_place(std::string& out, DiskNumber disk, bool damaged) {
  append_u16(out, disk);
  out.push_back(damaged ? 1 : 0);
}

void append_shard(std::string& out, Shard shard) {
  if (shard.is_fragment()) append_u16(out, shard.number());
}

/// Returns the shard at the end of a key, which has `bytes` without it.
std::optional<Shard> shard_in(std::string_view key, std::size_t bytes) {
  if (key.size() == bytes) return Shard();
  return key.size() == bytes + 2 ? Shard::from_number(read_u16(key.substr(bytes))) : std::nullopt;
}

std::string tally_key(const TallyKey& key) {
  auto out = kTallyLetter + block_index::start_of(key.table, key.bucket);
  append_place(out, key.disk, key.damaged);
  append_shard(out, key.shard);
  return out;
}

std::string encode_entry(const BlockEntry& entry) {
  std::string value;
  append_u32(value, entry.length);
  append_place(value, entry.disk, entry.damaged);
  return value;
}

std::optional<BlockEntry> decode_entry(std::string_view value) {
  if (value.size() != 4 + kPlaceBytes) return std::nullopt;
  return BlockEntry{.length = read_u32(value), .disk = read_u16(value.substr(4)), .damaged = value.back() != 0};
}

std::optional<Quarantined> parse_quarantined(BlockName block, std::string_view key, std::string_view stored) {
  const auto value = open_record(key, stored);
  const auto entry = value && value->size() > 8 ? decode_entry(value->substr(8)) : std::nullopt;
  if (!entry) return std::nullopt;
  return Quarantined{std::move(block), *entry, static_cast<std::int64_t>(read_u64(*value))};
}

std::optional<Quarantined> find_quarantined(const RecordView& view, const BlockName& block) {
  const auto key = index_key(kQuarantineLetter, block);
  const auto stored = view.get(key);
  return stored ? parse_quarantined(block, key, *stored) : std::nullopt;
}

std::optional<BlockEntry> parse_entry(std::string_view key, std::string_view stored) {
  const auto value = open_record(key, stored);
  return value ? decode_entry(*value) : std::nullopt;
}

std::optional<Tally> parse_tally(std::string_view key, std::string_view stored) {
  const auto value = open_record(key, stored);
  constexpr std::size_t kTotalsBytes = 3 * sizeof(std::uint64_t);
  if (!value || value->size() != kTotalsBytes + sizeof(Tally::codable_pages)) return std::nullopt;
  Tally tally{.blocks = read_u64(*value), .bytes = read_u64(value->substr(8)), .sum = read_u64(value->substr(16))};
  for (std::size_t i = 0; i < kDataFragmentsMax; ++i)
    tally.codable_pages.at(i) = read_u32(value->substr(kTotalsBytes + 4 * i));
  return tally;
}

void scan_letter(const RecordView& view, char letter, std::string_view after, std::string_view to,
                 const std::function<bool(BlockName, std::string_view key, std::string_view value)>& visit) {
  const auto end = to.empty() ? end_of_letter(letter) : letter + std::string(to);
  // A position that is only a prefix comes before the blocks that begin with it.
  const bool is_block = after.size() + 1 >= kBucketKeyBytes + kBlockIdBytes;
  const auto begin = letter + std::string(after) + std::string(is_block ? 1 : 0, '\xff');
  if (begin >= end) return;
  view.scan(begin, end, [&](std::string_view key, std::string_view value) {
    const auto shard = shard_in(key, kBucketKeyBytes + kBlockIdBytes);
    if (!shard) return true;
    return visit({TableId::from_number(read_u32(key.substr(1))),
                  std::string(key.substr(kBucketKeyBytes, kBlockIdBytes)), *shard},
                 key, value);
  });
}

}  // namespace

Tally Tally::of(const BlockName& block, std::uint32_t length) {
  Tally tally{.blocks = 1, .bytes = length, .sum = sum_of_block(block.id, length)};
  if (!block.shard.is_fragment())
    std::fill_n(tally.codable_pages.begin(), std::min(length / kFragmentBytesMin, kDataFragmentsMax),
                length / kPageBytes);
  return tally;
}

void Tally::add(const Tally& more, int times) {
  const auto factor = static_cast<std::uint64_t>(times);
  blocks += factor * more.blocks;
  bytes += factor * more.bytes;
  sum += factor * more.sum;
  for (std::size_t i = 0; i < kDataFragmentsMax; ++i)
    codable_pages.at(i) += static_cast<std::uint32_t>(factor * more.codable_pages.at(i));
}

void count_entry(Tallies& tallies, const BlockName& block, const BlockEntry& entry, int times) {
  auto& tally = tallies[{block.table, bucket_of(block.id), entry.disk, entry.damaged, block.shard}];
  tally.add(Tally::of(block, entry.length), times);
}

std::optional<BlockEntry> IndexEdit::find(const BlockName& block) const {
  const auto edited = edited_.find(index_key(kEntryLetter, block));
  return edited == edited_.end() ? block_index::find(view_, block) : edited->second;
}

void IndexEdit::set(const BlockName& block, const std::optional<BlockEntry>& entry) {
  const auto key = index_key(kEntryLetter, block);
  const auto before = find(block);
  // The tallies still count an entry that has failed its checksum, so the next start rebuilds them.
  if (!before && !edited_.contains(key) && view_.get(key)) batch_.erase(std::string(kTrustedKey));
  if (before == entry) return;
  if (before) count_entry(changes_, block, *before, -1);
  edited_[key] = entry;
  if (!entry) {
    batch_.erase(key);
    set_unconfirmed(block, false);
    return;
  }
  count_entry(changes_, block, *entry, 1);
  batch_.put(key, seal_record(key, encode_entry(*entry)));
}

void IndexEdit::quarantine(const Quarantined& block) {
  set(block.name, std::nullopt);
  count_entry(quarantine_changes_, block.name, block.entry, 1);
  const auto key = index_key(kQuarantineLetter, block.name);
  std::string since;
  append_u64(since, static_cast<std::uint64_t>(block.since));
  batch_.put(key, seal_record(key, since + encode_entry(block.entry)));
}

std::optional<BlockEntry> IndexEdit::end_quarantine(const BlockName& block) {
  const auto found = find_quarantined(view_, block);
  if (!found) return std::nullopt;
  count_entry(quarantine_changes_, block, found->entry, -1);
  batch_.erase(index_key(kQuarantineLetter, block));
  return found->entry;
}

std::optional<DiskNumber> IndexEdit::quarantine_disk(const BlockName& block) const {
  return block_index::quarantine_disk(view_, block);
}

void IndexEdit::set_unconfirmed(const BlockName& block, bool unconfirmed) {
  auto key = index_key(kUnconfirmedLetter, block);
  if (unconfirmed)
    batch_.put(std::move(key), "u");
  else
    batch_.erase(std::move(key));
}

void IndexEdit::set_tombstone(const BlockName& block, std::optional<std::int64_t> at) {
  auto key = index_key(kTombstoneLetter, block);
  if (!at) {
    batch_.erase(std::move(key));
    return;
  }
  std::string value;
  append_u64(value, static_cast<std::uint64_t>(*at));
  batch_.put(std::move(key), std::move(value));
}

Batch IndexEdit::take() {
  for (const auto& [of, change] : changes_) {
    const auto key = tally_key(of);
    const auto stored = view_.get(key);
    const auto before = stored ? parse_tally(key, *stored) : Tally();
    // A damaged tally stays as it is, so that the next start finds it and rebuilds the index.
    if (!before) continue;
    auto tally = *before;
    tally.add(change);
    if (tally.blocks == 0) {
      batch_.erase(key);
      continue;
    }
    std::string value;
    for (const auto number : {tally.blocks, tally.bytes, tally.sum}) append_u64(value, number);
    for (const auto pages : tally.codable_pages) append_u32(value, pages);
    batch_.put(key, seal_record(key, std::move(value)));
  }
  return std::move(batch_);
}

namespace block_index {

std::string start_of(TableId table, Bucket bucket) {
  std::string position;
  append_u32(position, table.number() + bucket / kBuckets);
  position.push_back(static_cast<char>(bucket % kBuckets));
  return position;
}

std::string position_of(const BlockName& block) {
  auto position = start_of(block.table, bucket_of(block.id)) + block.id;
  append_shard(position, block.shard);
  return position;
}

std::optional<BlockEntry> find(const RecordView& view, const BlockName& block) {
  const auto key = index_key(kEntryLetter, block);
  const auto stored = view.get(key);
  return stored ? parse_entry(key, *stored) : std::nullopt;
}

std::optional<DiskNumber> quarantine_disk(const RecordView& view, const BlockName& block) {
  const auto found = find_quarantined(view, block);
  return found ? std::optional(found->entry.disk) : std::nullopt;
}

bool has_tombstone(const RecordView& view, const BlockName& block) {
  return view.get(index_key(kTombstoneLetter, block)).has_value();
}

void scan(const RecordView& view, std::string_view after, std::string_view to,
          const std::function<bool(BlockName, BlockEntry)>& visit) {
  scan_letter(view, kEntryLetter, after, to, [&](BlockName block, std::string_view key, std::string_view value) {
    const auto entry = parse_entry(key, value);
    return !entry || visit(std::move(block), *entry);
  });
}

void scan_unconfirmed(const RecordView& view, std::string_view after, const std::function<bool(BlockName)>& visit) {
  scan_letter(view, kUnconfirmedLetter, after, {},
              [&](BlockName block, std::string_view, std::string_view) { return visit(std::move(block)); });
}

void scan_tombstones(const RecordView& view, std::string_view after,
                     const std::function<bool(BlockName, std::int64_t at)>& visit) {
  scan_letter(view, kTombstoneLetter, after, {}, [&](BlockName block, std::string_view, std::string_view value) {
    return visit(std::move(block),
                 value.size() == sizeof(std::uint64_t) ? static_cast<std::int64_t>(read_u64(value)) : 0);
  });
}

void scan_quarantine(const RecordView& view, std::string_view after, const std::function<bool(Quarantined)>& visit) {
  scan_letter(view, kQuarantineLetter, after, {}, [&](BlockName block, std::string_view key, std::string_view value) {
    auto found = parse_quarantined(std::move(block), key, value);
    return !found || visit(*std::move(found));
  });
}

std::vector<BlockName> quarantined_shards(const RecordView& view, TableId table, const std::string& id) {
  std::vector<BlockName> names;
  const auto first = index_key(kQuarantineLetter, {table, id});
  view.scan(first, first + '\xff', [&](std::string_view key, std::string_view) {
    if (const auto shard = shard_in(key, first.size())) names.push_back({table, id, *shard});
    return true;
  });
  return names;
}

std::optional<Tallies> load_tallies(const RecordView& view) {
  Tallies tallies;
  bool is_sound = is_trusted(view);
  if (is_sound)
    view.scan(
        std::string(1, kTallyLetter), end_of_letter(kTallyLetter), [&](std::string_view key, std::string_view value) {
          const auto tally = parse_tally(key, value);
          const auto shard = shard_in(key, kBucketKeyBytes + kPlaceBytes);
          is_sound = tally && shard;
          if (!tally || !shard) return false;
          tallies.emplace_hint(tallies.end(),
                               TallyKey{TableId::from_number(read_u32(key.substr(1))),
                                        static_cast<unsigned char>(key[kBucketKeyBytes - 1]),
                                        read_u16(key.substr(kBucketKeyBytes)), key[kBucketKeyBytes + 2] != 0, *shard},
                               *tally);
          return true;
        });
  return is_sound ? std::optional(std::move(tallies)) : std::nullopt;
}

void clear(Batch& batch) {
  for (const char letter : {kEntryLetter, kTallyLetter, kUnconfirmedLetter, kQuarantineLetter})
    batch.erase_range(std::string(1, letter), end_of_letter(letter));
  batch.erase(std::string(kTrustedKey));
}

void set_trusted(Batch& batch) {
  batch.put(std::string(kTrustedKey), "1");
}

bool is_trusted(const RecordView& view) {
  return view.get(kTrustedKey).has_value();
}

}  // namespace block_index
}  // namespace chordfs
