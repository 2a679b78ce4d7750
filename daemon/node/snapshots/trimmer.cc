#include "daemon/node/snapshots/trimmer.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <vector>

#include "proto/base/lru.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
constexpr Duration kTrimLookEvery = 1s;
/// Between two walks while disks are nearly full.
constexpr Duration kTrimWhenShortEvery = 10s;
constexpr std::size_t kDirectoriesKnownMax = 100'000;
}  // namespace

class Trimmer::Round {
 public:
  explicit Round(Trimmer& trimmer) : trimmer_(trimmer), number_(trimmer.settings_.known().number()) {
    const auto& settings = trimmer.settings_.known();
    std::set<std::uint64_t> cuts;
    for (const auto& snapshot : settings.snapshots()) {
      if (snapshot.cut() == 0) continue;
      cuts.insert(snapshot.cut());
      tops_.insert({snapshot.cut(), snapshot.dir()});
    }
    listing_.mutable_cuts()->Add(cuts.begin(), cuts.end());
    listing_.set_decided(settings.decided_cut());
  }

  awaitable<Result<void>> walk(ArcNumber arc) {
    CO_TRY(auto usage, co_await usage_of(arc));
    const bool ends = usage.keeps_history() && tops_.empty();
    if (!ends && (usage.old_values() == 0 || trimmer_.trimmed_[arc] == std::pair(number_, usage.old_values())))
      co_return Result<void>();
    if (ends) {
      wire::Trim end;
      end.set_unneeded_to(listing_.decided());
      CO_TRY_VOID(co_await log(arc, std::move(end)));
    }
    wire::Query query;
    *query.mutable_list_history() = listing_;
    // What came during the walk makes the count another than the one that is noted, so the next round looks again.
    auto left = usage.old_values();
    for (bool end = false; !end;) {
      CO_TRY(auto page, co_await ask(trimmer_.arcs_, arc, query));
      CO_TRY(auto trim, co_await unneeded(page));
      left -= static_cast<std::uint64_t>(trim.keys_size());
      if (!trim.keys().empty()) CO_TRY_VOID(co_await log(arc, std::move(trim)));
      end = page.end() || page.error() != 0;
      query.mutable_list_history()->set_after(page.go_on_from());
    }
    trimmer_.trimmed_[arc] = {number_, left};
    co_return Result<void>();
  }

 private:
  using At = std::pair<std::uint64_t, std::uint64_t>;  ///< A cut, and a directory.

  awaitable<Result<wire::QueryAnswer>> usage_of(ArcNumber arc) {
    wire::Query query;
    query.mutable_arc_usage();
    return ask(trimmer_.arcs_, arc, std::move(query));
  }

  awaitable<Result<void>> log(ArcNumber arc, wire::Trim trim) {
    wire::Operation operation;
    *operation.mutable_trim() = std::move(trim);
    CO_TRY_VOID(accepted(co_await trimmer_.propose_(arc, std::move(operation))));
    co_return Result<void>();
  }

  awaitable<Result<wire::Trim>> unneeded(const wire::QueryAnswer& page) {
    wire::Trim trim;
    for (const auto& old : page.old()) {
      bool needed = false;
      for (int i = 0; i < old.within_size() && !needed && !planted(Defect::trim_ignores_directories); ++i) {
        CO_TRY(needed, co_await is_in_snapshot(old.within(i).cut(), old.within(i).dir()));
      }
      if (!needed) trim.add_keys(old.key());
    }
    co_return trim;
  }

  /// The records on a way that leads to a snapshot's directory are all needed, so such a way is read as it was. Other
  /// ways may have been trimmed, and lead anywhere or round in a circle: at worst something stays.
  awaitable<Result<bool>> is_in_snapshot(std::uint64_t cut, std::uint64_t dir) {
    std::set<std::uint64_t> way;
    bool inside = false;
    while (dir != 0 && way.insert(dir).second) {
      const auto* known = inside_.find({cut, dir});
      inside = known ? *known : tops_.contains({cut, dir});
      if (known != nullptr || inside) break;
      wire::Query query;
      query.set_at(cut);
      query.mutable_get_inode()->set_ino(dir);
      query.mutable_get_inode()->set_parent_only(true);
      const auto answer = co_await trimmer_.client_.query(trimmer_.client_.arc_of_ino(dir), std::move(query));
      if (!answer && answer.code() != Errc::bad_handle) co_return answer.error();
      const bool was_there = answer && answer->inode().attr().nlink() > 0 && answer->inode().born_after() < cut;
      dir = was_there ? answer->inode().attr().parent() : 0;
    }
    for (const auto one : way) inside_.put({cut, one}, inside);
    co_return inside;
  }

  Trimmer& trimmer_;
  const std::uint64_t number_;
  wire::ListHistory listing_;
  std::set<At> tops_;
  Lru<At, bool> inside_{kDirectoriesKnownMax};
};

Trimmer::Trimmer(Runtime& runtime, Arcs& arcs, RingClient& client, const SettingsWatch& settings, const Trash& trash,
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

void Trimmer::settings_changed() {
  std::set<std::uint64_t> ids;
  for (const auto& snapshot : settings_.known().snapshots()) ids.insert(snapshot.id());
  soon_ = soon_ || ids.empty() || !std::ranges::includes(ids, ids_);
  ids_ = std::move(ids);
}

void Trimmer::began_to_lead(ArcNumber arc) {
  trimmed_.erase(arc);
  soon_ = true;
}

bool Trimmer::is_due() const {
  if (!settings_.is_sure() || settings_.known().last_cut() == 0) return false;
  return soon_ ||
         runtime_.now() >= last_ + (trash_.short_at() > last_ ? std::min(every_, kTrimWhenShortEvery) : every_);
}

awaitable<void> Trimmer::rounds() {
  for (;;) {
    co_await runtime_.sleep(kTrimLookEvery);
    if (!is_due()) continue;
    soon_ = false;
    Round round(*this);
    for (const auto& arc : arcs_.all()) {
      if (!arc->serves()) continue;
      const auto done = co_await round.walk(arc->number);
      if (!done)
        spdlog::debug("arc {}: cannot yet delete the old versions that no snapshot needs: {}", arc->number,
                      done.error().text());
      soon_ = soon_ || !done;
    }
    last_ = runtime_.now();
  }
}

}  // namespace chordfs
