#include "proto/tree/lifetime/trash.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/state/defects.h"
#include "proto/tree/data/cuts.h"
#include "proto/tree/data/extents.h"
#include "proto/tree/lifetime/housekeeping.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/locks.h"
#include "proto/wire/features.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/steps.h"
#include "proto/wire/storage_class.h"

namespace chordfs::tree {

namespace {
/// A file with so many old versions counts as held entirely.
constexpr int kVersionsComparedMax = 64;

wire::Removals parse_removals(std::string_view value) {
  wire::Removals removals;
  CHECK(removals.ParseFromArray(value.data(), static_cast<int>(value.size())));
  return removals;
}

void put_removals(State& state, const std::string& key, const wire::Removals& removals) {
  if (removals.removals().empty())
    state.records().erase(key);
  else
    state.records().put(key, serialize(removals));
}

void erase_removal(State& state, const std::string& key, std::int64_t at) {
  auto removals = parse_removals(state.records().get(key).value_or(""));
  auto& all = *removals.mutable_removals();
  const auto found = std::ranges::find(all, at, &wire::Removal::at);
  if (found == all.end()) return;
  all.erase(found);
  put_removals(state, key, removals);
  state.records().erase(trash_age_key(at, key));
}

/// `chattr +d`. The flags of a directory in another arc are not seen here, but what is made in it inherits them.
bool is_not_kept(State& state, std::uint64_t ino) {
  const auto* inode = state.own_arc().is_home_of(ino) ? state.bare_inode(ino) : nullptr;
  return inode && (inode->attr().flags() & kFlagNoDump) != 0;
}

std::string age_key_in(ClassNumber list, const wire::Inode& inode) {
  return trash_age_key(inode.kept_since(), inode_key(inode.attr().ino()), list);
}

/// What the inodes of one list have in its class.
struct ListUsage {
  wire::Amount amount;
  std::uint64_t held = 0;  ///< Snapshots may have so many of the bytes. Records omit a zero.
};

std::uint64_t held_in(std::string_view value, std::size_t offset) {
  return value.size() > offset ? read_u64(value.substr(offset)) : 0;
}

ListUsage load_trash_usage(const Records& records, ClassNumber list) {
  const auto value = records.get(trash_usage_key(list));
  return value ? ListUsage{read_amount(*value), held_in(*value, kAmountBytes)} : ListUsage();
}

void put_trash_usage(State& state, ClassNumber list, const ListUsage& usage) {
  if (is_zero(usage.amount)) return state.records().erase(trash_usage_key(list));
  std::string value;
  append_amount(value, usage.amount);
  if (usage.held > 0) append_u64(value, usage.held);
  state.records().put(trash_usage_key(list), std::move(value));
}

/// Returns the lists in which the inode may stand, in rising order. The first one in which it does counts it.
std::vector<ClassNumber> possible_lists(const wire::Inode& inode) {
  std::vector lists{kDefaultClass};
  if (inode.attr().type() != wire::FILE_REGULAR) return lists;
  for (ClassNumber number = 1; number < kClassesMax; ++number)
    if (number == class_of(inode.attr()) || std::cmp_less_equal(number, inode.class_bytes_size()))
      lists.push_back(number);
  lists.push_back(kDefaultFilesList);
  return lists;
}

/// A version that had a name stays only while a snapshot needs it, or until the leader has found that none does. It is
/// taken to share all its bytes with the file of today.
BytesByClass held_by_snapshots(State& state, const wire::Inode& inode, const BytesByClass& bytes) {
  BytesByClass held{};
  if (!supports(state.level(), feature::kHeldTrash) || held == bytes || inode.born_after() >= state.last_cut())
    return held;
  const auto key = inode_key(inode.attr().ino());
  int versions = 0;
  const auto add = [&](std::string_view, std::string_view stored) {
    const auto value = old_value_of(stored);
    if (wire::Inode old;
        value && old.ParseFromArray(value->data(), static_cast<int>(value->size())) && old.attr().nlink() > 0) {
      const auto then = bytes_by_class(old);
      for (ClassNumber number = 0; number < kClassesMax; ++number)
        held.at(number) = std::clamp(then.at(number), held.at(number), bytes.at(number));
    }
    if (++versions == kVersionsComparedMax) held = bytes;
    return held != bytes;
  };
  state.records().scan(old_value_key(key, inode.born_after() + 1), old_value_key(key, state.last_cut()) + '\0', add);
  return held;
}

void add_to_lists(State& state, const wire::Inode& inode) {
  const auto bytes = bytes_by_class(inode), held = held_by_snapshots(state, inode, bytes);
  const bool is_file = inode.attr().type() == wire::FILE_REGULAR;
  // A directory has no blocks, and must stay for as long as anything that was in it.
  const auto default_list = is_file && state.records().get(placement_key(1)) ? kDefaultFilesList : kDefaultClass;
  const auto own_class = is_file ? class_of(inode.attr()) : kDefaultClass;
  std::uint64_t inodes = 1;
  for (const auto list : possible_lists(inode)) {
    const auto number = list == kDefaultFilesList ? kDefaultClass : list;
    const bool has_share = inode.attr().allocated() > 0 ? bytes.at(number) > 0 : number == own_class;
    if (!has_share || (number == kDefaultClass && list != default_list)) continue;
    std::string value;
    append_u64(value, bytes.at(number));
    if (held.at(number) > 0) append_u64(value, held.at(number));
    state.records().put(age_key_in(list, inode), std::move(value));
    const auto usage = load_trash_usage(state.records(), list);
    put_trash_usage(
        state, list,
        {usage.amount + wire::amount_of(bytes.at(number), std::exchange(inodes, 0)), usage.held + held.at(number)});
  }
}

/// Returns false if it stood in none.
bool remove_from_lists(State& state, const wire::Inode& inode) {
  std::uint64_t inodes = 1;
  for (const auto list : possible_lists(inode)) {
    const auto key = age_key_in(list, inode);
    const auto value = state.records().get(key);
    if (!value) continue;
    state.records().erase(key);
    const auto usage = load_trash_usage(state.records(), list);
    put_trash_usage(state, list,
                    {usage.amount - wire::amount_of(read_u64(*value), std::exchange(inodes, 0)),
                     usage.held - held_in(*value, sizeof(std::uint64_t))});
  }
  return inodes == 0;
}

std::int64_t time_in_trash_age(std::string_view age_key) {
  const auto end = age_key.size() - key_in_trash_age(age_key).size();
  return static_cast<std::int64_t>(read_u64(age_key.substr(end - sizeof(std::int64_t))));
}

/// A name has made room for a later removal. If nothing else leads to its inode, that need not wait for its time.
void lose_name(State& state, std::uint64_t ino) {
  auto* inode = state.own_arc().is_home_of(ino) ? state.bare_inode(ino) : nullptr;
  if (!inode || inode->kept_names() == 0 || inode_lock(state.records(), ino)) return;
  inode->set_kept_names(inode->kept_names() - 1);
  state.touched(*inode);
  if (inode->kept_names() == 0) stop_keeping(state, *inode);
}
}  // namespace

// ---- Names ----

void keep_name(State& state, std::uint64_t dir, std::string_view name, const Entry& entry,
               const wire::Remover& remover) {
  if (!state.keeps_books() || is_not_kept(state, dir) || is_not_kept(state, entry.ino)) return;
  const auto key = removals_key(dir, name);
  auto removals = parse_removals(state.records().get(key).value_or(""));
  auto& all = *removals.mutable_removals();
  wire::Removal removal;
  removal.set_ino(entry.ino);
  removal.set_type(entry.type);
  removal.set_uid(remover.uid());
  if (supports(state.level(), feature::kRemovalOrigin)) {
    removal.set_process(remover.process());
    removal.set_by_creator(remover.by_creator());
  }
  do {
    removal.set_at(state.next_moment());
  } while (std::ranges::count(all, removal.at(), &wire::Removal::at) > 0);
  if (state.own_arc().is_home_of(dir)) removal.set_dir_mtime(state.bare_inode(dir)->attr().mtime());
  if (all.size() >= kRemovalsOfNameMax) {
    state.records().erase(trash_age_key(all[0].at(), key));
    lose_name(state, all[0].ino());
    all.erase(all.begin());
  }
  state.records().put(trash_age_key(removal.at(), key), {});
  *all.Add() = std::move(removal);
  put_removals(state, key, removals);
}

void forget_removal(State& state, const wire::ForgetRemoval& step) {
  erase_removal(state, removals_key(step.dir(), step.name()), step.at());
}

// ---- Inodes ----

bool is_in_trash(const Records& records, const wire::Inode& inode) {
  return std::ranges::any_of(possible_lists(inode),
                             [&](ClassNumber list) { return records.get(age_key_in(list, inode)).has_value(); });
}

void keep_inode(State& state, wire::Inode& inode, std::uint64_t dir) {
  if (!state.keeps_books() || is_not_kept(state, dir) || is_not_kept(state, inode.attr().ino())) return;
  inode.set_kept_names(inode.kept_names() + 1);
  if (inode.attr().nlink() == 0) inode.set_kept_since(state.next_moment());
}

void move_to_trash(State& state, const wire::Inode& inode) {
  state.erase_orphan(inode.attr().ino());
  if (!is_in_trash(state.records(), inode)) add_to_lists(state, inode);
}

void recount_in_trash(State& state, std::uint64_t ino) {
  const auto* inode = supports(state.level(), feature::kHeldTrash) ? state.bare_inode(ino) : nullptr;
  if (inode && inode->kept_since() != 0 && remove_from_lists(state, *inode)) add_to_lists(state, *inode);
}

void stop_keeping(State& state, wire::Inode& inode) {
  if (inode.kept_since() == 0) return;
  remove_from_lists(state, inode);
  inode.clear_kept_since();
  state.touched(inode);
  state.add_orphan(inode.attr().ino());
}

wire::Answer expire(State& state, const wire::Expire& operation) {
  std::vector<std::string> old;
  const auto list = std::min(operation.storage_class(), kDefaultFilesList);
  state.records().scan(trash_age_key(0, {}, list),
                       trash_age_key(std::max<std::int64_t>(operation.before(), 0), {}, list),
                       [&](std::string_view key, std::string_view) {
                         old.emplace_back(key);
                         return old.size() < kExpiredAtOnce;
                       });
  std::size_t extents_left = kExtentsPerPortion;
  for (const auto& age : old) {
    const std::string key(key_in_trash_age(age));
    if (key.starts_with('k')) {
      if (!planted(Defect::removal_stays)) erase_removal(state, key, time_in_trash_age(age));
      state.records().erase(age);
      continue;
    }
    // A transaction that is about to revive the inode must find it.
    if (extents_left == 0 || inode_lock(state.records(), number_in(key))) continue;
    auto* inode = state.inode(number_in(key));
    if (inode && age == age_key_in(list, *inode)) {
      stop_keeping(state, *inode);
      purge_some(state, *inode, extents_left);
    }
    state.records().erase(age);
  }
  return {};
}

// ---- Queries ----

wire::TrashUsage trash_usage(const Records& records) {
  wire::TrashUsage usage;
  const auto all = keys_with_prefix("z");
  // Each scan finds the oldest entry of the next list that has any.
  for (ClassNumber next = 0; next <= kDefaultFilesList;) {
    const auto from = std::exchange(next, kDefaultFilesList + 1);
    records.scan(trash_age_key(0, {}, from), all.to, [&](std::string_view key, std::string_view) {
      const auto oldest = time_in_trash_age(key);
      auto& part = *usage.add_classes();
      for (auto number = from; number <= kDefaultFilesList; ++number)
        if (key.starts_with(trash_age_key(oldest, {}, number))) {
          part.set_storage_class(number);
          next = number + 1;
        }
      const auto kept = load_trash_usage(records, part.storage_class());
      part.set_inodes(files_of(kept.amount));
      part.set_bytes(bytes_of(kept.amount));
      part.set_held_bytes(kept.held);
      part.set_oldest(oldest);
      usage.set_inodes(usage.inodes() + part.inodes());
      usage.set_bytes(usage.bytes() + part.bytes());
      usage.set_held_bytes(usage.held_bytes() + part.held_bytes());
      usage.set_oldest(usage.has_oldest() ? std::min(usage.oldest(), oldest) : oldest);
      return false;
    });
  }
  return usage;
}

wire::QueryAnswer list_trash_directories(const Records& records, std::uint64_t after) {
  wire::QueryAnswer answer;
  while (!answer.end() && answer.directories_size() < kRemovalsPerPage) {
    answer.set_end(true);
    records.scan(keys_with_prefix(removals_key(after)).to, keys_with_prefix("k").to,
                 [&](std::string_view key, std::string_view) {
                   answer.add_directories(after = number_in(key));
                   answer.set_end(false);
                   return false;
                 });
  }
  return answer;
}

static void add_states(const Records& records, wire::QueryAnswer& answer) {
  for (auto& removal : *answer.mutable_removals()) {
    wire::Inode inode;
    if (!load_inode(records, removal.ino(), inode) || inode_lock(records, removal.ino())) continue;
    *removal.mutable_state() = state_in_trash(inode);
  }
}

wire::QueryAnswer list_removals(const Records& records, const wire::ListRemovals& query) {
  wire::QueryAnswer answer;
  answer.set_end(true);
  const auto add = [&](std::string_view key, std::string_view value) {
    if (answer.removals_size() >= kRemovalsPerPage) {
      answer.set_end(false);
      return false;
    }
    answer.set_go_on_from(std::string(key));
    auto removals = parse_removals(value);
    for (auto& removal : *removals.mutable_removals()) {
      removal.set_name(std::string(entry_name_in(key).name));
      *answer.add_removals() = std::move(removal);
    }
    return true;
  };
  if (!query.name().empty()) {
    const auto key = removals_key(query.dir(), query.name());
    if (const auto value = records.get(key)) add(key, *value);
    add_states(records, answer);
    return answer;
  }
  const auto range = keys_with_prefix(removals_key(query.dir()));
  if (const auto from = std::max(range.from, query.after() + '\0'); from < range.to) records.scan(from, range.to, add);
  add_states(records, answer);
  return answer;
}

}  // namespace chordfs::tree
