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
}  // namespace

awaitable<void> filter_changes(Client& client, const wire::ListChanges& asked, wire::QueryAnswer& page, Time until) {
  auto& runtime = client.runtime();
  const auto check_time = [&](std::uint64_t) -> awaitable<Result<void>> {
    co_return runtime.now() < until ? Result<void>() : Error{Errc::timed_out, "the client waits for its page"};
  };
  TreeView from(client, asked.dir(), asked.from(), check_time), to(client, asked.dir(), asked.to(), check_time);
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
  REACHED_IF(!outside.empty(), "leader drops changes outside the directory");
  erase_where(*page.mutable_names(), [&](const wire::NamePlace& name) { return outside.contains(name.dir()); });
  *page.mutable_directories_from() = from.directories(kDirectoriesPerPageMax);
  *page.mutable_directories_to() = to.directories(kDirectoriesPerPageMax);
}

}  // namespace chordfs
