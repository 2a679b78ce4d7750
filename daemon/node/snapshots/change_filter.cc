#include "daemon/node/snapshots/change_filter.h"

#include <set>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
constexpr std::size_t kPlacedAtOnce = 64;
/// With names of 255 bytes, both lists fit into one message.
TUNABLE(std::size_t, kDirectoriesPerPageMax, 4096, 2);
/// At a third of a second each, this is enough for the deepest path, with round trips of 2 ms between nodes.
TUNABLE(int, kPageAttemptsMax, 64, 2);
constexpr std::size_t kUnfinishedPagesMax = 64;
constexpr Duration kAbandonedAfter = 5min;
}  // namespace

struct ChangeFilter::Progress {
  Progress(Client& client, const wire::ListChanges& asked)
      : from(client, asked.dir(), asked.from(), check_time(client)),
        to(client, asked.dir(), asked.to(), check_time(client)) {}

  TreeView::Meter check_time(Client& client) {
    return [this, &client](std::uint64_t) -> awaitable<Result<void>> {
      ran_out = client.runtime().now() >= until;
      co_return ran_out ? Error{Errc::timed_out, "the client waits for its page"} : Result<void>();
    };
  }

  TreeView from, to;
  Time until{};
  bool ran_out = false;
  int attempts = 0;
};

awaitable<void> ChangeFilter::filter(Client& client, ArcNumber arc, const wire::ListChanges& asked,
                                     wire::QueryAnswer& page, Time until) {
  auto& runtime = client.runtime();
  std::erase_if(unfinished_, [&](const auto& entry) { return entry.second->until + kAbandonedAfter < runtime.now(); });
  // The entry is taken out while it is in use, because a retry may run beside its original.
  const std::pair key(arc, asked.SerializeAsString());
  auto resumed = unfinished_.extract(key);
  const auto progress = resumed ? std::move(resumed.mapped()) : std::make_shared<Progress>(client, asked);
  progress->until = until;
  progress->ran_out = false;
  auto& from = progress->from;
  auto& to = progress->to;
  std::set<std::uint64_t> dirs, outside;
  for (const auto& name : page.names()) dirs.insert(name.dir());

  auto next = dirs.begin();
  // A directory that has moved in is walked, so only those count that were inside at first.
  const auto place = [&](std::size_t) -> awaitable<Result<void>> {
    const auto dir = *next++;
    CO_TRY(const auto path, co_await from.path_of(dir));
    if (!path) outside.insert(dir);
    if (path && asked.to() != 0) CO_TRY_VOID(co_await to.path_of(dir));
    co_return Result<void>();
  };
  // The first one goes alone, because the others may share most of its path.
  if (!dirs.empty() && co_await place(0))
    std::ignore = co_await at_once(runtime, dirs.size() - 1, kPlacedAtOnce, place);

  if (from.lacks_names()) co_return;
  if (progress->ran_out && ++progress->attempts < kPageAttemptsMax && unfinished_.size() < kUnfinishedPagesMax) {
    // A retry that ran beside its original began afresh, and must not replace the longer work.
    if (auto& saved = unfinished_[key]; !saved || saved->attempts < progress->attempts) saved = progress;
    page.clear_names();
    page.set_end(false);
    page.set_go_on_from(asked.after());
    co_return;
  }
  REACHED_IF(!outside.empty(), "leader drops changes outside the directory");
  erase_where(*page.mutable_names(), [&](const wire::NamePlace& name) { return outside.contains(name.dir()); });
  *page.mutable_directories_from() = from.directories(kDirectoriesPerPageMax);
  *page.mutable_directories_to() = to.directories(kDirectoriesPerPageMax);
}

}  // namespace chordfs
