#include "daemon/node/snapshots/trimmer.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "daemon/node/snapshots/pin_finder.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/tree/lifetime/trimming.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
constexpr Duration kTrimLookEvery = 1s;
/// Between two walks while disks are nearly full, or the trash has files that only seem to be in a snapshot.
constexpr Duration kTrimWhenShortEvery = 10s;
/// `chordfs recover` can lose snapshots without a word in the journal, so all pins are checked after so many sweeps.
constexpr int kSweepsPerCheck = 144;

std::uint64_t count_taken(const wire::SnapshotTotals& totals) {
  return totals.count() - totals.pending();
}
}  // namespace

class Trimmer::Round {
 public:
  Round(Trimmer& trimmer, bool is_sweep)
      : trimmer_(trimmer),
        number_(trimmer.settings_.known().number()),
        decided_(trimmer.settings_.known().decided_cut()),
        has_snapshots_(count_taken(trimmer.settings_.snapshots()) > 0),
        is_sweep_(is_sweep),
        finder_(trimmer.client_, trimmer.settings_) {}

  /// Reads which snapshots were removed since the last round.
  awaitable<Result<void>> read_journal() {
    std::set<PinFinder::Snapshot> named;
    const auto last = trimmer_.settings_.snapshots().removals();
    auto after = trimmer_.removals_;
    while (after != last && !trimmer_.checked_.empty()) {
      wire::SnapshotQuery query;
      query.mutable_removals()->set_after(after);
      CO_TRY(const auto page, co_await query_snapshots(trimmer_.client_, std::move(query)));
      if (page.removed().empty() || after > last) {
        REACHED("journal of removed snapshots has a gap");
        trimmer_.checked_.clear();
      }
      for (int i = 0; i < page.removed_size() && after < last; ++i, ++after)
        for (const std::uint64_t dir : {page.removed(i).dir(), kAnyDirectory})
          named.emplace(dir, page.removed(i).cut());
    }
    CO_TRY(removed_, co_await finder_.removed_among(std::move(named)));
    trimmer_.removals_ = last;
    co_return Result<void>();
  }

  awaitable<Result<void>> trim(ArcNumber arc) {
    wire::Query query;
    query.mutable_arc_usage();
    CO_TRY(const auto usage, accepted(co_await ask(trimmer_.arcs_, arc, std::move(query))));
    const bool ends = usage.keeps_history() && !has_snapshots_;
    if (ends) {
      wire::Trim end;
      end.set_unneeded_to(decided_);
      CO_TRY_VOID(co_await log(arc, std::move(end)));
    }
    const bool has_pins = supports(usage.level(), feature::kVersionIndex);
    if (!has_pins || !usage.is_indexed()) CO_TRY_VOID(co_await trim_whole(arc, usage, ends));
    if (!has_pins) co_return Result<void>();

    // A trimmed value of the last cut is kept anew at the record's next change, so these wait for a sweep.
    wire::ListHistory unexamined;
    unexamined.set_source(wire::ListHistory::UNEXAMINED);
    unexamined.set_decided(is_sweep_ || !has_snapshots_ ? decided_ : std::min(decided_, usage.last_cut() - 1));
    if (usage.has_pins() || ends) CO_TRY_VOID(co_await examine(arc, std::move(unexamined), true));
    if (usage.has_pins())
      CO_TRY_VOID(trimmer_.checked_.contains(arc) ? co_await unpin(arc, removed_) : co_await check_pins(arc));
    trimmer_.checked_.insert(arc);
    co_return Result<void>();
  }

 private:
  awaitable<Result<void>> log(ArcNumber arc, wire::Trim trim) {
    wire::Operation operation;
    *operation.mutable_trim() = std::move(trim);
    CO_TRY_VOID(accepted(co_await trimmer_.propose_(arc, std::move(operation))));
    co_return Result<void>();
  }

  /// Returns how many old values were dropped.
  awaitable<Result<std::uint64_t>> examine(ArcNumber arc, wire::ListHistory listing, bool with_pins) {
    wire::Query query;
    *query.mutable_list_history() = std::move(listing);
    for (std::uint64_t dropped = 0;;) {
      CO_TRY(const auto page, co_await ask(trimmer_.arcs_, arc, query));
      // What this round has cached of directories and snapshots says nothing about later cuts.
      for (const auto& old : page.old())
        for (const auto& stay : old.stays())
          if (stay.up_to() > decided_) co_return Error{Errc::busy, "a snapshot was taken during this round"};
      CO_TRY(auto trims, co_await finder_.examine(page));
      for (auto& trim : trims) {
        if (!with_pins) trim.clear_pin();
        dropped += static_cast<std::uint64_t>(trim.keys_size());
        if (trim.ByteSizeLong() > 0) CO_TRY_VOID(co_await log(arc, std::move(trim)));
      }
      if (page.end() || page.error() != 0) co_return dropped;
      query.mutable_list_history()->set_after(page.go_on_from());
    }
  }

