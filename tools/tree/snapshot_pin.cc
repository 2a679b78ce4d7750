#include "tools/tree/snapshot_pin.h"

#include <fmt/format.h>

#include "proto/base/text/printable.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/features.h"

namespace chordfs::cli {

namespace {
/// Returns false if the ring refuses the change.
awaitable<Result<bool>> set_scheduled(FileSystem& files, wire::Snapshot snapshot, bool is_scheduled) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  CO_TRY(const auto level, co_await client.level_of(0));
  if (!supports(level, feature::kUnscheduling)) co_return false;
  wire::ChangeSnapshots change;
  snapshot.set_scheduled(is_scheduled);
  *change.mutable_add() = std::move(snapshot);
  const auto done = co_await change_snapshots(client, std::move(change));
  const auto code = done.code();
  if (code == Errc::not_permitted || code == Errc::invalid || code == Errc::not_found) co_return false;
  CO_TRY_VOID(done);
  co_return true;
}

awaitable<Result<void>> unpin_unless_needed(FileSystem& files, wire::Snapshot snapshot, bool is_needed) {
  if (is_needed)
    co_return Error{Errc::exists,
                    "it is kept, so that the command can be run again. Afterwards remove it with chordfs snapshot rm"};
  CO_TRY_VOID(co_await set_scheduled(files, std::move(snapshot), true));
  co_return Result<void>();
}
}  // namespace

awaitable<Result<void>> SnapshotPin::acquire(Undo& undo) {
  if (!snapshot_.scheduled()) co_return Result<void>();
  undo.add(fmt::format("give the snapshot {} back to its schedule", printable(snapshot_.name())),
           [snapshot = snapshot_, is_needed = is_needed_](FileSystem& files) {
             return unpin_unless_needed(files, snapshot, *is_needed);
           });
  CO_TRY(is_pinned_, co_await set_scheduled(files_, snapshot_, false));
  co_return Result<void>();
}

awaitable<void> SnapshotPin::release() {
  if (!is_pinned_) co_return;
  *is_needed_ = false;
  const auto done = co_await set_scheduled(files_, snapshot_, true);
  if (!done)
    fmt::print(stderr, "Note: the snapshot {} may stay until chordfs snapshot rm removes it: {}\n",
               printable(snapshot_.name()), done.error().text());
}

}  // namespace chordfs::cli
