#include "proto/tree/queries.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/tree/admin/members.h"
#include "proto/tree/admin/placement_records.h"
#include "proto/tree/admin/ring_settings.h"
#include "proto/tree/admin/snapshot_catalog.h"
#include "proto/tree/data/cuts.h"
#include "proto/tree/data/extents.h"
#include "proto/tree/lifetime/changes.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/housekeeping.h"
#include "proto/tree/lifetime/quotas.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/lifetime/sums.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/lifetime/trimming.h"
#include "proto/tree/names/delegation.h"
#include "proto/tree/names/inode_names.h"
#include "proto/tree/names/partitions.h"
#include "proto/tree/record_check.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/locks.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/steps/transactions.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"

namespace chordfs::tree {

namespace {
wire::QueryAnswer query_refusal(Errc code, std::string context) {
  wire::QueryAnswer answer;
  answer.set_error(static_cast<std::uint32_t>(code));
  answer.set_context(std::move(context));
  return answer;
}

wire::QueryAnswer query_locked(const wire::TxId& holder) {
  auto answer = query_refusal(Errc::locked, "a transaction in progress is about to change this metadata");
  *answer.mutable_locked_by() = holder;
  return answer;
}

wire::QueryAnswer query_missing(const Records& records, std::uint64_t ino) {
  if (auto lock = inode_lock(records, ino)) return query_locked(lock->holder);
  return query_refusal(Errc::bad_handle, "the inode was deleted");
}

/// An error if there can be no names: the inode is gone, no directory, or a removed one. Else fills `inode`.
wire::QueryAnswer check_directory(const Records& records, std::uint64_t dir, wire::Inode& inode) {
  if (!load_inode(records, dir, inode)) return query_missing(records, dir);
  if (inode.attr().type() != wire::FILE_DIRECTORY) return query_refusal(Errc::not_directory, "not a directory");
  if (inode.attr().nlink() > 0) return {};
  const auto restoring = inode_lock(records, dir);
  return restoring ? query_locked(restoring->holder) : query_refusal(Errc::not_found, "the directory was removed");
}

/// This arc has the names with hashes in [from, end]: `entries` of them.
struct NamesHere {
  std::uint64_t from = 0, end = kNameHashMax, entries = 0;
  std::int64_t changed = 0;
  std::optional<wire::Attr> owned = {};  ///< The directory, if a session owns it.
};

/// Finds the range of names in this arc that the hash lies in. An error if it lies in a partition of another arc.
wire::QueryAnswer find_place(const OwnArc& own_arc, const Records& records, std::uint64_t dir, std::uint64_t hash,
                             NamesHere& here) {
  if (own_arc.is_home_of(dir)) {
    wire::Inode inode;
    if (auto refused = check_directory(records, dir, inode); refused.error() != 0) return refused;
    here.entries = inode.entries();
    if (inode.attr().writer() != 0) here.owned = inode.attr();
    if (!inode.partitioned()) return {};
  }
  if (auto holder = partition_lock(records, dir, hash, hash)) return query_locked(*holder);
  const auto partition = partition_of(records, dir, hash);
  if (!partition) return query_refusal(Errc::elsewhere, "the name is in another part of this split directory");
  here = {partition->partition.from(), partition->end, partition->partition.entries(), partition->partition.changed()};
  return {};
}

/// Returns the delegated directory that covers a file, unless that is `reached_through`, which the caller has checked.
std::optional<wire::Attr> delegation_over(const OwnArc& own_arc, const Records& records, const wire::Attr& file,
                                          std::uint64_t reached_through = 0) {
  const auto dir = covering_directory(own_arc, file);
  wire::Inode directory;
  if (dir == 0 || dir == file.ino() || dir == reached_through || !load_inode(records, dir, directory) ||
      directory.attr().writer() == 0)
    return std::nullopt;
  return std::move(*directory.mutable_attr());
}

/// True if the file has no extents: then `inline_data` has its contents afterwards.
bool load_if_inline(const Records& records, wire::Inode& inode) {
  return load_contents(records, inode) || inode.attr().allocated() == inode.inline_data().size();
}

wire::QueryAnswer look_up(const OwnArc& own_arc, const Records& records, const wire::Lookup& query, NamesHere& here) {
  const auto hash = name_hash(query.name());
  if (auto refused = find_place(own_arc, records, query.dir(), hash, here); refused.error() != 0) return refused;
  if (query.name().size() > kNameBytesMax)
    return query_refusal(Errc::name_too_long, "the name is longer than 255 bytes");
  if (auto holder = entry_lock(records, query.dir(), query.name())) return query_locked(*holder);
  auto value = records.get(entry_key(query.dir(), query.name()));
  if (!value) {
    auto answer = query_refusal(Errc::not_found, "no such entry");
    wire::Inode dir;
    answer.set_empty(own_arc.is_home_of(query.dir()) && load_inode(records, query.dir(), dir) && !dir.partitioned() &&
                     dir.entries() == 0 && !changer(records, dir.attr()));
    return answer;
  }
  auto found = decode_entry(*value);

  wire::QueryAnswer answer;
  auto* entry = answer.mutable_entry();
  entry->set_name(query.name());
  entry->set_ino(found.ino);
  entry->set_type(found.type);
  entry->set_cookie(cookie_of(hash));
  if (!own_arc.is_home_of(found.ino)) return answer;
  wire::Inode inode;
  if (!load_inode(records, found.ino, inode)) return query_missing(records, found.ino);
  if (auto holder = changer(records, inode.attr())) return query_locked(*holder);
  if (query.contents() && inode.attr().type() == wire::FILE_REGULAR && load_if_inline(records, inode)) {
    answer.set_has_inline(true);
    answer.set_end(true);
    *answer.mutable_inode()->mutable_inline_data() = std::move(*inode.mutable_inline_data());
  }
  *answer.mutable_attr() = std::move(*inode.mutable_attr());
  return answer;
}

wire::QueryAnswer lookup(const OwnArc& own_arc, const Records& records, const wire::Lookup& query) {
  NamesHere here;
  auto answer = look_up(own_arc, records, query, here);
  answer.set_partition_changed(here.changed);
  // The asker may hold this directory itself, and still have to wait for the holder of the file's other name.
  if (auto other = delegation_over(own_arc, records, answer.attr(), query.dir());
      other && (!here.owned || here.owned->writer() != other->writer()))
    here.owned = std::move(other);
  if (here.owned) *answer.mutable_owner() = *std::move(here.owned);
  return answer;
}

/// Reads the file's record of cuts only if the arc has any such records: so most maps are read without the disk.
Cuts cuts_of(const Records& records, std::uint64_t ino) {
  return load_usage(records).orphans == 0 ? Cuts() : Cuts::of(records, ino);
}

/// Adds extents within [from, to), with about `loose_max` loose bytes at most; sets `end` if there are no more.
void add_extents(const Records& records, const wire::Attr& attr, std::uint64_t from, std::uint64_t to,
                 std::size_t loose_max, wire::QueryAnswer& answer, std::uint32_t extents_max = 0) {
  const int most = extents_max == 0 || std::cmp_greater(extents_max, kExtentsPerAnswerMax)
                       ? kExtentsPerAnswerMax
                       : static_cast<int>(extents_max);
  answer.set_end(true);
  const auto ino = attr.ino();
  to = std::min(to, attr.size());
  const auto cuts = cuts_of(records, ino);
  // Bytes of the file that are still to be found. After the last one the scan ends: only deleted records would follow.
  std::uint64_t left = from == 0 && cuts.empty() ? attr.allocated() : std::numeric_limits<std::uint64_t>::max();
  std::size_t loose = 0;
  bool whole = true;
  auto add = [&](const Cuts::Range& range, wire::Extent extent) {
    if (answer.extents_size() == most || loose >= loose_max) {
      answer.set_end(false);
      return false;
    }
    whole = add_data(records, ino, extent);
    if (!whole) return false;
    loose += extent.data().size();
    left -= extent.length();
    *answer.add_extents() = clipped(std::move(extent), range.from, range.to);
    return left > 0;
  };
  bool more = true;
  for (const auto& range : cuts.without({from, to})) {
    if (!more) break;
    scan_extents(records, ino, range.from, range.to,
                 [&](wire::Extent extent) { return more = add(range, std::move(extent)); });
  }
  // Or the record is only not in memory: then the arc's leader runs this query again on the disk.
  if (!whole)
    answer = query_refusal(Errc::corrupt,
                           fmt::format("inode {:x}: some of the data stored with its metadata is missing", ino));
}

void add_loose_extents(const Records& records, const wire::Attr& attr, std::uint64_t from, wire::QueryAnswer& answer) {
  answer.set_end(true);
  if (attr.loose() == 0) return;
  std::size_t loose = 0;
  for (const auto& range : cuts_of(records, attr.ino()).without({from, attr.size()}))
    scan_loose(records, attr.ino(), range.from, range.to, [&](wire::Extent extent) {
      if (loose >= kLooseBytesPerAnswerMax) {
        answer.set_end(false);
        return false;
      }
      loose += extent.data().size();
      *answer.add_extents() = clipped(std::move(extent), range.from, range.to);
      return true;
    });
}

wire::QueryAnswer get_inode(const OwnArc& own_arc, const Records& records, const wire::GetInode& query) {
  wire::QueryAnswer answer;
  auto* inode = answer.mutable_inode();
  if (!load_inode(records, query.ino(), *inode)) return query_missing(records, query.ino());
  if (auto lock = inode_lock(records, query.ino())) return query_locked(lock->holder);
  if (query.with_names())
    for (auto& name : names_of(records, inode->attr())) *answer.add_names() = std::move(name);
  if (query.parent_only()) return answer;
  if (auto holder = changer(records, inode->attr())) return query_locked(*holder);
  if (auto directory = delegation_over(own_arc, records, inode->attr()))
    *answer.mutable_owner() = *std::move(directory);
  if (!query.with_xattrs()) inode->clear_xattrs();
  bool with_data = query.open() && inode->attr().type() == wire::FILE_REGULAR;
  if (with_data && load_if_inline(records, *inode)) {
    answer.set_has_inline(true);
    answer.set_end(true);
  } else if (with_data) {
    add_extents(records, inode->attr(), 0, kOpenMapBytes, kOpenLooseBytes, answer);
  }
  if (!with_data) inode->clear_inline_data();
  return answer;
}

wire::QueryAnswer read_map(const Records& records, const wire::ReadMap& query) {
  wire::QueryAnswer answer;
  wire::Inode inode;
  if (!load_inode(records, query.ino(), inode)) return query_missing(records, query.ino());
  if (inode.attr().type() == wire::FILE_DIRECTORY) return query_refusal(Errc::is_directory, "is a directory");
  if (inode.attr().type() != wire::FILE_REGULAR) return query_refusal(Errc::invalid, "not a regular file");
  *answer.mutable_inode()->mutable_attr() = inode.attr();
  if (load_if_inline(records, inode)) {
    answer.set_has_inline(true);
    answer.set_end(true);
    *answer.mutable_inode()->mutable_inline_data() = inode.inline_data();
    return answer;
  }
  if (query.loose()) {
    add_loose_extents(records, inode.attr(), query.offset(), answer);
    return answer;
  }
  auto room = std::numeric_limits<std::uint64_t>::max() - query.offset();
  add_extents(records, inode.attr(), query.offset(), query.offset() + std::min(room, query.length()),
              kLooseBytesPerAnswerMax, answer, query.extents_max());
  return answer;
}

/// Fills a page with entries from hash `from` on; returns the highest hash that it speaks for.
std::uint64_t add_entries(const Records& records, const wire::ReadDir& query, std::uint64_t from, const NamesHere& here,
                          wire::QueryAnswer& answer) {
  // A locked entry holds up its whole page, so a busy partition is listed in smaller ones.
  const bool is_large = query.entries_max() > kDirEntriesPerPageMax && !query.plus() &&
                        !entry_lock_within(records, query.dir(), from, here.end);
  const auto limit = is_large ? kNamesPerPageMax : kDirEntriesPerPageMax;
  const auto wanted = query.entries_max() == 0 ? kDirEntriesPerPageMax : std::min(query.entries_max(), limit);
  answer.set_end(true);
  // After the last name the scan ends: only records of names that are gone would follow.
  const auto all = from <= here.from ? here.entries : std::numeric_limits<std::uint64_t>::max();
  if (all == 0) return here.end;
  auto last = from;
  records.scan(entry_key_from(query.dir(), from), entry_key_from(query.dir(), here.end + 1),
               [&](std::string_view key, std::string_view value) {
                 auto [hash, name] = entry_name_in(key);
                 // Names with the same hash have the same cookie, and the next page begins after a cookie: if a page
                 // ended between such names, the others would be lost.
                 if (answer.entries_size() >= static_cast<int>(wanted) && hash != last) {
                   answer.set_end(false);
                   return false;
                 }
                 auto found = decode_entry(value);
                 auto* entry = answer.add_entries();
                 entry->set_name(std::string(name));
                 entry->set_ino(found.ino);
                 entry->set_type(found.type);
                 entry->set_cookie(cookie_of(hash));
                 last = hash;
                 return static_cast<std::uint64_t>(answer.entries_size()) < all;
               });
  return answer.end() ? here.end : last;
}

/// Adds the file's extents to its entry if they are few, and returns their size.
std::size_t add_short_map(const Records& records, const wire::Attr& file, wire::DirEntry& entry) {
  constexpr std::uint32_t kExtentsMax = 16;
  if (file.size() > kOpenMapBytes || file.loose() > kOpenLooseBytes) return 0;
  wire::QueryAnswer map;
  add_extents(records, file, 0, file.size(), kOpenLooseBytes, map, kExtentsMax);
  if (!map.end()) return 0;
  const auto bytes = map.ByteSizeLong();
  *entry.mutable_extents() = std::move(*map.mutable_extents());
  return bytes;
}

/// Adds attributes, and contents if they are wanted, of inodes that are here and that no transaction is about to
/// change. Mounts ask for the others.
void add_inodes(const OwnArc& own_arc, const Records& records, const wire::ReadDir& query, wire::QueryAnswer& answer) {
  const std::size_t contents_max = query.contents_max();
  std::size_t bytes = 0;
  auto& entries = *answer.mutable_entries();
  for (int i = 0; i < entries.size(); ++i) {
    auto& entry = entries[i];
    // The next page begins after a cookie, so names that share one stay together.
    if (contents_max > 0 && bytes >= contents_max && entry.cookie() != entries[i - 1].cookie()) {
      entries.DeleteSubrange(i, entries.size() - i);
      answer.set_end(false);
      answer.clear_go_on_after();
      return;
    }
    wire::Inode inode;
    if (!own_arc.is_home_of(entry.ino()) || inode_lock(records, entry.ino()) ||
        !load_inode(records, entry.ino(), inode) || delegation_over(own_arc, records, inode.attr(), query.dir()))
      continue;
    const bool with_contents = contents_max > 0 && inode.attr().type() == wire::FILE_REGULAR;
    if (with_contents && load_if_inline(records, inode)) {
      bytes += inode.inline_data().size();
      entry.set_contents(std::move(*inode.mutable_inline_data()));
    } else if (with_contents && query.maps()) {
      bytes += add_short_map(records, inode.attr(), entry);
    }
    *entry.mutable_attr() = std::move(*inode.mutable_attr());
  }
}

wire::QueryAnswer list(const OwnArc& own_arc, const Records& records, const wire::ReadDir& query, NamesHere& here) {
  auto from = hash_after(query.after());
  auto answer = find_place(own_arc, records, query.dir(), std::min(from, kNameHashMax), here);
  // A program that has a removed directory open sees it empty, as on any Linux filesystem.
  if (static_cast<Errc>(answer.error()) == Errc::not_found) {
    answer.Clear();
    answer.set_end(true);
  }
  if (answer.error() != 0 || answer.end()) return answer;
  if (from > kNameHashMax) {
    answer.set_end(true);
    return answer;
  }
  auto last = add_entries(records, query, from, here, answer);
  if (answer.end() && here.end < kNameHashMax) {
    answer.set_end(false);
    answer.set_go_on_after(cookie_of(here.end));
  }
  if (auto holder = entry_lock_within(records, query.dir(), from, last)) return query_locked(*holder);
  if (query.plus()) add_inodes(own_arc, SeldomRecords(records), query, answer);
  return answer;
}

wire::QueryAnswer read_dir(const OwnArc& own_arc, const Records& records, const wire::ReadDir& query) {
  NamesHere here;
  auto answer = list(own_arc, records, query, here);
  answer.set_partition_changed(here.changed);
  if (here.owned) *answer.mutable_owner() = *std::move(here.owned);
  return answer;
}

wire::QueryAnswer read_partitions(const Records& records, const wire::ReadPartitions& query) {
  wire::Inode inode;
  auto answer = check_directory(records, query.dir(), inode);
  if (answer.error() != 0) return answer;
  if (auto lock = inode_lock(records, query.dir())) return query_locked(lock->holder);
  if (!inode.partitioned()) return answer;
  answer.add_partitions(0);
  for (const auto& partition : noted_partitions(records, query.dir())) answer.add_partitions(partition.from);
  return answer;
}

wire::QueryAnswer find_partitions(const OwnArc& own_arc, const Records& records, const wire::FindPartitions& query) {
  wire::QueryAnswer answer;
  const auto range = query.dir() == 0 ? keys_with_prefix("P") : partition_keys(query.dir());
  records.scan(range.from, range.to, [&](std::string_view key, std::string_view value) {
    wire::Partition partition;
    const auto dir = number_in(key);
    if (!own_arc.is_home_of(dir) && partition.ParseFromArray(value.data(), static_cast<int>(value.size())))
      *answer.add_notes() = note_of(own_arc, dir, partition);
    return true;
  });
  return answer;
}

wire::QueryAnswer state_of_transaction(const OwnArc& own_arc, const Records& records,
                                       const wire::TransactionState& query) {
  wire::QueryAnswer answer;
  if (query.tx().arc() != own_arc.number)
    return query_refusal(Errc::invalid, "another arc coordinates this transaction");
  answer.set_tx_state(transaction_state(records, query.tx().number()));
  return answer;
}

wire::QueryAnswer find_locks(const Records& records, std::uint64_t ino, const wire::FileLock& wanted) {
  wire::QueryAnswer answer;
  wire::Inode inode;
  if (!load_inode(records, ino, inode)) return query_missing(records, ino);
  for (auto& held : blockers(records, ino, wanted)) *answer.add_locks() = std::move(held);
  return answer;
}

wire::QueryAnswer arc_usage(const Records& records) {
  auto usage = load_usage(records);
  wire::QueryAnswer answer;
  const auto& trash = *answer.mutable_trash() = trash_usage(records);
  answer.set_inodes(usage.inodes - trash.inodes());
  answer.set_bytes(usage.bytes - std::min(usage.bytes, trash.bytes()));
  answer.set_level(level_of(records));
  answer.set_walked(load_settings(records).walked());
  answer.set_splitting(is_splitting(records));
  const auto history = load_history(records);
  answer.set_keeps_history(history.kept);
  answer.set_old_values(history.old_values);
  answer.set_last_cut(history.last_cut);
  answer.set_is_indexed(load_settings(records).is_indexed());
  answer.set_has_pins(history.last_cut != 0 && has_any(records, "p"));
  return answer;
}

wire::QueryAnswer get_sum(const Records& records, const wire::GetSum& query) {
  wire::Inode inode;
  auto answer = check_directory(records, query.dir(), inode);
  if (answer.error() != 0) return answer;
  *answer.mutable_sum() = load_sum(records, query.dir()).total();
  *answer.mutable_inode()->mutable_attr() = inode.attr();
  answer.set_demands(load_number(records, quota_key(query.dir())));
  return answer;
}

/// The kinds of queries that the first level does not know.
wire::QueryAnswer answer_newer(const OwnArc& own_arc, const Records& records, const wire::Query& query) {
  if (query.has_list_unnamed()) return list_unnamed(own_arc, records);
  if (query.has_list_removals()) return list_removals(records, query.list_removals());
  if (query.has_get_sum()) return get_sum(records, query.get_sum());
  if (query.has_list_quotas()) return list_quotas(records, query.list_quotas());
  if (query.has_list_history()) return list_history(records, query.list_history());
  wire::QueryAnswer answer;
  if (query.has_get_settings()) {
    *answer.mutable_settings() = get_settings(records, query.get_settings());
    answer.set_level(level_of(records));
  }
  if (query.has_list_news()) {
    answer.set_has_news(has_sum_news(records));
    list_transactions(records, answer);
  }
  return answer;  // The leader adds what Settle and FindLeader ask for.
}

wire::QueryAnswer answer_from(const OwnArc& own_arc, const Records& records, const wire::Query& query) {
  wire::QueryAnswer answer;
  switch (query.kind_case()) {
    case wire::Query::kLookup:
      return lookup(own_arc, records, query.lookup());
    case wire::Query::kGetInode:
      return get_inode(own_arc, records, query.get_inode());
    case wire::Query::kReadDir:
      return read_dir(own_arc, records, query.read_dir());
    case wire::Query::kReadMap:
      return read_map(records, query.read_map());
    case wire::Query::kListTransactions:
      list_transactions(records, answer);
      return answer;
    case wire::Query::kTransactionState:
      return state_of_transaction(own_arc, records, query.transaction_state());
    case wire::Query::kListOutbox:
      list_outbox(records, query.list_outbox(), answer);
      return answer;
    case wire::Query::kListSessions:
      if (const auto since = query.list_sessions().superseded_since(); since > 0) {
        for (const auto session : superseded_sessions(records, since)) answer.add_sessions(session);
        return answer;
      }
      for (auto session : list_sessions(records)) {
        answer.add_sessions(session);
        // The others are fenced, and listed only until all that they held is cleaned up.
        if (!is_closed(own_arc, records, session)) answer.mutable_closed_sessions()->add_open(session);
      }
      return answer;
    case wire::Query::kListRevocations:
      return list_revocations(records, query.list_revocations().session());
    case wire::Query::kSessionState:
      if (!own_arc.is_home_of(query.session_state().session()))
        return query_refusal(Errc::invalid, "the session belongs to another arc");
      answer.set_session_open(is_open(records, query.session_state().session()));
      answer.set_level(level_of(records));
      if (!answer.session_open() && supports(answer.level(), feature::kSessionWatermark))
        *answer.mutable_closed_sessions() = closed_sessions(own_arc, records);
      answer.set_session_name(records.get(open_session_key(query.session_state().session())).value_or(""));
      answer.set_session_key(records.get(session_owner_key(query.session_state().session())).value_or(""));
      return answer;
    case wire::Query::kArcUsage:
      return arc_usage(records);
    case wire::Query::kFindGarbage:
      return find_garbage(own_arc, records, query.find_garbage());
    case wire::Query::kFindLocks:
      return find_locks(records, query.find_locks().ino(), query.find_locks().lock());
    case wire::Query::kAwaitLock:
      return find_locks(records, query.await_lock().ino(), query.await_lock().lock());
    case wire::Query::kTellWait:
    case wire::Query::kWaitsOf:
      return answer;  // The leader answers these from memory (LockService).
    case wire::Query::kReadPartitions:
      return read_partitions(records, query.read_partitions());
    case wire::Query::kFindPartitions:
      return find_partitions(own_arc, records, query.find_partitions());
    case wire::Query::kFillSplit:
      *answer.mutable_filled() = query.fill_split().transaction();
      fill_split(own_arc, records, *answer.mutable_filled());
      return answer;
    case wire::Query::kListMembers:
      return list_members(records, query.list_members());
    case wire::Query::kListKeyEvents:
      return list_key_events(records, query.list_key_events());
    case wire::Query::kListRevoked:
      return list_revoked(records, query.list_revoked());
    case wire::Query::kFindKey:
      return find_key(records, query.find_key());
    case wire::Query::kGetPlacement:
      return get_placement(records, query.get_placement());
    case wire::Query::kGetRoster:
      return get_roster(records);
    case wire::Query::kReadDelegated:
      if (supports(level_of(records), feature::kAnyDelegation))
        return read_delegated(own_arc, records, query.read_delegated());
      break;
    case wire::Query::kGetSettings:
    case wire::Query::kListUnnamed:
    case wire::Query::kListRemovals:
    case wire::Query::kGetSum:
    case wire::Query::kListQuotas:
    case wire::Query::kListNews:
    case wire::Query::kSettle:
    case wire::Query::kFindLeader:
    case wire::Query::kListHistory:
      if (supports(level_of(records), feature::kAccounting)) return answer_newer(own_arc, records, query);
      break;
    case wire::Query::kSnapshots:
      if (!supports(level_of(records), feature::kSnapshotCatalog)) break;
      *answer.mutable_snapshots() = query_catalog(records, query.snapshots());
      return answer;
    case wire::Query::kListParents:
      return list_parents(records, query.list_parents().dir());
    case wire::Query::kListChanges:
      return list_changes(records, query.list_changes());
    case wire::Query::kListTrashDirectories:
      return list_trash_directories(records, query.list_trash_directories().after());
    case wire::Query::kCheckRecords:
      return check_records(own_arc, records, query.check_records());
    case wire::Query::KIND_NOT_SET:
      break;
  }
  return query_refusal(Errc::bad_message, "unknown kind of query");
}
}  // namespace

wire::QueryAnswer answer_query(const OwnArc& own_arc, const Records& records, const wire::Query& query) {
  if (query.at() == 0) return answer_from(own_arc, records, query);
  const bool of_files = query.has_lookup() || query.has_get_inode() || query.has_read_dir() || query.has_read_map() ||
                        query.has_read_partitions();
  if (!of_files) return query_refusal(Errc::invalid, "this query is not supported in a snapshot");
  return answer_from(own_arc, RecordsAt(records, query.at()), query);
}

}  // namespace chordfs::tree