  /// Examines all old values of an arc without the index, and builds that if the arc's level allows.
  awaitable<Result<void>> trim_whole(ArcNumber arc, wire::QueryAnswer usage, bool ends) {
    const bool indexes = supports(usage.level(), feature::kVersionIndex);
    if (!ends &&
        (usage.old_values() == 0 || (!indexes && trimmer_.trimmed_[arc] == std::pair(number_, usage.old_values()))))
      co_return Result<void>();
    wire::ListHistory all;
    all.set_decided(decided_);
    CO_TRY(const auto dropped, co_await examine(arc, std::move(all), indexes));
    // What came during the walk makes the count another than the one that is noted, so the next round looks again.
    trimmer_.trimmed_[arc] = {number_, usage.old_values() - dropped};
    if (!indexes || usage.last_cut() > decided_) co_return Result<void>();
    REACHED("old values of an upgraded arc are indexed");
    wire::Trim done;
    done.set_indexed(true);
    co_return co_await log(arc, std::move(done));
  }

  awaitable<Result<void>> unpin(ArcNumber arc, std::vector<PinFinder::Snapshot> removed) {
    std::ranges::sort(removed, {}, [](const auto& one) { return std::pair(one.first, ~one.second); });
    for (auto next = removed.begin(); next != removed.end();) {
      wire::ListHistory listing;
      listing.set_source(wire::ListHistory::PINNED);
      for (; next != removed.end() && std::cmp_less(listing.pinned_by_size(), tree::kTrimmedAtOnce); ++next) {
        auto& snapshot = *listing.add_pinned_by();
        snapshot.set_dir(next->first);
        snapshot.set_cut(next->second);
      }
      CO_TRY_VOID(co_await examine(arc, std::move(listing), true));
    }
    co_return Result<void>();
  }

  awaitable<Result<void>> check_pins(ArcNumber arc) {
    wire::Query query;
    query.mutable_list_history()->set_source(wire::ListHistory::SNAPSHOTS);
    for (;;) {
      CO_TRY(const auto page, accepted(co_await ask(trimmer_.arcs_, arc, query)));
      std::set<PinFinder::Snapshot> pinning;
      for (const auto& snapshot : page.pinning()) pinning.emplace(snapshot.dir(), snapshot.cut());
      CO_TRY(auto removed, co_await finder_.removed_among(std::move(pinning)));
      CO_TRY_VOID(co_await unpin(arc, std::move(removed)));
      if (page.end()) co_return Result<void>();
      query.mutable_list_history()->set_after(page.go_on_from());
    }
  }

  Trimmer& trimmer_;
  const std::uint64_t number_, decided_;
  const bool has_snapshots_, is_sweep_;
  PinFinder finder_;
  std::vector<PinFinder::Snapshot> removed_;
};

Trimmer::Trimmer(Runtime& runtime, Arcs& arcs, RingClient& client, SettingsWatch& settings, const Trash& trash,
                 Duration every, Propose propose)
    : runtime_(runtime),
      arcs_(arcs),
      client_(client),
      settings_(settings),
      trash_(trash),
      every_(every),
      propose_(std::move(propose)),
      tasks_(runtime) {}

awaitable<void> Trimmer::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void Trimmer::began_to_lead(ArcNumber arc) {
  trimmed_.erase(arc);
  checked_.erase(arc);
  soon_ = true;
}

bool Trimmer::is_sweep_due() const {
  const bool is_urgent = trash_.short_at() > last_ || trash_.held_at() >= last_began_;
  return soon_ || runtime_.now() >= last_ + (is_urgent ? std::min(every_, kTrimWhenShortEvery) : every_);
}

bool Trimmer::is_due() const {
  const auto& settings = settings_.known();
  if (!settings_.is_confirmed() || settings.last_cut() == 0) return false;
  const auto& totals = settings_.snapshots();
  if (is_sweep_due() || totals.removals() != removals_) return true;
  // Without the catalog a round reads everything, and there is no journal.
  if (!settings.has_totals())
    return count_taken(totals) < taken_ || (settings.decided_cut() != decided_ && count_taken(totals) == taken_);
  return settings.decided_cut() != decided_;
}

awaitable<void> Trimmer::rounds() {
  for (;;) {
    co_await runtime_.sleep(kTrimLookEvery);
    if (!is_due()) {
      taken_ = std::max(taken_, count_taken(settings_.snapshots()));
      if (!settings_.known().has_totals() && settings_.is_confirmed()) decided_ = settings_.known().decided_cut();
      continue;
    }
    const bool is_sweep = is_sweep_due();
    if (is_sweep) last_began_ = runtime_.now();
    soon_ = false;
    decided_ = settings_.known().decided_cut();
    taken_ = count_taken(settings_.snapshots());
    if (runtime_.now() >= checked_since_ + kSweepsPerCheck * every_) {
      checked_since_ = runtime_.now();
      checked_.clear();
    }
    Round round(*this, is_sweep);
    if (!co_await round.read_journal()) {
      soon_ = true;
      continue;
    }
    std::erase_if(checked_, [this](ArcNumber arc) { return !arcs_.leads(arc); });
    for (const auto& arc : arcs_.all()) {
      if (!arc->serves()) continue;
      const auto done = co_await round.trim(arc->number);
      if (done) continue;
      spdlog::debug("arc {}: cannot yet delete the old versions that no snapshot needs: {}", arc->number,
                    done.error().text());
      checked_.erase(arc->number);
      soon_ = true;
    }
    if (is_sweep) last_ = runtime_.now();
  }
}

}  // namespace chordfs
