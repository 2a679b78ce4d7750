#include "tools/tree/reconcile.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "fuse/fs/core/transactions.h"
#include "proto/base/text/printable.h"
#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/limits.h"
#include "proto/wire/mirrors.h"

namespace chordfs::cli {

namespace {
constexpr const char* kTemporaryName = ".chordfs-recover";

class RecordRepair {
 public:
  explicit RecordRepair(RingClient& client) : client_(client) {}

  awaitable<Result<std::vector<std::string>>> run() {
    CO_TRY_VOID(co_await repair_settings());
    CO_TRY_VOID(co_await repair_catalog());
    CO_TRY(const auto root, co_await tree_.top());
    for (std::vector<wire::Attr> left(1, root); !left.empty();) {
      const auto dir = std::move(left.back());
      left.pop_back();
      if (dir.has_snapshots()) CO_TRY_VOID(co_await unmark(dir.ino()));
      if (!dir.has_snapshots() && with_snapshots_.contains(dir.ino())) CO_TRY_VOID(co_await mark(dir.ino()));
      if (dir.read_only()) CO_TRY_VOID(co_await make_writable(dir.ino()));
      for (std::optional<std::uint64_t> cookie = 0; cookie;) {
        auto page = co_await tree_.list_after(dir.ino(), *cookie, kDirEntriesPerPageMax);
        if (removed_meanwhile(page.code())) break;
        CO_TRY_VOID(page);
        for (auto& [name, attr] : page->entries)
          if (is_directory(attr) && attr.parent() == dir.ino()) left.push_back(std::move(attr));
        cookie = page->next;
      }
    }
    co_return std::move(lines_);
  }

 private:
  awaitable<Result<bool>> exists(std::uint64_t dir) {
    wire::Query query;
    query.mutable_get_inode()->set_ino(dir);
    CO_TRY(const auto answer, co_await tree_.ask_about(dir, std::move(query)));
    co_return answer && answer->inode().attr().nlink() > 0;
  }

  awaitable<void> note(std::uint64_t dir, std::string what) {
    const auto path = co_await known_path(client_, dir);
    lines_.push_back(fmt::format("{}: {}", path ? printable(*path) : fmt::format("inode {:x}", dir), what));
  }

  awaitable<Result<void>> repair_settings() {
    CO_TRY(const auto quotas, co_await list_quotas(client_));
    CO_TRY(const auto before, co_await read_settings(client_));
    std::set<std::uint64_t> lost;
    for (const auto& mirror : before.mirrors()) {
      CO_TRY(const bool is_there, co_await exists(mirror.dir()));
      // `mirror add` writes its record first, and is repeated after an interruption.
      if (is_there || mirror.state() != wire::Mirror::SECONDARY) continue;
      lost.insert(mirror.dir());
      lines_.push_back(fmt::format("the mirror {} is lost: add it again, and run chordfs mirror release at its primary",
                                   printable(mirror.path())));
    }
    if (lost.empty() && (quotas.empty() || before.quotas())) co_return Result<void>();
    CO_TRY_VOID(co_await change_settings(client_, [&](wire::RingSettings& settings) {
      if (!quotas.empty()) settings.set_quotas(true);
      erase_where(*settings.mutable_mirrors(), [&](const auto& mirror) { return lost.contains(mirror.dir()); });
      return Result<void>();
    }));
    co_return Result<void>();
  }

  awaitable<Result<void>> repair_catalog() {
    CO_TRY(auto schedules, co_await list_schedules(client_));
    for (auto& schedule : schedules) {
      CO_TRY(const bool is_there, co_await exists(schedule.dir()));
      schedule.clear_every_seconds();
      if (!is_there) CO_TRY_VOID(co_await set_schedule(client_, std::move(schedule)));
    }
    CO_TRY(const auto snapshots, co_await list_snapshots(client_));
    for (const auto& snapshot : snapshots) {
      CO_TRY(const bool is_there, co_await exists(snapshot.dir()));
      if (is_there) with_snapshots_.insert(snapshot.dir());
      if (is_there) continue;
      const auto removed = co_await remove_snapshot(client_, snapshot);
      // A mirror may hold it.
      if (removed.code() != Errc::not_permitted && removed.code() != Errc::not_found) CO_TRY_VOID(removed);
      const auto fate = removed ? "is removed" : "stays: " + removed.error().context;
      co_await note(snapshot.dir(),
                    fmt::format("the directory is lost, and its snapshot {} {}", printable(snapshot.name()), fate));
    }
    co_return Result<void>();
  }

  /// Only the catalog may change a mark, which it does for a snapshot that comes or goes. A new cut also has the arcs
  /// trim what lost snapshots have kept.
  awaitable<Result<void>> take_and_remove(std::uint64_t dir) {
    // An interrupted run may have left its own.
    CO_TRY(const auto left, co_await find_snapshot(client_, dir, kTemporaryName));
    CO_TRY(auto taken, left ? Result<wire::Snapshot>(*left) : co_await take_snapshot(client_, dir, kTemporaryName));
    co_return co_await remove_snapshot(client_, std::move(taken));
  }

  awaitable<Result<void>> mark(std::uint64_t dir) {
    CO_TRY_VOID(co_await take_and_remove(dir));
    co_await note(dir, "its snapshots are visible again");
    co_return Result<void>();
  }

  awaitable<Result<void>> unmark(std::uint64_t dir) {
    CO_TRY(const auto snapshots, co_await list_snapshots(client_, dir));
    const auto is_own = [](const wire::Snapshot& snapshot) { return snapshot.name() == kTemporaryName; };
    if (!std::ranges::all_of(snapshots, is_own)) co_return Result<void>();
    CO_TRY_VOID(co_await take_and_remove(dir));
    co_await note(dir, "it has no snapshots any more");
    co_return co_await wait_until_unmarked(client_, dir);
  }

  awaitable<Result<void>> make_writable(std::uint64_t dir) {
    CO_TRY(const auto settings, co_await read_settings(client_));
    if (find_mirror(settings, dir) != nullptr) co_return Result<void>();
    wire::Step step;
    step.mutable_set_quota()->set_dir(dir);
    step.mutable_set_quota()->set_read_only(false);
    CO_TRY_VOID(accepted(co_await client_.transact(fs::transaction_of(client_, dir, std::move(step)), 0)));
    co_await note(dir, "the ring has lost that it was a mirror or demoted, so it is writable");
    co_return Result<void>();
  }

  RingClient& client_;
  TreeView tree_{client_, kRootIno, 0};
  std::set<std::uint64_t> with_snapshots_;
  std::vector<std::string> lines_;
};
}  // namespace

awaitable<Result<std::vector<std::string>>> reconcile_records(RingClient& client) {
  RecordRepair repair(client);
  co_return co_await repair.run();
}

}  // namespace chordfs::cli
