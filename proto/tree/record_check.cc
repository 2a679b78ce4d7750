#include "proto/tree/record_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <limits>
#include <optional>
#include <set>
#include <tuple>

#include "proto/base/bytes.h"
#include "proto/base/reached.h"
#include "proto/base/result.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/names/partitions.h"
#include "proto/tree/record_format.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/bucket.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {

namespace {
using Flaw = wire::CheckPage::Flaw;
using LinkEnd = wire::CheckLinkEnd;

/// The keys of an inode's records are one of these, followed by its number.
constexpr std::array<std::string_view, 12> kKindsOfInode{"I", "c", "D", "P", "Y", "a", "M", "E", "B", "O", "hM", "b"};
/// A large value counts as one more record for so many bytes.
constexpr std::size_t kBytesPerCheckedRecord = 1024;

/// Unlike load_inode(), this takes a malformed record for a missing one.
std::optional<wire::Inode> sound_inode(const Records& records, std::uint64_t ino) {
  wire::Inode inode;
  const auto value = records.get(inode_key(ino));
  if (!value || !inode.ParseFromString(*value) || inode.attr().ino() != ino) return std::nullopt;
  return inode;
}

wire::CheckLink link_between(std::uint64_t dir, std::uint64_t hash, std::uint64_t ino) {
  wire::CheckLink link;
  link.set_dir(dir);
  link.set_hash(hash);
  link.set_ino(ino);
  return link;
}

wire::CheckLink partition_link(std::uint64_t dir, std::uint64_t from) {
  auto link = link_between(dir, from, dir);
  link.set_partition(true);
  return link;
}

LinkEnd inode_end(const Records& records, const wire::CheckLink& link, bool back_references) {
  LinkEnd end;
  if (const auto inode = sound_inode(records, link.ino())) {
    const auto& attr = inode->attr();
    end.set_version(attr.version());
    end.set_nlink(attr.nlink());
    end.set_type(attr.type());
    end.set_parent(attr.parent());
    if (link.partition()) end.set_flags(attr.flags() & kFlagsSticking);
    const auto refers_back = [&] {
      if (link.partition()) return records.get(noted_partition_key(link.dir(), link.hash())).has_value();
      return !back_references ||
             (attr.has_name_hash() && attr.parent() == link.dir() && attr.name_hash() == link.hash()) ||
             records.get(further_name_key(link.ino(), link.dir(), link.hash()));
    };
    if (attr.nlink() > 0 && refers_back()) end.set_state(LinkEnd::PRESENT);
  }
  if (inode_lock(records, link.ino())) end.set_state(LinkEnd::LOCKED);
  return end;
}

LinkEnd entry_end(const OwnArc& own_arc, const Records& records, const wire::CheckLink& link) {
  LinkEnd end;
  const auto dir = link.dir(), hash = link.hash();
  if (hash > kNameHashMax) return end;
  if (link.partition()) {
    const auto partition = partition_of(records, dir, hash);
    if (partition && partition->partition.from() == hash) {
      end.set_state(LinkEnd::PRESENT);
      end.set_flags(partition->partition.flags());
    }
    if (partition_lock(records, dir, hash, hash)) end.set_state(LinkEnd::LOCKED);
    return end;
  }
  records.scan(entry_key_from(dir, hash), entry_key_from(dir, hash + 1),
               [&](std::string_view key, std::string_view value) {
                 if (value.size() < sizeof(std::uint64_t) || read_u64(value) != link.ino()) return true;
                 end.set_state(LinkEnd::PRESENT);
                 end.set_name(std::string(entry_name_in(key).name));
                 return false;
               });
  if (entry_lock_within(records, dir, hash, hash) || partition_lock(records, dir, hash, hash))
    end.set_state(LinkEnd::LOCKED);
  if (end.state() != LinkEnd::ABSENT || !own_arc.is_home_of(dir) || partition_of(records, dir, hash)) return end;
  for (const auto& noted : noted_partitions(records, dir))
    if (noted.from <= hash) end.set_partition(noted.from);
  if (end.partition() != 0) end.set_state(inode_lock(records, dir) ? LinkEnd::LOCKED : LinkEnd::ELSEWHERE);
  return end;
}

class PageCheck {
 public:
  PageCheck(const OwnArc& own_arc, const Records& records, const wire::CheckRecords& query, wire::CheckPage& page)
      : own_arc_(own_arc), records_(records), query_(query), page_(page), at_(query.from()) {
    next_of_kind_.fill(at_.ino());
  }

