#include "daemon/store/blocks/block_index.h"

#include "daemon/store/records/log_record.h"
#include "proto/wire/limits.h"

namespace chordfs {
namespace {

constexpr char kEntryLetter = 'i', kTallyLetter = 't', kUnconfirmedLetter = 'u', kTombstoneLetter = 'd';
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

std::string tally_key(const TallyKey& key) {
  auto out = kTallyLetter + block_index::start_of(key.arc, key.bucket);
  append_place(out, key.disk, key.damaged);
  return out;
}

std::optional<BlockEntry> parse_entry(std::string_view key, std::string_view stored) {
  const auto value = open_record(key, stored);
  if (!value || value->size() != 4 + kPlaceBytes) return std::nullopt;
  return BlockEntry{.length = read_u32(*value), .disk = read_u16(value->substr(4)), .damaged = value->back() != 0};
}

std::optional<Tally> parse_tally(std::string_view key, std::string_view stored) {
  const auto value = open_record(key, stored);
  if (!value || value->size() != 3 * sizeof(std::uint64_t)) return std::nullopt;
  return Tally{.blocks = read_u64(*value), .bytes = read_u64(value->substr(8)), .sum = read_u64(value->substr(16))};
}

void scan_letter(const RecordView& view, char letter, std::string_view after, std::string_view to,
                 const std::function<bool(BlockName, std::string_view key, std::string_view value)>& visit) {
  const auto end = to.empty() ? end_of_letter(letter) : letter + std::string(to);
  // A position that is only a prefix comes before the blocks that begin with it.
  const bool is_block = after.size() + 1 == kBucketKeyBytes + kBlockIdBytes;
  const auto begin = letter + std::string(after) + std::string(is_block ? 1 : 0, '\0');
  if (begin >= end) return;
  view.scan(begin, end, [&](std::string_view key, std::string_view value) {
    if (key.size() != kBucketKeyBytes + kBlockIdBytes) return true;
    return visit({read_u32(key.substr(1)), std::string(key.substr(kBucketKeyBytes))}, key, value);
  });
}

}  // namespace

std::optional<BlockEntry> IndexEdit::find(const BlockName& block) const {
  const auto edited = edited_.find(index_key(kEntryLetter, block));
  return edited == edited_.end() ? block_index::find(view_, block) : edited->second;
}

void IndexEdit::set(const BlockName& block, const std::optional<BlockEntry>& entry) {
  const auto count = [&](const BlockEntry& one, std::uint64_t sign) {
    changes_[{block.arc, bucket_of(block.id), one.disk, one.damaged}].add(
        {sign, sign * one.length, sign * sum_of_block(block.id, one.length)});
  };
  const auto key = index_key(kEntryLetter, block);
  const auto before = find(block);
  // The tallies still count an entry that has failed its checksum, so the next start rebuilds them.
  if (!before && !edited_.contains(key) && view_.get(key)) batch_.erase(std::string(kTrustedKey));
  if (before == entry) return;
  if (before) count(*before, ~std::uint64_t{0});
  edited_[key] = entry;
  if (!entry) {
    batch_.erase(key);
    set_unconfirmed(block, false);
    return;
  }
  count(*entry, 1);
  std::string value;
  append_u32(value, entry->length);
  append_place(value, entry->disk, entry->damaged);
  batch_.put(key, seal_record(key, std::move(value)));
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
    batch_.put(key, seal_record(key, std::move(value)));
  }
  return std::move(batch_);
}

namespace block_index {

std::string start_of(std::uint32_t arc, Bucket bucket) {
  std::string position;
  append_u32(position, arc + bucket / kBuckets);
  position.push_back(static_cast<char>(bucket % kBuckets));
  return position;
}

std::string position_of(const BlockName& block) {
  return start_of(block.arc, bucket_of(block.id)) + block.id;
}

std::optional<BlockEntry> find(const RecordView& view, const BlockName& block) {
  const auto key = index_key(kEntryLetter, block);
  const auto stored = view.get(key);
  return stored ? parse_entry(key, *stored) : std::nullopt;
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

std::optional<Tallies> load_tallies(const RecordView& view) {
  Tallies tallies;
  bool is_sound = is_trusted(view);
  if (is_sound)
    view.scan(
        std::string(1, kTallyLetter), end_of_letter(kTallyLetter), [&](std::string_view key, std::string_view value) {
          const auto tally = parse_tally(key, value);
          is_sound = tally && key.size() == kBucketKeyBytes + kPlaceBytes;
          if (!tally || !is_sound) return false;
          tallies.emplace_hint(tallies.end(),
                               TallyKey{read_u32(key.substr(1)), static_cast<unsigned char>(key[kBucketKeyBytes - 1]),
                                        read_u16(key.substr(kBucketKeyBytes)), key.back() != 0},
                               *tally);
          return true;
        });
  return is_sound ? std::optional(std::move(tallies)) : std::nullopt;
}

void clear(Batch& batch) {
  for (const char letter : {kEntryLetter, kTallyLetter, kUnconfirmedLetter})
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
