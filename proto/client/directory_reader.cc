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

wire::Query page_query(std::uint64_t dir, std::uint64_t hash, std::uint32_t entries_max) {
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_after(cookie_of(hash) - 1);
  read.set_entries_max(entries_max);
  return query;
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

awaitable<Result<PartitionList>> query_partitions(Client& client, wire::Query query) {
  const auto arc = client.arc_of_ino(query.read_partitions().dir());
  CO_TRY(const auto answer, co_await client.query(arc, std::move(query)));
  PartitionList listed(answer.partitions().begin(), answer.partitions().end());
  if (!listed.empty() && listed.front() != 0) listed.clear();
  co_return listed;
}

void PartitionCache::put(std::uint64_t dir, PartitionList listed) {
  if (const auto count = listed.size(); count > 0)
    lists_.put(dir, std::move(listed), count);
  else
    lists_.erase(dir);
}

std::uint64_t PartitionCache::partition_of(std::uint64_t dir, std::uint64_t hash) {
  const auto* listed = find(dir);
  return listed != nullptr ? partition_for(*listed, hash) : 0;
}

void PartitionCache::clip(const wire::ReadDir& read, wire::QueryAnswer& page) {
  const auto* listed = find(read.dir());
  if (listed == nullptr || page.error() != 0) return;
  const auto next = std::ranges::upper_bound(*listed, hash_after(read.after()));
  if (next == listed->end()) return;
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
  for (PartitionList found;;) {
    for (auto [one, end] = skipped_.equal_range(dir); one != end; ++one)
      if (const auto& gap = one->second; gap.from <= hash && hash <= gap.last)
        co_return answer_without_names(query, gap.last);
    auto answer = co_await ask(dir, known_.partition_of(dir, hash), query);
    if (answer && query.has_read_dir()) known_.clip(query.read_dir(), *answer);
    if (!is_elsewhere(answer)) co_return answer;
    CO_TRY_VOID(co_await search(dir, hash, found));
  }
}

awaitable<Result<void>> DirectoryReader::search(std::uint64_t dir, std::uint64_t hash, PartitionList& found) {
  CO_TRY(auto listed, co_await list_partitions(dir));
  if (found.empty() || partition_for(listed, hash) > partition_for(found, hash)) {
    found = std::move(listed);
  } else {
    CO_TRY(const auto gap, co_await find_gap(dir, found, hash));
    if (gap && !gap->has_partition) co_return skip(dir, *gap);
    if (!gap || gap->from == partition_for(found, hash)) co_return Error{Errc::busy, kBeingSplit};
    found.insert(std::ranges::upper_bound(found, gap->from), gap->from);
  }
  known_.put(dir, found);
  co_return Result<void>();
}

Result<void> DirectoryReader::skip(std::uint64_t dir, const Gap& lost) {
  const auto loss = fmt::format("directory {:x}: chordfs recover has lost some of its names", dir);
  if (lost_names_ == LostNames::fail)
    return {Errc::elsewhere, loss + ". List it in a mount, which repairs it for later snapshots"};
  spdlog::warn("{}, so a snapshot shows it without them", loss);
  skipped_.emplace(dir, lost);
  return {};
}

awaitable<Result<wire::QueryAnswer>> DirectoryReader::query(wire::Query query) {
  co_return unwrap(co_await look(std::move(query)));
}

awaitable<Result<wire::QueryAnswer>> DirectoryReader::read_page(std::uint64_t dir, std::uint64_t hash,
                                                                std::uint32_t entries_max) {
  return query(page_query(dir, hash, entries_max));
}

awaitable<Result<PartitionList>> DirectoryReader::list_partitions(std::uint64_t dir) {
  wire::Query query;
  query.set_at(cut_);
  query.set_at_dir(top_);
  query.mutable_read_partitions()->set_dir(dir);
  CO_TRY(auto listed, co_await query_partitions(client_, std::move(query)));
  if (listed.empty()) listed.push_back(0);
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
  CO_TRY(const auto answer, co_await ask(dir, from, page_query(dir, hash, 1)));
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