  void run() {
    page_.set_end(read_inodes());
    if (!page_.end()) *page_.mutable_next() = std::move(at_);
    // These need scans of their own, which cannot run inside another.
    erase_where(*page_.mutable_entries(), [this](const auto& link) {
      if (!own_arc_.is_home_of(link.ino())) return false;
      const auto end = inode_end(records_, link, query_.back_references());
      return end.state() == LinkEnd::PRESENT && (link.partition() || end.type() == link.type());
    });
    erase_where(*page_.mutable_back_references(),
                [this](const auto& link) { return entry_end(own_arc_, records_, link).state() == LinkEnd::PRESENT; });
  }

 private:
  /// Returns true after the arc's last inode. A page ends within an inode only if that alone would fill one.
  bool read_inodes() {
    for (std::size_t read = 0; read < kCheckedPerPage; read += read_of_inode_) {
      const bool is_continued = !at_.key().empty();
      read_of_inode_ = 0;
      if (!read_inode()) return false;
      if (!conclude(is_continued)) return false;
      // Each scan has seen which inode comes next in its kind, so most kinds need no scan for most inodes.
      std::optional<std::uint64_t> next;
      const auto done = at_.ino();
      if (done == std::numeric_limits<std::uint64_t>::max()) return true;
      for (const auto& of_kind : next_of_kind_)
        if (of_kind)
          next = std::min(next.value_or(std::numeric_limits<std::uint64_t>::max()), std::max(*of_kind, done + 1));
      if (!next) return true;
      at_.Clear();
      at_.set_ino(*next);
    }
    return false;
  }

  bool read_inode() {
    for (auto kind = at_.kind(); kind < kKindsOfInode.size(); ++kind) {
      auto& next = next_of_kind_.at(kind);
      if (!next || *next > at_.ino()) continue;
      const std::string letters(kKindsOfInode.at(kind));
      auto from = letters;
      append_u64(from, at_.ino());
      if (kind == at_.kind() && at_.key().starts_with(from)) from = at_.key() + '\0';
      next.reset();
      bool is_full = false;
      records_.scan(from, keys_with_prefix(letters).to, [&](std::string_view key, std::string_view value) {
        if (key.size() < letters.size() + sizeof(std::uint64_t)) return true;
        if (const auto ino = read_u64(key.substr(letters.size())); ino != at_.ino()) {
          next = ino;
          return false;
        }
        is_full = read_of_inode_ >= kCheckedPerPage;
        if (is_full) return false;
        read_of_inode_ += 1 + value.size() / kBytesPerCheckedRecord;
        at_.set_kind(kind);
        at_.set_key(std::string(key));
        add(key, value);
        return true;
      });
      REACHED_IF(is_full, "verify continues an inode on the next page");
      if (is_full) return false;
    }
    return true;
  }

  /// Returns false if the inode has to be read again.
  bool conclude(bool is_continued) {
    const auto inode = sound_inode(records_, at_.ino());
    const int before = page_.flaws_size();
    judge(inode);
    if (!is_continued || page_.flaws_size() == before) return true;
    // The totals are of several moments. They are also those of one moment if a second pass reads the same records.
    const auto fingerprint = mix_bits(at_.tally().fingerprint() + (inode ? inode->attr().version() : 0));
    if (at_.has_earlier() && at_.earlier() == fingerprint) return true;
    page_.mutable_flaws()->DeleteSubrange(before, page_.flaws_size() - before);
    if (at_.has_earlier()) {
      page_.set_changing_count(page_.changing_count() + 1);
      return true;
    }
    REACHED("verify reads an inode again");
    const auto ino = at_.ino();
    at_.Clear();
    at_.set_ino(ino);
    at_.set_earlier(fingerprint);
    return false;
  }

