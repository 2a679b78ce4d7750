// This part of the BlockStore opens the index, and answers questions from it.
#include "daemon/store/blocks/block_store.h"

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

BlockStore::BlockStore(Runtime& runtime, Disk& disk)
    : runtime_(runtime),
      disk_(disk),
      disks_(runtime, disk, [this] { disks_changed(); }),
      rate_limit_(runtime),
      tasks_(runtime) {}

awaitable<Result<std::vector<std::string>>> BlockStore::open(std::vector<std::string> further_disks) {
  CO_TRY(auto fresh, co_await disks_.load(std::move(further_disks)));
  const auto loaded = std::make_shared<std::optional<Tallies>>();
  CO_TRY_VOID(co_await disk_.read([loaded](const RecordView& view) { *loaded = block_index::load_tallies(view); }));
  if (const auto& tallies = *loaded)
    count(*tallies);
  else
    CO_TRY_VOID(co_await rebuild());
  CO_TRY_VOID(co_await load_quarantine());
  co_return fresh;
}

awaitable<Result<void>> BlockStore::rebuild() {
  Batch batch;
  block_index::clear(batch);
  CO_TRY_VOID(co_await disk_.commit(std::move(batch), Sync::no));
  for (auto* disk : disks_.all()) {
    if (!disk->is_readable()) continue;
    FilePage page;
    do {
      CO_TRY(page, co_await disk->list_files(page.next));
      CO_TRY_VOID(co_await adopt(disk->number(), std::move(page.names)));
    } while (!page.next.empty());
  }
  co_return Result<void>();
}

awaitable<void> BlockStore::stop() {
  tasks_.stop();
  co_await tasks_.join();
  co_await disks_.stop();
}

awaitable<Result<void>> BlockStore::trust_index() {
  const auto is_trusted = std::make_shared<bool>(false);
  CO_TRY_VOID(
      co_await disk_.read([is_trusted](const RecordView& view) { *is_trusted = block_index::is_trusted(view); }));
  // A node must be able to start on a disk that is full to the last byte.
  if (*is_trusted) co_return Result<void>();
  Batch batch;
  block_index::set_trusted(batch);
  co_return co_await disk_.commit(std::move(batch), Sync::yes);
}

void BlockStore::disks_changed() {
  for (const auto arc : arcs()) changed_(arc);
}

// ---- Tallies ----

awaitable<Result<void>> BlockStore::edit(std::function<void(IndexEdit&)> change, Sync sync) {
  const auto noted = disks_.first().writes().begin();
  const auto changes = std::make_shared<std::pair<Tallies, Tallies>>();
  auto done = co_await disk_.update([change = std::move(change), changes](const RecordView& view) {
    IndexEdit index(view);
    change(index);
    *changes = {index.changes(), index.quarantine_changes()};
    return index.take();
  });
  if (done) {
    if (sync == Sync::yes) done = co_await disk_.commit({}, Sync::yes);
    count(changes->first);
    count_quarantined(changes->second);
  }
  if (done.code() == Errc::io_error && fatal_) fatal_(done.error());
  co_return done;
}

void BlockStore::count(const Tallies& changes) {
  for (const auto& [key, change] : changes) {
    const auto tally = tallies_.try_emplace(tallies_.end(), key);
    tally->second.add(change);
    if (tally->second == Tally()) tallies_.erase(tally);
    if (auto* disk = disks_.find(key.disk); disk != nullptr)
      (key.damaged ? disk->contents().damaged : disk->contents().sound).add(change);
  }
}

bool BlockStore::is_held(DiskNumber disk, bool damaged) const {
  return !damaged && (disks_.is_readable(disk) || planted(Defect::failed_disk_confirms));
}

BlockStore::Usage BlockStore::usage_of(TallyKey from, TallyKey to) const {
  Usage usage;
  for (auto at = tallies_.lower_bound(from); at != tallies_.end() && at->first < to; ++at) {
    const auto& [key, tally] = *at;
    if (!is_held(key.disk, key.damaged)) {
      usage.missing += tally.blocks;
      continue;
    }
    usage.blocks += tally.blocks;
    usage.bytes += tally.bytes;
    usage.sum += tally.sum;
  }
  return usage;
}

Buckets BlockStore::buckets(ArcNumber arc) const {
  Buckets buckets;
  for (auto at = tallies_.lower_bound({arc}); at != tallies_.end() && at->first.arc == arc; ++at)
    buckets.set(at->first.bucket);
  return buckets;
}

std::vector<ArcNumber> BlockStore::arcs() const {
  std::vector<ArcNumber> arcs;
  for (auto at = tallies_.begin(); at != tallies_.end(); at = tallies_.lower_bound({arcs.back() + 1}))
    arcs.push_back(at->first.arc);
  return arcs;
}

