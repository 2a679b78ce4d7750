#include "proto/tree/data/extents.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/data/dead_blocks.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/block_id.h"
#include "proto/wire/limits.h"
#include "proto/wire/storage_class.h"

namespace chordfs::tree {

namespace {
constexpr std::uint64_t kForEver = std::numeric_limits<std::uint64_t>::max();
// Value of an extent: length (8), block (24), block offset (4), block length (4), checksum (4). A loose one has the
// length alone.
constexpr std::size_t kExtentBytes = 8 + kBlockIdBytes + 12;

std::uint64_t end_of(const wire::Extent& extent) {
  return extent.offset() + extent.length();
}

std::string encode(const wire::Extent& extent) {
  std::string value;
  value.reserve(kExtentBytes);
  append_u64(value, extent.length());
  if (extent.block().empty()) return value;
  value.append(extent.block());
  append_u32(value, extent.block_offset());
  append_u32(value, extent.block_length());
  append_u32(value, extent.block_crc());
  return value;
}

wire::Extent decode(std::string_view key, std::string_view value) {
  CHECK(value.size() == kExtentBytes || value.size() == 8, "{} bytes", value.size());
  wire::Extent extent;
  extent.set_length(read_u64(value));
  extent.set_offset(extent_end_in(key) - extent.length());
  if (value.size() == 8) return extent;
  extent.set_block(std::string(value.substr(8, kBlockIdBytes)));
  value.remove_prefix(8 + kBlockIdBytes);
  extent.set_block_offset(read_u32(value));
  extent.set_block_length(read_u32(value.substr(4)));
  extent.set_block_crc(read_u32(value.substr(8)));
  return extent;
}

/// An extent's key is where it ends. No extent that begins before `to` has a key beyond this.
std::uint64_t keys_end(std::uint64_t to) {
  return to > kForEver - kBlockBytesMax ? kForEver : to + kBlockBytesMax;
}

std::int64_t loose_cost(const wire::Extent& extent) {
  return static_cast<std::int64_t>(extent.length() + kLooseExtentCost);
}
}  // namespace

void scan_extents(const Records& records, std::uint64_t ino, std::uint64_t from, std::uint64_t to,
                  const std::function<bool(const wire::Extent&)>& visit) {
  if (from >= to) return;
  // The last key can be the one of an extent that ends beyond `to`, so only its offset tells when to stop.
  records.scan(extent_key(ino, from + 1), extent_key(ino, keys_end(to)),
               [&](std::string_view key, std::string_view value) {
                 auto extent = decode(key, value);
                 return extent.offset() < to && visit(extent);
               });
}

bool has_extent(const Records& records, std::uint64_t ino, const wire::Extent& wanted) {
  auto reached = wanted.offset();
  for (const auto& range : Cuts::of(records, ino).without({wanted.offset(), end_of(wanted)}))
    scan_extents(records, ino, range.from, range.to, [&](const wire::Extent& found) {
      const auto part = clipped(found, range.from, range.to);
      const bool continues = part.offset() == reached && part.block() == wanted.block() &&
                             part.block_offset() == wanted.block_offset() + (reached - wanted.offset());
      if (continues) reached = end_of(part);
      return continues;
    });
  return reached == end_of(wanted);
}

bool add_data(const Records& records, std::uint64_t ino, wire::Extent& extent) {
  if (!extent.block().empty() || !extent.data().empty()) return true;
  auto data = records.get(loose_key(ino, end_of(extent)));
  if (!data || data->size() != extent.length()) return false;
  extent.set_data(std::move(*data));
  return true;
}

void scan_loose(const Records& records, std::uint64_t ino, std::uint64_t from, std::uint64_t to,
                const std::function<bool(wire::Extent)>& visit) {
  if (from >= to) return;
  records.scan(loose_key(ino, from + 1), loose_key(ino, keys_end(to)),
               [&](std::string_view key, std::string_view value) {
                 wire::Extent extent;
                 extent.set_offset(extent_end_in(key) - value.size());
                 extent.set_length(value.size());
                 if (extent.offset() >= to) return false;
                 extent.set_data(std::string(value));
                 return visit(std::move(extent));
               });
}

wire::Extent clipped(wire::Extent extent, std::uint64_t from, std::uint64_t to) {
  auto begin = std::max(from, extent.offset());
  auto end = std::min(to, end_of(extent));
  CHECK(begin < end, "[{}, {}) of [{}, {})", from, to, extent.offset(), end_of(extent));
  if (!extent.block().empty())
    extent.set_block_offset(extent.block_offset() + static_cast<std::uint32_t>(begin - extent.offset()));
  else if (!extent.data().empty())
    extent.set_data(extent.data().substr(begin - extent.offset(), end - begin));
  extent.set_offset(begin);
  extent.set_length(end - begin);
  return extent;
}

BytesByClass bytes_by_class(const wire::Inode& inode) {
  BytesByClass bytes{};
  const auto& attr = inode.attr();
  auto rest = attr.allocated();
  for (ClassNumber number = 1; number < kClassesMax && std::cmp_less_equal(number, inode.class_bytes_size()); ++number)
    rest -= bytes.at(number) = std::min(rest, inode.class_bytes(static_cast<int>(number) - 1));
  // Blocks of the default class have no count, because they may be older than the classes.
  bytes.at(rest > std::max(attr.loose(), kInlineBytesMax) ? kDefaultClass : class_of(attr)) += rest;
  return bytes;
}

ExtentMap::ExtentMap(State& state, wire::Inode& inode, std::uint64_t size) : state_(state), inode_(inode) {
  if (held() > 0) cuts_ = Cuts::of(state.records(), inode.attr().ino());
  cuts_before_ = cuts_.value();
  reach_ = std::max(size, cuts_.end());
}

void ExtentMap::put(const wire::Extent& extent) {
  auto all = std::numeric_limits<std::size_t>::max();
  remove_within(extent.offset(), end_of(extent), all);
  cuts_.remove({extent.offset(), end_of(extent)});
  store(extent);
}

void ExtentMap::cut(std::uint64_t from, std::uint64_t to) {
  auto extents_max = std::numeric_limits<std::size_t>::max();
  if (supports(state_.level(), feature::kBatchedCleanup)) extents_max = kExtentsPerPortion;
  const auto end = std::min(to, reach_);
  const auto clean_to = remove_within(from, end, extents_max);
  cuts_.remove({from, clean_to});
  REACHED_IF(clean_to < end, "truncation leaves extents for later");
  cuts_.add({clean_to, end});
}

void ExtentMap::clean(std::size_t extents_max) {
  for (const auto& range : cuts_.all()) {
    if (extents_max == 0) break;
    cuts_.remove({range.from, remove_within(range.from, range.to, extents_max)});
  }
}

std::uint64_t ExtentMap::remove_within(std::uint64_t from, std::uint64_t to, std::size_t& extents_max) {
  auto extents = take_overlapping(from, to, extents_max);
  extents_max -= extents.size();
  const auto reached = extents_max > 0 ? to : std::min(to, end_of(extents.back()));
  for (auto& extent : extents) {
    const bool splits = extent.offset() < from || end_of(extent) > to;
    // The bytes are missing only if their record failed its checksum. The Applier then drops all changes of this
    // operation, so it does not matter what stands here.
    if (splits && !add_data(state_.records(), inode_.attr().ino(), extent))
      extent.set_data(std::string(extent.length(), '\0'));
    remove(extent);
    if (extent.offset() < from) store(clipped(extent, 0, from));
    if (end_of(extent) > to) store(clipped(extent, to, kForEver));
  }
  return reached;
}

bool ExtentMap::remove_some(std::size_t& extents_max) {
  auto extents = take_overlapping(0, kForEver, extents_max);
  extents_max -= extents.size();
  for (const auto& extent : extents) remove(extent);
  return held() == 0;
}

void ExtentMap::settle() {
  if (cuts_.size() > kCutsMax) clean(kExtentsPerPortion);
  if (held() == 0) cuts_.clear();
  if (auto value = cuts_.value(); value != cuts_before_) state_.note_cuts(inode_, std::move(value));
  for (const auto& [block, change] : counts_) {
    auto key = block_key(block);
    auto value = state_.records().get(key);
    auto before = value ? static_cast<std::int64_t>(read_u32(*value)) : 0;
    auto after = before + change;
    CHECK(after >= 0, "block {} of inode {:x}", hex(block), inode_.attr().ino());
    if (after == 0) {
      if (value) state_.records().erase(key);
      REACHED("last extent of a block is removed");
      discard_block(state_, block);
    } else if (change != 0) {
      std::string count;
      append_u32(count, static_cast<std::uint32_t>(after));
      state_.records().put(key, std::move(count));
      if (change < 0 && planted(Defect::block_deleted_while_named)) discard_block(state_, block);
    }
  }
  counts_.clear();
}

std::vector<wire::Extent> ExtentMap::take_overlapping(std::uint64_t from, std::uint64_t to, std::size_t extents_max) {
  std::vector<wire::Extent> taken;
  std::uint64_t left = held();
  if (left == 0) none_left();
  if (left == 0 || from >= to || from >= reach_) return taken;
  if (from + 1 < seen_from_ || from + 1 > seen_to_) {
    seen_.clear();
    seen_from_ = seen_to_ = from + 1;
  }
  bool more = true;
  auto take = [&](wire::Extent extent) {
    left -= extent.length();
    taken.push_back(std::move(extent));
    more = left > 0 && taken.size() < extents_max;
  };
  for (auto at = seen_.upper_bound(from); more && at != seen_.end(); at = seen_.erase(at)) {
    if (at->second.offset() >= to) return taken;
    take(std::move(at->second));
  }
  const auto ino = inode_.attr().ino();
  const auto end = std::min(keys_end(to), reach_ + 1);
  if (more && seen_to_ < end) {
    state_.records().scan(extent_key(ino, seen_to_), extent_key(ino, end),
                          [&](std::string_view key, std::string_view value) {
                            auto extent = decode(key, value);
                            seen_to_ = end_of(extent) + 1;
                            if (extent.offset() < to) {
                              take(std::move(extent));
                            } else {
                              more = false;
                              seen_.emplace(seen_to_ - 1, std::move(extent));
                            }
                            return more;
                          });
    if (more) seen_to_ = end;
  }
  if (left == 0) none_left();
  return taken;
}

void ExtentMap::none_left() {
  seen_.clear();
  seen_from_ = 0;
  seen_to_ = kForEver;
}

void ExtentMap::store(const wire::Extent& extent) {
  const auto end = end_of(extent);
  const auto key = extent_key(inode_.attr().ino(), end);
  auto value = encode(extent);
  if (end >= seen_from_ && end < seen_to_) seen_.emplace(end, decode(key, value));
  reach_ = std::max(reach_, end);
  state_.records().put(key, std::move(value));
  state_.allocate(inode_, extent.offset(), static_cast<std::int64_t>(extent.length()));
  if (!extent.block().empty()) {
    ++counts_[extent.block()];
    count_class(class_of_block(extent.block()), static_cast<std::int64_t>(extent.length()));
    return;
  }
  state_.records().put(loose_key(inode_.attr().ino(), end), extent.data());
  count_loose(loose_cost(extent));
}

void ExtentMap::remove(const wire::Extent& extent) {
  state_.records().erase(extent_key(inode_.attr().ino(), end_of(extent)));
  state_.allocate(inode_, extent.offset(), -static_cast<std::int64_t>(extent.length()));
  if (!extent.block().empty()) {
    --counts_[extent.block()];
    count_class(class_of_block(extent.block()), -static_cast<std::int64_t>(extent.length()));
    return;
  }
  state_.records().erase(loose_key(inode_.attr().ino(), end_of(extent)));
  count_loose(-loose_cost(extent));
}

void ExtentMap::count_class(ClassNumber number, std::int64_t more) {
  if (number == kDefaultClass || !supports(state_.level(), feature::kStorageClasses)) return;
  auto& counts = *inode_.mutable_class_bytes();
  const auto index = static_cast<int>(number) - 1;
  counts.Resize(std::max(counts.size(), index + 1), 0);
  counts[index] =
      static_cast<std::uint64_t>(std::max<std::int64_t>(static_cast<std::int64_t>(counts[index]) + more, 0));
}

void ExtentMap::count_loose(std::int64_t more) {
  auto* attr = inode_.mutable_attr();
  attr->set_loose(static_cast<std::uint64_t>(static_cast<std::int64_t>(attr->loose()) + more));
}

}  // namespace chordfs::tree
