#include "proto/tree/lifetime/trimming.h"

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <numeric>
#include <set>
#include <utility>
#include <vector>

#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/data/dead_blocks.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/names/inode_names.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/features.h"
#include "proto/wire/settings.h"

namespace chordfs::tree {

namespace {
constexpr auto kNewestCut = std::numeric_limits<std::uint64_t>::max();
/// A file with more names counts as lying anywhere.
TUNABLE(std::size_t, kNamesFollowedMax, 64, 1);
TUNABLE(int, kVersionsScannedMax, 32, 1);

using Stays = google::protobuf::RepeatedPtrField<wire::Stay>;

void add_stay(Stays& stays, std::uint64_t after, std::uint64_t up_to, std::uint64_t dir) {
  if (after >= up_to) return;
  if (!stays.empty() && stays.rbegin()->dir() == dir && stays.rbegin()->up_to() == after)
    return stays.rbegin()->set_up_to(up_to);
  auto& stay = *stays.Add();
  stay.set_after(after);
  stay.set_up_to(up_to);
  stay.set_dir(dir);
}

/// An inode had these attributes and a name at the cuts (after, up_to].
struct InodeVersion {
  std::uint64_t after = 0, up_to = 0;
  wire::Attr attr;
};

std::vector<InodeVersion> versions_of(const Records& records, std::uint64_t ino, std::uint64_t after,
                                      std::uint64_t up_to) {
  std::vector<InodeVersion> versions;
  const auto add = [&](std::optional<std::string_view> value, std::uint64_t last) {
    wire::Inode inode;
    if (value && inode.ParseFromArray(value->data(), static_cast<int>(value->size())) && inode.attr().nlink() > 0)
      versions.push_back({std::max<std::uint64_t>(after, inode.born_after()), last, std::move(*inode.mutable_attr())});
    after = last;
    return after < up_to;
  };
  const auto key = inode_key(ino);
  records.scan(old_value_key(key, after + 1), old_value_key(key, kNewestCut),
               [&](std::string_view old_key, std::string_view stored) {
                 return add(old_value_of(stored), std::min(old_value_in(old_key).cut, up_to));
               });
  if (after < up_to) add(records.get(key), up_to);
  return versions;
}

void add_stays_of_file(const Records& records, const InodeVersion& version, Stays& stays) {
  const auto& [after, up_to, attr] = version;
  if (attr.nlink() == 1 && attr.has_name_hash()) return add_stay(stays, after, up_to, attr.parent());
  // Back-references have no old values before the index began.
  const auto indexed_from = load_settings(records).indexed_from();
  const auto names = names_of(RecordsAt(records, up_to), attr, kNamesFollowedMax);
  const bool are_known = indexed_from != 0 && names.size() == attr.nlink();
  const auto known_after = are_known ? std::min(std::max(after, indexed_from - 1), up_to) : up_to;
  add_stay(stays, after, known_after, kAnyDirectory);
  for (const auto& name : names) add_stay(stays, known_after, up_to, name.dir());
}

/// Returns the cut of the key's last old value before `cut`, or 0. Scans only go forward, so many are bisected.
std::uint64_t previous_cut(const Records& records, std::string_view key, std::uint64_t cut) {
  for (std::uint64_t from = 0, found = 0;; from = std::midpoint(found + 1, cut)) {
    int seen = 0;
    records.scan(old_value_key(key, from), old_value_key(key, cut), [&](std::string_view earlier, std::string_view) {
      found = old_value_in(earlier).cut;
      return ++seen < kVersionsScannedMax;
    });
    if (seen == 0) cut = from;
    if ((seen > 0 && seen < kVersionsScannedMax) || cut <= found + 1) return found;
  }
}

/// Finds the directories that decide whether a snapshot has an old value.
class Whereabouts {
 public:
  explicit Whereabouts(const Records& records) : records_(records) {}

  Stays of(std::string_view old_key) {
    const auto [key, up_to] = old_value_in(old_key);
    const auto after = previous_cut(records_, key, up_to);
    Stays stays;
    if (key == usage_key()) {
      add_stay(stays, after, up_to, kAnyDirectory);
      return stays;
    }
    const auto ino = number_in(key);
    // The inode of a directory may be in another arc than its entries.
    if (key.starts_with('D') || key.starts_with('P')) {
      add_stay(stays, after, up_to, ino);
      return stays;
    }
    const auto [known, is_new] = known_.try_emplace({ino, after, up_to});
    if (!is_new) return known->second;
    for (const auto& version : versions_of(records_, ino, after, up_to)) {
      if (version.attr.type() == wire::FILE_DIRECTORY)
        add_stay(stays, version.after, version.up_to, ino);
      else
        add_stays_of_file(records_, version, stays);
    }
    return known->second = std::move(stays);
  }