void BlockStore::add_status(wire::BlockStatus& status) const {
  std::map<Layout, std::uint64_t> fragments;
  std::array<std::uint64_t, kDataFragmentsMax + 1> codable{};
  for (const auto& [key, tally] : tallies_) {
    if (!is_held(key.disk, key.damaged)) {
      status.set_missing(status.missing() + tally.blocks);
      continue;
    }
    status.set_blocks(status.blocks() + tally.blocks);
    status.set_bytes(status.bytes() + tally.bytes);
    if (key.shard.is_fragment()) fragments[key.shard.layout] += tally.bytes;
    for (std::size_t k = 0; k < codable.size(); ++k) codable.at(k) += tally.codable_bytes(k);
  }
  status.mutable_codable_bytes()->Add(codable.begin(), codable.end());
  for (const auto& [layout, bytes] : fragments) {
    auto& row = *status.add_fragments();
    row.set_layout(layout.number());
    row.set_bytes(bytes);
  }
  status.set_weight(disks_.capacity());
  disks_.add_status(status);
}

// ---- Entries ----

std::vector<BlockName> BlockStore::possible_shards(ArcNumber arc, const std::string& id) const {
  std::vector<BlockName> names{{arc, id}};
  for (auto [at, end] = tallies(arc, bucket_of(id)); at != end; ++at)
    if (std::ranges::count(names, at->first.shard, &BlockName::shard) == 0) names.push_back({arc, id, at->first.shard});
  return names;
}

awaitable<Result<std::vector<BlockStore::Listed>>> BlockStore::inventory(ArcNumber arc, std::string id) {
  std::vector<Listed> found;
  for (auto& name : possible_shards(arc, id)) {
    CO_TRY(const auto entry, co_await find(name));
    if (entry) found.push_back({std::move(name), *entry, is_held(entry->disk, entry->damaged)});
  }
  co_return found;
}

awaitable<Result<std::optional<BlockEntry>>> BlockStore::find(BlockName name) {
  const auto position = block_index::position_of(name);
  if (stale_entries_.contains(position)) co_return std::optional<BlockEntry>();
  if (const auto* recent = recent_entries_.find(position)) co_return std::optional(*recent);
  std::optional<BlockEntry> cached;
  if (disk_.try_read([&](const RecordView& view) { cached = block_index::find(view, name); })) {
    if (cached && !locked_.contains(position)) recent_entries_.put(position, *cached);
    co_return cached;
  }
  const auto entry = std::make_shared<std::optional<BlockEntry>>();
  CO_TRY_VOID(co_await disk_.read([entry, name](const RecordView& view) { *entry = block_index::find(view, name); }));
  co_return *entry;
}

awaitable<Result<bool>> BlockStore::holds(ArcNumber arc, std::string id) {
  CO_TRY(const auto entry, co_await find({arc, std::move(id)}));
  co_return entry&& is_held(entry->disk, entry->damaged);
}

awaitable<Result<BlockStore::Page>> BlockStore::read_page(std::function<void(const RecordView&, Page&)> fill) {
  // An erasure that has begun may end during the read, and a put may begin.
  const auto locked_before = locked_;
  const auto page = std::make_shared<Page>();
  CO_TRY_VOID(co_await disk_.read([page, fill = std::move(fill)](const RecordView& view) { fill(view, *page); }));
  for (auto& block : page->blocks) {
    block.is_held = is_held(block.entry.disk, block.entry.damaged);
    if (locked_before.empty() && locked_.empty() && stale_entries_.empty()) continue;
    const auto position = block_index::position_of(block.name);
    block.is_held = block.is_held && !locked_before.contains(position) && !locked_.contains(position) &&
                    !stale_entries_.contains(position);
  }
  co_return std::move(*page);
}

namespace {

/// Adds entries to the page, and returns false once one is left over.
bool add_entries(const RecordView& view, std::string_view after, std::string_view to, std::size_t limit,
                 BlockStore::Page& page) {
  block_index::scan(view, after, to, [&](BlockName name, BlockEntry entry) {
    page.more = page.blocks.size() >= limit && (page.blocks.empty() || page.blocks.back().name.id != name.id);
    if (!page.more) page.blocks.push_back({.name = std::move(name), .entry = entry});
    return !page.more;
  });
  return !page.more;
}

}  // namespace

awaitable<Result<BlockStore::Page>> BlockStore::list(ArcNumber arc, Buckets buckets, std::string after,
                                                     std::size_t limit) {
  ++runtime_.counts().of("listings of buckets");
  std::string first;
  append_u32(first, arc);
  return read_page(
      [=, first = first + after, buckets = buckets & this->buckets(arc)](const RecordView& view, Page& page) {
        for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
          if (!buckets[bucket]) continue;
          const auto from = std::max(first, block_index::start_of(arc, bucket));
          if (!add_entries(view, from, block_index::start_of(arc, bucket + 1), limit, page)) return;
        }
      });
}

awaitable<Result<BlockStore::Page>> BlockStore::list_all(std::string after, std::size_t limit) {
  return read_page([after = std::move(after), limit](const RecordView& view, Page& page) {
    add_entries(view, after, {}, limit, page);
  });
}

awaitable<Result<std::vector<std::string>>> BlockStore::with_tombstones(ArcNumber arc, std::vector<std::string> ids) {
  const auto left = std::make_shared<std::vector<std::string>>(std::move(ids));
  if (!left->empty())
    CO_TRY_VOID(co_await disk_.read([arc, left](const RecordView& view) {
      std::erase_if(*left, [&](const std::string& id) { return !block_index::has_tombstone(view, {arc, id}); });
    }));
  co_return std::move(*left);
}

}  // namespace chordfs