  void flaw(Flaw::Kind kind, std::string detail) {
    // A damaged map could otherwise fill the page with one flaw for each extent.
    if (const auto& flaws = page_.flaws();
        !flaws.empty() && flaws.rbegin()->ino() == at_.ino() && flaws.rbegin()->kind() == kind)
      return;
    auto& added = *page_.add_flaws();
    added.set_kind(kind);
    added.set_ino(at_.ino());
    added.set_detail(std::move(detail));
  }

  // ---- Single records ----

  void add(std::string_view key, std::string_view value) {
    auto& tally = *at_.mutable_tally();
    tally.set_fingerprint(mix_bits(tally.fingerprint() + (std::uint64_t{crc32c(key)} << 32 | crc32c(value))));
    if (!is_record(key, value)) return flaw(Flaw::RECORD, fmt::format("record {} is malformed", hex(key)));
    if (key[0] != 'h' && key[0] != 'b' && key[0] != 'D' && key[0] != 'P')
      tally.set_live_records(tally.live_records() + 1);
    const auto ino = at_.ino();
    switch (key[0]) {
      case 'I':
        return add_inode(value);
      case 'c':
        return tally.set_allocated(tally.allocated() + value.size());
      case 'D':
        return add_entry(entry_name_in(key).hash, decode_entry(value));
      case 'P':
        return add_partition(value);
      case 'Y':
        *page_.add_back_references() = partition_link(ino, partition_in(key));
        return tally.set_noted_links(tally.noted_links() + read_u64(value));
      case 'a':
        return add_back_reference(read_u64(key.substr(9)), read_u64(key.substr(17)));
      case 'M':
        return add_extent(extent_end_in(key), value);
      case 'E':
        return tally.set_loose_balance(tally.loose_balance() - hash_of_range(extent_end_in(key), value.size()));
      case 'B':
        return tally.set_block_balance(tally.block_balance() - read_u32(value) * hash_of_block(key.substr(1)));
      case 'h':
        if (const auto block = block_in_old_value(old_value_in(key).key, value); !block.empty()) {
          tally.set_old_block_balance(tally.old_block_balance() + hash_of_block(block));
          add_block(extent_end_in(old_value_in(key).key), *old_value_of(value), old_block_key(block));
        }
        return;
      case 'b':
        return tally.set_old_block_balance(tally.old_block_balance() - read_u64(value) * hash_of_block(key.substr(1)));
      default:
        return;
    }
  }

  static std::uint64_t hash_of_range(std::uint64_t end, std::uint64_t length) {
    return mix_bits(mix_bits(end) + length);
  }
  bool is_first_pass() const { return !at_.has_earlier(); }

  void add_inode(std::string_view value) {
    wire::Inode inode;
    inode.ParseFromArray(value.data(), static_cast<int>(value.size()));
    const auto& attr = inode.attr();
    at_.mutable_tally()->set_allocated(inode.inline_data().size());
    if (attr.has_name_hash()) add_back_reference(attr.parent(), attr.name_hash());
    if (!is_first_pass()) return;
    page_.set_inode_count(page_.inode_count() + 1);
    if (attr.type() != wire::FILE_DIRECTORY || attr.nlink() == 0 || attr.ino() == kRootIno) return;
    page_.add_directories(attr.ino());
    page_.add_parents(attr.parent());
  }

  void add_back_reference(std::uint64_t dir, std::uint64_t hash) {
    auto& tally = *at_.mutable_tally();
    tally.set_back_references(tally.back_references() + 1);
    if (is_first_pass() && query_.back_references()) *page_.add_back_references() = link_between(dir, hash, at_.ino());
  }

