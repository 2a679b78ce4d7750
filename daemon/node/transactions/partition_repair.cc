#include "daemon/node/transactions/partition_repair.h"

#include <algorithm>
#include <utility>

#include "proto/base/reached.h"
#include "proto/client/directory_reader.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs {

awaitable<Result<std::optional<wire::Transaction>>> plan_partition_repair(Client& client, std::uint64_t dir,
                                                                          std::uint64_t hash) {
  if (hash > kNameHashMax) co_return std::nullopt;
  DirectoryReader reader(client);
  CO_TRY(const auto listed, co_await reader.list_partitions(dir));
  CO_TRY(const auto gap, co_await reader.find_gap(dir, listed, hash));
  if (!gap) co_return std::nullopt;
  wire::Transaction transaction;
  auto& note = *step_in(transaction, client.arc_of_ino(dir)).mutable_note_partition();
  note.set_dir(dir);
  note.set_from(gap->from);
  note.set_is_new(true);
  if (gap->has_partition) co_return transaction;
  // The flags cannot change while a partition is missing.
  wire::Query query;
  query.mutable_get_inode()->set_ino(dir);
  CO_TRY(const auto found, co_await client.query(client.arc_of_ino(dir), std::move(query)));
  auto& take = *step_in(transaction, arc_of_partition(client.arcs(), dir, gap->from)).mutable_take_partition();
  take.set_dir(dir);
  take.set_from(gap->from);
  take.set_end(gap->last);
  take.set_flags(found.inode().attr().flags() & kFlagsSticking);
  co_return transaction;
}

awaitable<Result<void>> check_split(Client& client, wire::SplitPartition split) {
  const auto dir = split.dir();
  DirectoryReader reader(client);
  CO_TRY(const auto listed, co_await reader.list_partitions(dir));
  if (std::ranges::any_of(listed, [&](std::uint64_t from) { return split.from() < from && from <= split.end(); }))
    co_return Error{Errc::exists, "this range has been split before"};

  const auto taker = arc_of_partition(client.arcs(), dir, split.at());
  if (taker == arc_of_partition(client.arcs(), dir, split.from())) co_return Result<void>();
  CO_TRY(const bool has_start, co_await reader.has_hash(dir, split.at(), split.at()));
  if (!has_start) {
    wire::Query query;
    query.mutable_find_partitions()->set_dir(dir);
    CO_TRY(const auto found, co_await client.query(taker, std::move(query)));
    const auto is_inside = [&](std::uint64_t from) { return split.at() < from && from <= split.end(); };
    if (std::ranges::none_of(found.notes(), is_inside, &wire::NotePartition::from)) co_return Result<void>();
  }
  REACHED("split meets a leftover partition");
  co_return Error{Errc::not_permitted, "the other arc has a part of this range from before chordfs recover"};
}

}  // namespace chordfs
