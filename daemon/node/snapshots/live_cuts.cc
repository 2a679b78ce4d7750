#include "daemon/node/snapshots/live_cuts.h"

#include <algorithm>

#include "proto/snapshots/catalog.h"
#include "proto/wire/settings.h"

namespace chordfs {

awaitable<Result<bool>> LiveCuts::exists(std::uint64_t dir, std::uint64_t cut) {
  const auto& settings = settings_.known();
  if (!settings.has_totals())
    co_return std::ranges::any_of(settings.snapshots(), [&](const wire::Snapshot& one) {
      return one.cut() == cut && (dir == kAnyDirectory || one.dir() == dir);
    });
  if (const auto* removals = known_.find({dir, cut}); removals && *removals == settings.totals().removals())
    co_return true;
  wire::SnapshotQuery query;
  auto& up_to = *query.mutable_find_cuts()->add_up_to();
  up_to.set_dir(dir);
  up_to.set_cut(cut);
  CO_TRY(const auto answer, co_await query_snapshots(client_, std::move(query)));
  if (answer.cuts().empty() || answer.cuts(0) != cut) co_return false;
  known_.put({dir, cut}, answer.removals());
  co_return true;
}

awaitable<Result<void>> LiveCuts::check(std::uint64_t dir, std::uint64_t cut, Duration within) {
  if (cut > settings_.known().decided_cut()) settings_.look();
  CO_TRY_VOID(co_await settings_.wait_until_sure(within));
  CO_TRY(const bool is_live, co_await exists(dir, cut));
  co_return is_live ? Result<void>() : Error{Errc::bad_handle, "the snapshot was removed"};
}

}  // namespace chordfs
