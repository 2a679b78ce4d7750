#include "daemon/node/snapshots/pin_finder.h"

#include <algorithm>

#include "daemon/arc/arcs.h"
#include "proto/base/reached.h"
#include "proto/snapshots/catalog.h"
#include "proto/state/defects.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/limits.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
TUNABLE(int, kCutsAskedAtOnce, 2000, 1);
/// An old value gets a pin for each directory above it that has snapshots, so a page may not fit into one log entry.
TUNABLE(std::size_t, kPinBytesPerEntry, 512U << 10, 256);
}  // namespace

/// Versions before 0.4 tell a directory's parent only for one cut at a time.
awaitable<Result<std::vector<wire::Stay>>> PinFinder::parents_at_listed_cuts(std::uint64_t dir) {
  std::set<std::uint64_t> cuts;
  for (const auto& snapshot : settings_.known().snapshots())
    if (snapshot.cut() != 0) cuts.insert(snapshot.cut());
  if (settings_.known().has_totals()) co_return Error{Errc::busy, "the ring has just been upgraded"};
  std::vector<wire::Stay> stays;
  for (const auto cut : cuts) {
    wire::Query query;
    query.set_at(cut);
    query.mutable_get_inode()->set_ino(dir);
    query.mutable_get_inode()->set_parent_only(true);
    const auto answer = co_await client_.query(client_.arc_of_ino(dir), std::move(query));
    if (!answer && answer.code() != Errc::bad_handle) co_return answer.error();
    if (!answer || answer->inode().attr().nlink() == 0 || answer->inode().born_after() >= cut) continue;
    auto& stay = stays.emplace_back();
    stay.set_after(cut - 1);
    stay.set_up_to(cut);
    stay.set_dir(answer->inode().attr().parent());
  }
  co_return stays;
}

awaitable<Result<std::vector<wire::Stay>>> PinFinder::parents_of(std::uint64_t dir) {
  if (const auto* known = parents_.find(dir)) co_return *known;
  wire::Query query;
  query.mutable_list_parents()->set_dir(dir);
  const auto answer = co_await client_.query(client_.arc_of_ino(dir), std::move(query), feature::kVersionIndex);
  if (!answer && answer.code() != Errc::not_supported) co_return answer.error();
  std::vector<wire::Stay> stays;
  if (answer) {
    stays.assign(answer->stays().begin(), answer->stays().end());
  } else {
    CO_TRY(stays, co_await parents_at_listed_cuts(dir));
  }
  parents_.put(dir, stays, stays.size() + 1);
  co_return stays;
}

awaitable<Result<std::set<PinFinder::Range>>> PinFinder::ranges_above(Range range) {
  std::set<Range> found{range};
  for (std::vector next{range}; !next.empty();) {
    const auto [dir, after, up_to] = next.back();
    next.pop_back();
    if (dir == kRootIno || dir == kAnyDirectory || dir == 0) continue;
    CO_TRY(const auto parents, co_await parents_of(dir));
    for (const auto& stay : parents) {
      const Range above{stay.dir(), std::max<std::uint64_t>(after, stay.after()),
                        std::min<std::uint64_t>(up_to, stay.up_to())};
      if (above[1] < above[2] && found.insert(above).second) next.push_back(above);
    }
  }
  co_return found;
}

awaitable<Result<std::map<PinFinder::Snapshot, std::uint64_t>>> PinFinder::last_cuts(const std::set<Snapshot>& wanted) {
  std::map<Snapshot, std::uint64_t> cuts;
  for (auto next = wanted.begin(); next != wanted.end();) {
    wire::SnapshotQuery query;
    auto& asked = *query.mutable_find_cuts()->mutable_up_to();
    for (; next != wanted.end() && asked.size() < kCutsAskedAtOnce; ++next) {
      if (const auto* known = last_cuts_.find(*next)) {
        cuts[*next] = *known;
        continue;
      }
      auto& one = *asked.Add();
      one.set_dir(next->first);
      one.set_cut(next->second);
    }
    if (asked.empty()) break;
    CO_TRY(const auto answer, co_await query_snapshots(client_, query));
    if (answer.cuts_size() != asked.size()) co_return Error{Errc::bad_message, "arc 0 has left out some cuts"};
    // Members must hear of a removal before the log entry that rests on it.
    settings_.heard(answer.settings());
    CO_TRY_VOID(co_await settings_.wait_until_sure(kAnswerWithin));
    for (int i = 0; i < asked.size(); ++i) {
      const Snapshot one(asked[i].dir(), asked[i].cut());
      last_cuts_.put(one, cuts[one] = answer.cuts(i));
    }
  }
  co_return cuts;
}

awaitable<Result<std::vector<wire::Trim>>> PinFinder::examine(const wire::QueryAnswer& page) {
  std::map<Range, std::set<Range>> above;
  std::set<Snapshot> wanted;
  for (const auto& old : page.old())
    for (const auto& stay : old.stays()) {
      const Range range{stay.dir(), stay.after(), stay.up_to()};
      if (above.contains(range)) continue;
      CO_TRY(above[range], co_await ranges_above(range));
      for (const auto& [dir, after, up_to] : above[range]) wanted.emplace(dir, up_to);
    }
  CO_TRY(const auto cuts, co_await last_cuts(wanted));

  std::vector<wire::Trim> trims(1);
  std::size_t bytes = 0;
  for (const auto& old : page.old()) {
    if (bytes >= kPinBytesPerEntry) {
      REACHED("pins of a page take several entries");
      trims.emplace_back();
      bytes = 0;
    }
    auto& trim = trims.back();
    std::map<std::uint64_t, std::uint64_t> pins;
    for (const auto& stay : old.stays())
      for (const auto& [dir, after, up_to] : above.at({stay.dir(), stay.after(), stay.up_to()}))
        if (const auto cut = cuts.at({dir, up_to});
            cut > after && (dir == kAnyDirectory || !planted(Defect::trim_ignores_directories)))
          pins[dir] = std::max(pins[dir], cut);
    if (pins.empty()) trim.add_keys(old.key());
    if (!old.pin().empty()) trim.add_unpin(old.pin());
    for (const auto& [dir, cut] : pins) bytes += (*trim.add_pin() = tree::pin_key(dir, cut, old.key())).size();
  }
  co_return trims;
}

awaitable<Result<std::vector<PinFinder::Snapshot>>> PinFinder::removed_among(std::set<Snapshot> snapshots) {
  CO_TRY(const auto cuts, co_await last_cuts(snapshots));
  std::vector<Snapshot> removed;
  for (const auto& [snapshot, cut] : cuts)
    if (cut != snapshot.second) removed.push_back(snapshot);
  co_return removed;
}

}  // namespace chordfs
