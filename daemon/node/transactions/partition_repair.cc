#include "daemon/node/transactions/partition_repair.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {
/// The partition of a directory that begins at the hash `from`.
struct PartitionProbe {
  Client& client;
  std::uint64_t dir, from;

  ArcNumber arc() const { return arc_of_partition(client.arcs(), dir, from); }
  /// A partition that a split is about to create counts as there, because the query waits for the split.
  awaitable<Result<bool>> has(std::uint64_t hash) const {
    wire::Query query;
    auto& read = *query.mutable_read_dir();
    read.set_dir(dir);
    read.set_after(hash == 0 ? 0 : cookie_of(hash - 1));
    read.set_entries_max(1);
    const auto answer = co_await client.query(arc(), std::move(query));
    if (!answer && answer.code() != Errc::elsewhere) co_return answer.error();
    co_return answer.has_value();
  }
};

/// Returns the first hash after the partition, which lacks the hash `lacking`.
awaitable<Result<std::uint64_t>> find_end(PartitionProbe partition, std::uint64_t lacking) {
  CO_TRY(const bool exists, co_await partition.has(partition.from));
  if (!exists) co_return partition.from;
  auto had = partition.from;
  while (lacking - had > 1) {
    const auto middle = had + (lacking - had) / 2;
    CO_TRY(const bool has, co_await partition.has(middle));
    (has ? had : lacking) = middle;
  }
  // Partitions only shrink. So if it still has `had`, this is an end that it really had.
  CO_TRY(const bool has_still, co_await partition.has(had));
  if (!has_still) co_return Error{Errc::busy, "the directory is being split"};
  co_return lacking;
}

wire::Transaction repair_of(const PartitionProbe& gap, std::optional<std::uint64_t> empty_to, std::uint32_t flags) {
  wire::Transaction transaction;
  auto& note = *step_in(transaction, gap.client.arc_of_ino(gap.dir)).mutable_note_partition();
  note.set_dir(gap.dir);
  note.set_from(gap.from);
  note.set_is_new(true);
  if (!empty_to) return transaction;
  auto& take = *step_in(transaction, gap.arc()).mutable_take_partition();
  take.set_dir(gap.dir);
  take.set_from(gap.from);
  take.set_end(*empty_to);
  take.set_flags(flags & kFlagsSticking);
  return transaction;
}
}  // namespace

awaitable<Result<std::optional<wire::Transaction>>> plan_partition_repair(Client& client, std::uint64_t dir,
                                                                          std::uint64_t hash) {
  wire::Query query;
  query.mutable_read_partitions()->set_dir(dir);
  CO_TRY(const auto listed, co_await client.query(client.arc_of_ino(dir), query));
  const auto next = std::ranges::upper_bound(listed.partitions(), hash);
  if (next == listed.partitions().begin() || hash > kNameHashMax) co_return std::nullopt;
  const PartitionProbe partition{client, dir, *std::prev(next)};
  CO_TRY(const bool is_there, co_await partition.has(hash));
  if (is_there) co_return std::nullopt;
  CO_TRY(const auto end, co_await find_end(partition, hash));
  const PartitionProbe gap{client, dir, end};
  CO_TRY(const bool exists, co_await gap.has(end));
  const auto last = next == listed.partitions().end() ? kNameHashMax : *next - 1;
  // The flags cannot change while a partition is missing.
  query.mutable_get_inode()->set_ino(dir);
  CO_TRY(const auto found, co_await client.query(client.arc_of_ino(dir), std::move(query)));
  co_return repair_of(gap, exists ? std::nullopt : std::optional(last), found.inode().attr().flags());
}

}  // namespace chordfs