  void add_entry(std::uint64_t hash, const Entry& entry) {
    auto& tally = *at_.mutable_tally();
    tally.set_entries(tally.entries() + 1);
    if (entry.type == wire::FILE_DIRECTORY) tally.set_subdirectories(tally.subdirectories() + 1);
    if (!is_first_pass()) return;
    page_.set_entry_count(page_.entry_count() + 1);
    auto& link = *page_.add_entries() = link_between(at_.ino(), hash, entry.ino);
    link.set_type(static_cast<std::uint32_t>(entry.type));
  }

  void add_partition(std::string_view value) {
    wire::Partition partition;
    partition.ParseFromArray(value.data(), static_cast<int>(value.size()));
    auto& tally = *at_.mutable_tally();
    tally.set_partition_entries(tally.partition_entries() + partition.entries());
    tally.set_partition_links(tally.partition_links() + static_cast<std::uint64_t>(partition.links()));
    if (partition.from() == 0) return;
    auto& link = *page_.add_entries() = partition_link(at_.ino(), partition.from());
    link.set_flags(partition.flags());
  }

  /// The value is the length, and unless the extent is inline: block, offset in it, its length, its checksum.
  void add_extent(std::uint64_t end, std::string_view value) {
    auto& tally = *at_.mutable_tally();
    const auto length = read_u64(value);
    if (is_first_pass()) page_.set_extent_count(page_.extent_count() + 1);
    tally.set_allocated(tally.allocated() + length);
    if (end - length < tally.map_end()) tally.set_bad_extents(tally.bad_extents() + 1);
    tally.set_map_end(end);
    if (value.size() == sizeof length) {
      tally.set_loose(tally.loose() + length + kLooseExtentCost);
      tally.set_loose_balance(tally.loose_balance() + hash_of_range(end, length));
      return;
    }
    const auto block = value.substr(sizeof length, kBlockIdBytes), rest = value.substr(sizeof length + kBlockIdBytes);
    if (read_u32(rest) + length > read_u32(rest.substr(4))) tally.set_bad_extents(tally.bad_extents() + 1);
    tally.set_block_balance(tally.block_balance() + hash_of_block(block));
    add_block(end, value, block_key(block));
  }

  /// A block without a count may be deleted at any time, so this is also found in a file that keeps changing.
  void add_block(std::uint64_t end, std::string_view extent, std::string count_key) {
    const auto id = extent.substr(8, kBlockIdBytes), rest = extent.substr(8 + kBlockIdBytes);
    const auto length = read_u32(rest.substr(4)), crc = read_u32(rest.substr(8));
    if (!is_first_pass() || !seen_blocks_.emplace(count_key, length, crc).second) return;
    if (!records_.get(count_key)) flaw(Flaw::BLOCK_COUNT, fmt::format("block {} has no reference count", hex(id)));
    if (!query_.blocks() || (count_key[0] == 'b' && seen_blocks_.contains({block_key(id), length, crc}))) return;
    auto& block = *page_.add_blocks();
    block.set_id(std::string(id));
    block.set_length(length);
    block.set_crc(crc);
    block.set_offset(end - read_u64(extent));
    block.set_old(count_key[0] == 'b');
  }

  // ---- Totals ----

  void expect(Flaw::Kind kind, std::string_view what, std::uint64_t stated, std::uint64_t counted) {
    if (stated != counted) flaw(kind, fmt::format("{} is {}, and should be {}", what, stated, counted));
  }

  void judge(const std::optional<wire::Inode>& inode) {
    const auto& tally = at_.tally();
    if (tally.old_block_balance() != 0)
      flaw(Flaw::BLOCK_COUNT, "the reference counts of its blocks in snapshots do not match the extents");
    if (!inode) {
      const bool is_home = own_arc_.is_home_of(at_.ino());
      if (tally.live_records() > 0 || (is_home && tally.entries() > 0))
        return flaw(Flaw::RECORD, "it has metadata records, but no inode");
      expect(Flaw::LINK_COUNT, "the entry count of the parts of this split directory", tally.partition_entries(),
             tally.entries());
      if (!is_home)
        expect(Flaw::LINK_COUNT, "the link count of the parts of this split directory", tally.partition_links(),
               tally.subdirectories());
      return;
    }
    judge_links(*inode);
    judge_map(inode->attr());
    judge_lifetime(*inode);
  }

