#include "proto/client/directory_reader.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "proto/wire/posix/names.h"

namespace chordfs {

namespace {
constexpr auto kBeingSplit = "the directory is being split";

std::uint64_t partition_for(const PartitionList& listed, std::uint64_t hash) {
  return *std::prev(std::ranges::upper_bound(listed, hash));
}

bool is_elsewhere(const Result<wire::QueryAnswer>& answer) {
  return answer && static_cast<Errc>(answer->error()) == Errc::elsewhere;
}

/// What an empty partition that ends with the hash `last` would answer.
wire::QueryAnswer answer_without_names(const wire::Query& query, std::uint64_t last) {
  wire::QueryAnswer answer;
  if (query.has_lookup()) {
    answer.set_error(std::to_underlying(Errc::not_found));
    answer.set_context("chordfs recover has lost this part of the directory");
  } else if (last == kNameHashMax) {
    answer.set_end(true);
  } else {
    answer.set_go_on_after(cookie_of(last));
  }
  return answer;
}
}  // namespace

void clip_to_partition(const PartitionList& listed, const wire::ReadDir& read, wire::QueryAnswer& page) {
  const auto next = std::ranges::upper_bound(listed, hash_after(read.after()));
  if (next == listed.end() || page.error() != 0) return;
  const auto last = cookie_of(*next - 1);
  auto& entries = *page.mutable_entries();
  const auto beyond = std::ranges::upper_bound(entries, last, {}, &wire::DirEntry::cookie);
  if (beyond == entries.end() && !page.end() && page.go_on_after() <= last) return;
  entries.erase(beyond, entries.end());
  page.set_end(false);
  page.set_go_on_after(last);
}

awaitable<Result<wire::QueryAnswer>> DirectoryReader::look(wire::Query query) {
  const auto dir = query.has_lookup() ? query.lookup().dir() : query.read_dir().dir();
  const auto hash = query.has_lookup() ? name_hash(query.lookup().name())
                                       : std::min(hash_after(query.read_dir().after()), kNameHashMax);
  for (auto [one, end] = skipped_.equal_range(dir); one != end; ++one)
    if (const auto& gap = one->second; gap.from <= hash && hash <= gap.last)
      co_return answer_without_names(query, gap.last);
  const auto* known = known_.find(dir);
  auto answer = co_await ask(dir, known != nullptr ? partition_for(*known, hash) : 0, query);
  // Each round finds a partition that begins nearer to the hash.
  for (PartitionList found; is_elsewhere(answer);) {
    CO_TRY(const auto listed, co_await list_partitions(dir));
    if (found.empty() || partition_for(listed, hash) > partition_for(found, hash)) {
      found = listed;
    } else {
      CO_TRY(const auto gap, co_await find_gap(dir, found, hash));
      if (gap && !gap->has_partition) {
        const auto loss = fmt::format("directory {:x}: chordfs recover has lost some of its names", dir);
        if (lost_names_ == LostNames::fail)
          co_return Error{Errc::elsewhere, loss + ". List it in a mount, which repairs it for later snapshots"};
        spdlog::warn("{}, so a snapshot shows it without them", loss);
        skipped_.emplace(dir, *gap);
        co_return answer_without_names(query, gap->last);
      }
      if (!gap || gap->from == partition_for(found, hash)) co_return Error{Errc::busy, kBeingSplit};
      found.insert(std::ranges::upper_bound(found, gap->from), gap->from);
    }
    known_.put(dir, found, found.size());
    answer = co_await ask(dir, partition_for(found, hash), query);
  }
  if (known = known_.find(dir); known != nullptr && answer && query.has_read_dir())
    clip_to_partition(*known, query.read_dir(), *answer);
  co_return answer;
}

awaitable<Result<wire::QueryAnswer>> DirectoryReader::query(wire::Query query) {
  CO_TRY(auto answer, co_await look(std::move(query)));
  if (answer.error() != 0) co_return Error{static_cast<Errc>(answer.error()), answer.context()};
  co_return answer;
}

awaitable<Result<PartitionList>> DirectoryReader::list_partitions(std::uint64_t dir) {
  wire::Query query;
  query.set_at(cut_);
  query.set_at_dir(top_);
  query.mutable_read_partitions()->set_dir(dir);
  CO_TRY(const auto answer, co_await client_.query(client_.arc_of_ino(dir), std::move(query)));
  PartitionList listed(answer.partitions().begin(), answer.partitions().end());
  if (listed.empty() || listed.front() != 0) listed.assign(1, 0);
  co_return listed;
}

awaitable<Result<std::optional<DirectoryReader::Gap>>> DirectoryReader::find_gap(std::uint64_t dir,
                                                                                 const PartitionList& listed,
                                                                                 std::uint64_t hash) {
  const auto from = partition_for(listed, hash);
  CO_TRY(const bool is_there, co_await has_hash(dir, from, hash));
  if (is_there) co_return std::nullopt;
  CO_TRY(const auto end, co_await find_end(dir, from, hash));
  CO_TRY(const bool has_partition, co_await has_hash(dir, end, end));
  const auto next = std::ranges::upper_bound(listed, hash);
  co_return Gap{end, next == listed.end() ? kNameHashMax : *next - 1, has_partition};
}

awaitable<Result<wire::QueryAnswer>> DirectoryReader::ask(std::uint64_t dir, std::uint64_t from, wire::Query query) {
  query.set_at(cut_);
  query.set_at_dir(top_);
  return client_.look(arc_of_partition(client_.arcs(), dir, from), std::move(query));
}

/// A partition that a split is about to create counts as there, because the query waits for the split.
awaitable<Result<bool>> DirectoryReader::has_hash(std::uint64_t dir, std::uint64_t from, std::uint64_t hash) {
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_after(hash == 0 ? 0 : cookie_of(hash - 1));
  read.set_entries_max(1);
  CO_TRY(const auto answer, co_await ask(dir, from, std::move(query)));
  const auto error = static_cast<Errc>(answer.error());
  if (error != Errc::ok && error != Errc::elsewhere) co_return Error{error, answer.context()};
  co_return error == Errc::ok;
}

awaitable<Result<std::uint64_t>> DirectoryReader::find_end(std::uint64_t dir, std::uint64_t from,
                                                           std::uint64_t lacking) {
  CO_TRY(const bool exists, co_await has_hash(dir, from, from));
  if (!exists) co_return from;
  auto had = from;
  while (lacking - had > 1) {
    const auto middle = had + (lacking - had) / 2;
    CO_TRY(const bool has, co_await has_hash(dir, from, middle));
    (has ? had : lacking) = middle;
  }
  // Partitions only shrink. So if it still has `had`, this is an end that it really had.
  CO_TRY(const bool has_still, co_await has_hash(dir, from, had));
  if (!has_still) co_return Error{Errc::busy, kBeingSplit};
  co_return lacking;
}

}  // namespace chordfs
