// This part of the BlockStore opens the index, and answers questions from it.
#include "daemon/store/blocks/block_store.h"

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

namespace {

struct Totals {
  void add(const TallyKey& key, const Tally& tally, bool is_held) {
    (is_held ? blocks : missing) += tally.blocks;
    if (!is_held) return;
    bytes += tally.bytes;
    if (key.shard.is_fragment()) fragments[key.shard.layout] += tally.bytes;
    for (std::size_t k = 0; k < codable.size(); ++k) codable.at(k) += tally.codable_bytes(k);
  }

  template <class Message>
  void write(Message& to) const {
    to.set_blocks(blocks);
    to.set_bytes(bytes);
    to.set_missing(missing);
    to.mutable_codable_bytes()->Add(codable.begin(), codable.end());
    for (const auto& [layout, coded] : fragments) {
      auto& row = *to.add_fragments();
      row.set_layout(layout.number());
      row.set_bytes(coded);
    }
  }

  std::uint64_t blocks = 0, bytes = 0, missing = 0, misplaced_bytes = 0;
  std::map<Layout, std::uint64_t> fragments;
  std::array<std::uint64_t, kDataFragmentsMax + 1> codable{};
};

}  // namespace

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
  for (const auto table : tables()) changed_(table);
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
    auto* disk = disks_.find(key.disk);
    if (disk == nullptr) continue;
    (key.damaged ? disk->contents().damaged : disk->contents().sound).add(change);
    disk->contents().bytes_of_class.at(class_of(key.table)) += change.bytes;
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

Buckets BlockStore::buckets(TableId table) const {
  Buckets buckets;
  for (auto at = tallies_.lower_bound({table}); at != tallies_.end() && at->first.table == table; ++at)
    buckets.set(at->first.bucket);
  return buckets;
}

std::vector<TableId> BlockStore::tables() const {
  std::vector<TableId> tables;
  for (auto at = tallies_.begin(); at != tallies_.end(); at = tallies_.lower_bound({tables.back().next()}))
    tables.push_back(at->first.table);
  return tables;
}

ClassNumber BlockStore::count_classes() const {
  const auto stored = tallies_.empty() ? kDefaultClass : class_of(tallies_.rbegin()->first.table);
  return std::max(chordfs::count_classes(disks_.classes()), stored + 1);
}

bool BlockStore::is_misplaced(const TallyKey& key, const Tally& tally) const {
  const auto tag = disks_.tag_of(key.table);
  const auto* disk = tag.empty() ? nullptr : disks_.find(key.disk);
  return disk != nullptr && disk->tag() != tag && has_files(key, tally);
}

void BlockStore::add_status(wire::BlockStatus& status) const {
  Totals all;
  std::vector<Totals> classes(count_classes() > 1 ? count_classes() : 0);
  for (const auto& [key, tally] : tallies_) {
    const bool is_here = is_held(key.disk, key.damaged);
    all.add(key, tally, is_here);
    if (classes.empty()) continue;
    auto& own = classes.at(class_of(key.table));
    own.add(key, tally, is_here);
    own.misplaced_bytes += is_here && is_misplaced(key, tally) ? tally.bytes : 0;
  }
  all.write(status);
  for (const auto& one : classes) {
    one.write(*status.add_usage());
    status.mutable_usage()->rbegin()->set_misplaced_bytes(one.misplaced_bytes);
  }
  status.set_weight(disks_.capacity());
  disks_.add_status(status);
}

// ---- Entries ----

std::vector<BlockName> BlockStore::possible_shards(TableId table, const std::string& id) const {
  std::vector<BlockName> names{{table, id}};
  for (auto [at, end] = tallies(table, bucket_of(id)); at != end; ++at)
    if (std::ranges::count(names, at->first.shard, &BlockName::shard) == 0)
      names.push_back({table, id, at->first.shard});
  return names;
}

awaitable<Result<std::vector<BlockStore::Listed>>> BlockStore::inventory(TableId table, std::string id) {
  std::vector<Listed> found;
  for (auto& name : possible_shards(table, id)) {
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

awaitable<Result<bool>> BlockStore::holds(TableId table, std::string id) {
  CO_TRY(const auto entry, co_await find({table, std::move(id)}));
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

awaitable<Result<BlockStore::Page>> BlockStore::list(TableId table, Buckets buckets, std::string after,
                                                     std::size_t limit) {
  ++runtime_.counts().of("listings of buckets");
  std::string first;
  append_u32(first, table.number());
  return read_page(
      [=, first = first + after, buckets = buckets & this->buckets(table)](const RecordView& view, Page& page) {
        for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
          if (!buckets[bucket]) continue;
          const auto from = std::max(first, block_index::start_of(table, bucket));
          if (!add_entries(view, from, block_index::start_of(table, bucket + 1), limit, page)) return;
        }
      });
}

awaitable<Result<BlockStore::Page>> BlockStore::list_all(std::string after, std::size_t limit) {
  return read_page([after = std::move(after), limit](const RecordView& view, Page& page) {
    add_entries(view, after, {}, limit, page);
  });
}

awaitable<Result<std::vector<std::string>>> BlockStore::with_tombstones(TableId table, std::vector<std::string> ids) {
  const auto left = std::make_shared<std::vector<std::string>>(std::move(ids));
  if (!left->empty())
    CO_TRY_VOID(co_await disk_.read([table, left](const RecordView& view) {
      std::erase_if(*left, [&](const std::string& id) { return !block_index::has_tombstone(view, {table, id}); });
    }));
  co_return std::move(*left);
}

}  // namespace chordfs