  void judge_links(const wire::Inode& inode) {
    const auto& tally = at_.tally();
    const auto& attr = inode.attr();
    const bool is_directory = attr.type() == wire::FILE_DIRECTORY, is_linked = attr.nlink() > 0;
    if (is_directory && is_linked) {
      expect(Flaw::LINK_COUNT, "its entry count", inode.partitioned() ? tally.partition_entries() : inode.entries(),
             tally.entries());
      expect(Flaw::LINK_COUNT, "its link count", attr.nlink(), 2 + tally.subdirectories() + tally.noted_links());
    } else if (tally.entries() > 0) {
      flaw(Flaw::RECORD, "it has entries, but is not a directory, or was removed");
    }
    if (!query_.back_references() || attr.ino() == kRootIno) return;
    if (is_directory)
      expect(Flaw::LINK_COUNT, "the number of directory entries that refer to it", tally.back_references(),
             is_linked ? 1 : 0);
    else
      expect(Flaw::LINK_COUNT, "its link count", attr.nlink(), tally.back_references());
  }

  void judge_map(const wire::Attr& attr) {
    const auto& tally = at_.tally();
    if (tally.block_balance() != 0)
      flaw(Flaw::BLOCK_COUNT, "the reference counts of its blocks do not match the extents");
    expect(Flaw::MAP, "the number of its allocated bytes", attr.allocated(), tally.allocated());
    expect(Flaw::MAP, "the size of its inline extents", attr.loose(), tally.loose());
    if (tally.loose_balance() != 0) flaw(Flaw::MAP, "its inline extents do not match their data");
    if (tally.bad_extents() > 0) flaw(Flaw::MAP, "extents overlap, or reach beyond their blocks");
    if (tally.map_end() > attr.size() && records_.get(orphan_key(attr.ino())).value_or("").empty())
      flaw(Flaw::MAP, "extents reach beyond its size");
  }

  void judge_lifetime(const wire::Inode& inode) {
    const auto ino = inode.attr().ino();
    // The record of a file with names lists ranges that are still to be truncated.
    const auto orphan = records_.get(orphan_key(ino));
    if (inode.attr().nlink() > 0) {
      if (inode.kept_since() != 0 || (orphan && orphan->empty()))
        flaw(Flaw::ORPHAN, "a directory links to it, yet it is queued for deletion or in the trash");
    } else if (!orphan && !is_in_trash(records_, inode)) {
      flaw(Flaw::ORPHAN, "no directory links to it and it is not queued for deletion, so its space is never freed");
    }
  }

  const OwnArc& own_arc_;
  const Records& records_;
  const wire::CheckRecords& query_;
  wire::CheckPage& page_;
  wire::CheckCursor at_;
  std::size_t read_of_inode_ = 0;
  /// No inode before this one has unread records of the kind. Nothing: none has.
  std::array<std::optional<std::uint64_t>, kKindsOfInode.size()> next_of_kind_;
  std::set<std::tuple<std::string, std::uint32_t, std::uint32_t>> seen_blocks_;
};
}  // namespace

wire::QueryAnswer check_records(const OwnArc& own_arc, const Records& records, const wire::CheckRecords& query) {
  wire::QueryAnswer answer;
  if (query.from().kind() >= kKindsOfInode.size()) {
    answer.set_error(static_cast<std::uint32_t>(Errc::invalid));
    answer.set_context("malformed request: the page cursor is invalid");
    return answer;
  }
  auto& page = *answer.mutable_check();
  for (const auto& link : query.inode_ends()) *page.add_ends() = inode_end(records, link, query.back_references());
  for (const auto& link : query.entry_ends()) *page.add_ends() = entry_end(own_arc, records, link);
  if (page.ends().empty()) PageCheck(own_arc, records, query, page).run();
  return answer;
}

}  // namespace chordfs::tree
