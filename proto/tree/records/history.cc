#include "proto/tree/records/history.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/state/defects.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"
#include "proto/wire/features.h"
#include "proto/wire/limits.h"

namespace chordfs::tree {

namespace {
/// All that the queries of a snapshot read.
constexpr std::string_view kLettersWithHistory = "IcDPYMEOUa";
/// An old value begins with one of these.
constexpr char kThereWas = '+', kThereWasNone = '-';
/// Most scans want one record or a few, so the first portion of old values is small.
constexpr std::size_t kOldValuesFirst = 4, kOldValuesMax = 256;
constexpr auto kLastCut = std::numeric_limits<std::uint64_t>::max();
}  // namespace

History load_history(const Records& records) {
  const auto value = records.get(history_key());
  if (!value) return {};
  return {read_u64(*value), read_u64(std::string_view(*value).substr(8)), value->back() != 0};
}

void put_history(MutableRecords& records, const History& history) {
  std::string value;
  append_u64(value, history.last_cut);
  append_u64(value, history.old_values);
  value.push_back(history.kept ? 1 : 0);
  records.put(history_key(), std::move(value));
}

wire::Answer make_cut(MutableRecords& records, const wire::Cut& operation) {
  auto history = load_history(records);
  if (operation.number() <= history.last_cut) return refusal(Errc::stale, "a newer snapshot has superseded this one");
  if (auto settings = load_settings(records);
      supports(level_of(records), feature::kVersionIndex) && settings.indexed_from() == 0) {
    settings.set_indexed_from(operation.number());
    settings.set_is_indexed(settings.is_indexed() || history.old_values == 0);
    put_settings(records, settings);
  }
  history.last_cut = operation.number();
  history.kept = true;
  put_history(records, history);
  return {};
}

bool has_history(std::string_view key) {
  return !key.empty() && kLettersWithHistory.contains(key.front());
}

bool is_old_value_key(std::string_view stored_key) {
  if (stored_key.size() < old_value_key(usage_key(), 0).size()) return false;
  const auto [key, cut] = old_value_in(stored_key);
  return has_history(key) && stored_key == old_value_key(key, cut) &&
         (key == usage_key() || key.size() >= (key.starts_with('D') ? entry_key_from(0, 0) : inode_key(0)).size());
}

bool is_pin_key(std::string_view key) {
  return key.starts_with('p') && key.size() > pin_key(0, 0).size() && is_old_value_key(pin_in(key).old_key);
}

std::optional<std::string_view> old_value_of(std::string_view stored) {
  return stored.starts_with(kThereWas) ? std::optional(stored.substr(1)) : std::nullopt;
}

std::string_view block_in_old_value(std::string_view key, std::string_view stored) {
  // The mark, the extent's length, and unless it is loose its block.
  constexpr std::size_t kBefore = 1 + 8;
  return key.starts_with('M') && stored.size() > kBefore ? stored.substr(kBefore, kBlockIdBytes) : std::string_view();
}

bool is_block_named(const Records& records, std::string_view block) {
  return records.get(block_key(block)) ||
         (records.get(old_block_key(block)) && !planted(Defect::history_keeps_no_blocks));
}

// ---- Keeping ----

void KeepingHistory::put(std::string_view key, std::string value) {
  keep_old(key);
  below_.put(key, std::move(value));
}

void KeepingHistory::erase(std::string_view key) {
  keep_old(key);
  below_.erase(key);
}

void KeepingHistory::keep_old(std::string_view key) {
  if (key == history_key()) history_.reset();
  if (!has_history(key)) return;
  if (!history_) {
    history_ = load_history(below_);
    has_index_ = history_->kept && supports(level_of(below_), feature::kVersionIndex);
  }
  if (!history_->kept || (key.starts_with('a') && !has_index_)) return;
  const auto old_key = old_value_key(key, history_->last_cut);
  if (below_.get(old_key)) return;
  const auto value = below_.get(key);
  auto stored = value ? kThereWas + *value : std::string(1, kThereWasNone);
  if (const auto block = block_in_old_value(key, stored); !block.empty())
    put_number(below_, old_block_key(block), load_number(below_, old_block_key(block)) + 1);
  below_.put(old_key, std::move(stored));
  if (has_index_) below_.put(pin_key(kUnexamined, history_->last_cut, old_key), {});
  ++history_->old_values;
  put_history(below_, *history_);
}

// ---- Reading ----

std::optional<std::string> RecordsAt::get(std::string_view key) const {
  if (!has_history(key)) return std::nullopt;
  std::optional<std::string> stored;
  today_.scan(old_value_key(key, cut_), old_value_key(key, kLastCut) + '\0',
              [&](std::string_view, std::string_view value) {
                stored = value;
                return false;
              });
  if (!stored) return today_.get(key);
  const auto value = old_value_of(*stored);
  return value ? std::optional(std::string(*value)) : std::nullopt;
}

void RecordsAt::scan(std::string_view from, std::string_view to,
                     const std::function<bool(std::string_view, std::string_view)>& visit) const {
  if (!has_history(from)) return;
  // Two scans cannot go side by side. So a portion of old values is read, and laid over today's records up to its end.
  std::string begin(from);
  for (auto portion = kOldValuesFirst;; portion = std::min(2 * portion, kOldValuesMax)) {
    std::vector<std::pair<std::string, std::string>> old;
    today_.scan("h" + begin, "h" + std::string(to), [&](std::string_view stored_key, std::string_view stored) {
      const auto [key, cut] = old_value_in(stored_key);
      if (key >= begin && key < to && cut >= cut_ && (old.empty() || old.back().first != key))
        old.emplace_back(key, stored);
      return old.size() < portion;
    });
    const bool last = old.size() < portion;
    const auto end = last ? std::string(to) : old.back().first + '\0';
    auto next = old.begin();
    bool wanted = true;
    const auto visit_old = [&] {
      if (const auto value = old_value_of(next->second)) wanted = visit(next->first, *value);
      ++next;
    };
    today_.scan(begin, end, [&](std::string_view key, std::string_view value) {
      while (wanted && next != old.end() && next->first < key) visit_old();
      if (wanted && next != old.end() && next->first == key)
        visit_old();
      else if (wanted)
        wanted = visit(key, value);
      return wanted;
    });
    while (wanted && next != old.end()) visit_old();
    if (!wanted || last) return;
    begin = end;
  }
}

}  // namespace chordfs::tree
