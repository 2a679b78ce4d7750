#include "daemon/node/transactions/partition_repair.h"

#include <utility>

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

}  // namespace chordfs
