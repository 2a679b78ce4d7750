#include "proto/tree/lifetime/sums.h"

#include <map>
#include <set>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/state/defects.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"

namespace chordfs::tree {

namespace {
/// Carries the sums of some directories up, as far as this arc has their inodes.
class Ascent {
 public:
  explicit Ascent(State& state) : state_(state) {}

  /// The way is followed to its end even where nothing changes: the caller must know that these directories' sums have
  /// arrived, and an earlier note may still be on its way.
  void begin_at(std::uint64_t dir) {
    while (dir != 0 && !parents_.contains(dir)) {
      if (!state_.own_arc().is_home_of(dir) || parents_.size() >= kCarryVisitsMax) {
        ends_.insert(dir);
        return;
      }
      const auto* inode = state_.bare_inode(dir);
      dir = parents_[dir] = inode ? share_of(*inode).dir : 0;
      ++waits_for_[dir];
    }
  }

  /// Each directory comes after all that lie below it, so each is written once.
  wire::Answer finish() {
    std::vector<std::uint64_t> ready;
    for (const auto& [dir, parent] : parents_)
      if (!waits_for_.contains(dir)) ready.push_back(dir);
    while (!ready.empty()) {
      const auto dir = ready.back();
      ready.pop_back();
      carry_one(dir);
      if (const auto parent = parents_[dir]; --waits_for_[parent] == 0 && parents_.contains(parent))
        ready.push_back(parent);
    }
    return notes();
  }

 private:
  void carry_one(std::uint64_t dir) {
    auto& records = state_.records();
    if (records.get(sum_news_key(dir))) records.erase(sum_news_key(dir));
    auto* inode = state_.bare_inode(dir);
    const auto total = load_sum(records, dir).total();
    if (!inode || inode->attr().type() != wire::FILE_DIRECTORY || total == inode->below()) return;
    *inode->mutable_below() = total;
    state_.touched(*inode);
    state_.count(*inode);
  }

  wire::Answer notes() {
    wire::Answer answer;
    if (ends_.empty()) return answer;
    auto& records = state_.records();
    const auto version = load_number(records, sum_version_key()) + 1;
    put_number(records, sum_version_key(), version);
    for (const auto dir : ends_) {
      auto& note = *answer.add_notes();
      note.set_dir(dir);
      note.set_from(state_.own_arc().number);
      note.set_version(version);
      if (state_.own_arc().is_home_of(dir)) continue;
      *note.mutable_amount() = load_sum(records, dir).here;
      // The record of news keeps the first version that has them, until the sum changes again.
      if (records.get(sum_news_key(dir)) == "") put_number(records, sum_news_key(dir), version);
    }
    return answer;
  }

  State& state_;
  std::map<std::uint64_t, std::uint64_t> parents_;  ///< Of the directories on the way; 0: the way ends there.
  std::map<std::uint64_t, int> waits_for_;          ///< How many of these lie in a directory, and are not done.
  std::set<std::uint64_t> ends_;                    ///< Where others go on.
};

void take_note(State& state, const wire::SumNote& note) {
  auto& records = state.records();
  if (!note.has_amount() || !state.bare_inode(note.dir())) return;
  const auto key = told_sum_key(note.dir(), note.from());
  const auto known = records.get(key);
  if (known && read_u64(std::string_view(*known).substr(kAmountBytes)) >= note.version()) return;
  const auto before = known && !planted(Defect::sums_added) ? read_amount(*known) : wire::Amount();
  std::string value;
  append_amount(value, note.amount());
  append_u64(value, note.version());
  records.put(key, std::move(value));
  if (before == note.amount()) return;
  auto sum = load_sum(records, note.dir());
  sum.others = sum.others - before + note.amount();
  put_sum(records, note.dir(), sum);
}
}  // namespace

wire::Answer carry(State& state, const wire::Carry& operation) {
  auto& records = state.records();
  for (const auto& note : operation.told()) {
    const auto news = records.get(sum_news_key(note.dir()));
    if (news && !news->empty() && read_u64(*news) <= note.version()) records.erase(sum_news_key(note.dir()));
  }
  if (!operation.has_after()) return {};
  std::vector<std::uint64_t> dirs;
  records.scan(sum_news_key(operation.after()) + '\0', keys_with_prefix("j").to,
               [&](std::string_view key, std::string_view) {
                 dirs.push_back(number_in(key));
                 return dirs.size() < kCarriedAtOnce;
               });
  Ascent ascent(state);
  for (const auto dir : dirs) ascent.begin_at(dir);
  auto answer = ascent.finish();
  if (dirs.size() == kCarriedAtOnce) answer.set_carried_to(dirs.back());
  return answer;
}

wire::Answer note_sums(State& state, const wire::NoteSums& operation) {
  Ascent ascent(state);
  for (const auto& note : operation.notes()) {
    if (!state.own_arc().is_home_of(note.dir()))
      return refusal(Errc::invalid, "the usage update is for a directory of another arc");
    take_note(state, note);
    ascent.begin_at(note.dir());
  }
  return ascent.finish();
}

wire::Answer recount_sums(MutableRecords& records, const wire::RecountSums& operation) {
  wire::Answer answer;
  std::vector<std::uint64_t> dirs;
  std::size_t seen = 0;
  records.scan(keys_with_prefix(sum_key(operation.after())).to, keys_with_prefix(sum_version_key()).to,
               [&](std::string_view key, std::string_view) {
                 if (dirs.empty() || dirs.back() != number_in(key)) dirs.push_back(number_in(key));
                 if (++seen == kCarriedAtOnce) answer.set_carried_to(dirs.back());
                 return !answer.has_carried_to();
               });
  for (const auto dir : dirs) {
    auto sum = load_sum(records, dir);
    if (operation.forgets()) {
      erase_all(records, sum_key(dir));
      sum.others.Clear();
      // A grant may be back that its holder has returned and forgotten. The new demand has the others tell theirs.
      if (const auto demands = load_number(records, quota_key(dir)); demands != 0) {
        erase_all(records, quota_key(dir));
        put_number(records, quota_key(dir), demands + 1);
      }
    }
    put_sum(records, dir, sum);
  }
  return answer;
}

void forget_sums(MutableRecords& records, std::uint64_t dir) {
  // An inode here may still count in it: its part of the last removal can be finished late.
  auto sum = load_sum(records, dir);
  erase_all(records, sum_key(dir));
  sum.others.Clear();
  if (!is_zero(sum.here)) put_sum(records, dir, sum);
}

bool has_sum_news(const Records& records) {
  return has_any(records, "j");
}

}  // namespace chordfs::tree
