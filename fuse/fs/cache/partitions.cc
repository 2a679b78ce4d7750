#include "fuse/fs/cache/partitions.h"

#include <set>

#include "proto/wire/posix/names.h"

namespace chordfs::fs {

ArcNumber Partitions::arc_of(const EntryPlace& place) {
  return arc_of(place.dir, known_.find(place.dir) ? name_hash(place.name) : 0);
}

ArcNumber Partitions::arc_of(Ino dir, std::uint64_t hash) {
  return arc_of_partition(client_.arcs(), dir, known_.partition_of(dir, hash));
}

std::vector<Partitions::Range> Partitions::all(Ino dir) {
  std::vector<Range> ranges;
  const auto* froms = known_.find(dir);
  if (!froms) return ranges;
  for (auto from : *froms) {
    if (!ranges.empty()) ranges.back().end = from - 1;
    ranges.push_back({from, kNameHashMax, arc_of_partition(client_.arcs(), dir, from)});
  }
  return ranges;
}

awaitable<Result<void>> Partitions::learn(Ino dir, std::optional<std::uint64_t> missing) {
  wire::Query query;
  query.mutable_read_partitions()->set_dir(dir);
  if (missing) query.mutable_read_partitions()->set_missing(*missing);
  auto listed = co_await query_partitions(client_, std::move(query));
  const bool gone = removed_meanwhile(listed.code()) || listed.code() == Errc::not_directory;
  if (!listed && !gone) co_return listed.error();
  known_.put(dir, gone ? PartitionList() : *std::move(listed));
  co_return Result<void>();
}

awaitable<Result<void>> Partitions::learn(wire::Transaction transaction) {
  std::set<Ino> dirs;
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      if (step.has_insert()) dirs.insert(step.insert().dir());
      if (step.has_remove()) dirs.insert(step.remove().dir());
      if (step.has_unlink()) dirs.insert(step.unlink().ino());
    }
  for (auto dir : dirs) CO_TRY_VOID(co_await learn(dir));
  co_return Result<void>();
}

}  // namespace chordfs::fs