 private:
  const Records& records_;
  std::map<std::array<std::uint64_t, 3>, Stays> known_;
};

/// Returns the next keys of old values, or of their pins.
std::vector<std::string> next_keys(const Records& records, const wire::ListHistory& query) {
  std::vector<KeyRange> ranges;
  if (query.source() == wire::ListHistory::ALL) ranges.push_back(keys_with_prefix("h"));
  if (query.source() == wire::ListHistory::UNEXAMINED)
    ranges.push_back({pin_key(kUnexamined, query.decided()), pin_key(kUnexamined, 0)});
  for (const auto& snapshot : query.pinned_by())
    ranges.push_back(keys_with_prefix(pin_key(snapshot.dir(), snapshot.cut())));
  std::vector<std::string> keys;
  for (const auto& range : ranges)
    if (const auto from = std::max(range.from, query.after() + '\0'); from < range.to && keys.size() < kTrimmedAtOnce)
      records.scan(from, range.to, [&](std::string_view key, std::string_view) {
        keys.emplace_back(key);
        return keys.size() < kTrimmedAtOnce;
      });
  return keys;
}

wire::QueryAnswer list_pinning(const Records& records, const wire::ListHistory& query) {
  wire::QueryAnswer answer;
  answer.set_go_on_from(std::max(query.after(), pin_key(kUnexamined, 0)));
  while (!answer.end() && std::cmp_less(answer.pinning_size(), kTrimmedAtOnce)) {
    answer.set_end(true);
    records.scan(std::string(answer.go_on_from()), keys_with_prefix("p").to,
                 [&](std::string_view key, std::string_view) {
                   const auto pin = pin_in(key);
                   auto& snapshot = *answer.add_pinning();
                   snapshot.set_dir(pin.dir);
                   snapshot.set_cut(pin.cut);
                   answer.set_go_on_from(keys_with_prefix(pin_key(pin.dir, pin.cut)).to);
                   answer.set_end(false);
                   return false;
                 });
  }
  return answer;
}

wire::QueryAnswer list_stays(const Records& records, const wire::ListHistory& query) {
  wire::QueryAnswer answer;
  Whereabouts whereabouts(records);
  for (const auto& key : query.keys()) {
    auto& old = *answer.add_old();
    old.set_key(key);
    if (key.starts_with('h') && records.get(key)) *old.mutable_stays() = whereabouts.of(key);
  }
  return answer;
}

void change_pins(MutableRecords& records, const wire::Trim& operation) {
  for (const auto& key : operation.unpin())
    if (is_pin_key(key)) records.erase(key);
  for (const auto& key : operation.pin())
    if (is_pin_key(key) && records.get(pin_in(key).old_key)) records.put(key, {});
  if (!operation.indexed()) return;
  auto settings = load_settings(records);
  settings.set_is_indexed(true);
  put_settings(records, settings);
}

void release_block(State& state, std::string_view block) {
  const auto key = old_block_key(block);
  if (const auto count = load_number(state.records(), key); count > 1)
    return put_number(state.records(), key, count - 1);
  state.records().erase(key);
  if (state.records().get(block_key(block))) return;
  REACHED("trimming releases a block");
  discard_block(state, block);
}
}  // namespace

wire::QueryAnswer list_history(const Records& records, const wire::ListHistory& query) {
  if (query.source() == wire::ListHistory::SNAPSHOTS) return list_pinning(records, query);
  if (query.source() == wire::ListHistory::LISTED) return list_stays(records, query);
  wire::QueryAnswer answer;
  const auto keys = next_keys(records, query);
  const bool are_pins = query.source() != wire::ListHistory::ALL;
  Whereabouts whereabouts(records);
  std::size_t done = 0;
  for (std::size_t looks = 0; done < keys.size() && looks < kTrimLooksMax; ++done) {
    answer.set_go_on_from(keys[done]);
    const auto key = are_pins ? pin_in(keys[done]).old_key : std::string_view(keys[done]);
    if (!are_pins && old_value_in(key).cut > query.decided()) continue;
    auto& old = *answer.add_old();
    old.set_key(std::string(key));
    if (are_pins) old.set_pin(keys[done]);
    if (!are_pins || records.get(key)) *old.mutable_stays() = whereabouts.of(key);
    looks += static_cast<std::size_t>(old.stays_size());
  }
  answer.set_end(done == keys.size() && done < kTrimmedAtOnce);
  return answer;
}

wire::QueryAnswer list_parents(const Records& records, std::uint64_t dir) {
  wire::QueryAnswer answer;
  for (const auto& version : versions_of(records, dir, 0, kNewestCut))
    add_stay(*answer.mutable_stays(), version.after, version.up_to, version.attr.parent());
  return answer;
}

wire::Answer trim(const OwnArc& own_arc, MutableRecords& records, const wire::Trim& operation) {
  State state(own_arc, records, 0);
  std::uint64_t trimmed = 0;
  std::set<std::uint64_t> inos;
  for (const auto& key : operation.keys()) {
    const auto stored = key.starts_with('h') ? state.records().get(key) : std::nullopt;
    if (!stored) continue;
    state.records().erase(key);
    ++trimmed;
    const auto record = old_value_in(key).key;
    if (record.starts_with('I') && old_value_of(*stored)) inos.insert(number_in(record));
    const auto block = block_in_old_value(record, *stored);
    if (!block.empty() && !planted(Defect::trim_forgets_blocks)) release_block(state, block);
  }
  for (const auto ino : inos) recount_in_trash(state, ino);
  // The commit may keep the arc's usage anew, under a pin that this entry must not erase.
  if (supports(state.level(), feature::kVersionIndex)) change_pins(records, operation);
  std::move(state).commit(records);
  // Read only now: the commit may have kept the old value of the arc's usage.
  auto history = load_history(records);
  history.old_values -= trimmed;
  if (history.last_cut <= operation.unneeded_to()) history.kept = false;
  put_history(records, history);
  return {};
}

}  // namespace chordfs::tree
