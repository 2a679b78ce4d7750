#include "fuse/fs/cache/partitions.h"

#include <algorithm>
#include <set>

#include "proto/client/directory_reader.h"
#include "proto/wire/posix/names.h"

namespace chordfs::fs {

ArcNumber Partitions::arc_of(const EntryPlace& place) {
  return arc_of(place.dir, known_.find(place.dir) ? name_hash(place.name) : 0);
}

ArcNumber Partitions::arc_of(Ino dir, std::uint64_t hash) {
  const auto* froms = known_.find(dir);
  if (!froms) return client_.arc_of_ino(dir);
  return arc_of_partition(client_.arcs(), dir, *std::prev(std::ranges::upper_bound(*froms, hash)));
}

void Partitions::clip(const wire::ReadDir& read, wire::QueryAnswer& page) {
  if (const auto* listed = known_.find(read.dir())) clip_to_partition(*listed, read, page);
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
  auto answer = co_await client_.query(client_.arc_of_ino(dir), std::move(query));
  const bool gone =
      answer.code() == Errc::not_found || answer.code() == Errc::bad_handle || answer.code() == Errc::not_directory;
  if (!answer && !gone) co_return answer.error();
  if (gone || answer->partitions().empty() || answer->partitions(0) != 0)
    known_.erase(dir);
  else
    known_.put(dir, {answer->partitions().begin(), answer->partitions().end()},
               static_cast<std::size_t>(answer->partitions_size()));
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
