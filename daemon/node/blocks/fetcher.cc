#include "daemon/node/blocks/fetcher.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
constexpr int kArcsPerLane = 2;
constexpr std::size_t kTransfersPerDisk = 2;
constexpr Duration kFullDiskPause = 2s, kBusySourcePause = 200ms;
constexpr std::uint64_t kWritersShareOneIn = 20;
constexpr int kBusySourceAttempts = 10;
constexpr Duration kRateWindow = 5min, kSampleEvery = 5s;
/// After so long without a copy the job counts as stalled or over, and the next one is measured anew.
constexpr Duration kStalledAfter = 10s;

Priority priority_of(const ShardTransfer& what) {
  if (what.need == Need::urgent) return Priority::urgent;
  if (what.need == Need::convert && what.shard.is_fragment()) return Priority::encode;
  return can_wait(what.need) ? Priority::move : Priority::repair;
}

Result<void> check_tag(const Disks& disks, TableId table) {
  const auto tag = disks.tag_of(table);
  if (disks.has_disk_for(tag)) return {};
  return {Errc::disk_full, fmt::format("it has no working {}{}disk", tag, tag.empty() ? "" : " ")};
}
}  // namespace

Fetcher::Fetcher(Runtime& runtime, BlockStore& store, TableCache& tables, BlockPeers& peers, BlockFinder& finder,
                 Deleter& deleter, Surveyor& surveyor, Duration evict_after)
    : runtime_(runtime),
      store_(store),
      tables_(tables),
      peers_(peers),
      finder_(finder),
      deleter_(deleter),
      surveyor_(surveyor),
      evict_after_(evict_after),
      tasks_(runtime) {}

void Fetcher::start() {
  for (int i = 0; i < kArcsPerLane; ++i) {
    tasks_.spawn("repair blocks", run(Lane::repair));
    tasks_.spawn("move blocks", run(Lane::move));
  }
}

awaitable<void> Fetcher::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void Fetcher::set_paused(bool paused) {
  if (std::exchange(is_paused_, paused) != paused) surveyor_.found_work().notify_all();
}

awaitable<void> Fetcher::run(Lane lane) {
  static constexpr std::array kRepairs{Need::urgent, Need::repair};
  static constexpr std::array kMoves{Need::drain, Need::move, Need::convert};
  for (;;) {
    const auto needs = lane == Lane::repair ? std::span<const Need>(kRepairs)
                                            : std::span<const Need>(kMoves).first(is_paused_ ? 1 : kMoves.size());
    const auto work = surveyor_.take_work(needs);
    if (!work) {
      co_await surveyor_.found_work().wait();
      continue;
    }
    bool made_progress = false;
    const auto done = co_await fetch_all(*work, made_progress);
    if (!done && done.code() != Errc::stale) last_failure_ = done.error().context;
    surveyor_.end_work(*work, made_progress);
  }
}

awaitable<Result<void>> Fetcher::fetch_all(const Surveyor::Work& work, bool& made_progress) {
  auto& full_until = full_until_.at(work.table.storage_class()).at(std::to_underlying(work.need));
  const auto table = tables_.known(work.table);
  if (!table || runtime_.now() < full_until) co_return Result<void>();
  const auto self = peers_.self_in(*table);
  auto comparison = peers_.compare(table, work.buckets & table->listing(self));
  CO_TRY_VOID(co_await comparison.begin());
  Result<void> all;
  while (comparison.has_answered(self) && !comparison.is_done()) {
    CO_TRY(auto blocks, co_await comparison.next());
    CO_TRY_VOID(co_await deleter_.sift(table, blocks));
    // These would cross the link twice. The survey is repeated for as long as it finds a difference.
    const auto in_flight = std::erase_if(
        blocks, [](const BlockShards& block) { return std::ranges::any_of(block.shards, &StoredShard::is_being_put); });
    REACHED_IF(in_flight > 0, "repair skips a block that is being put");
    std::vector<std::pair<const BlockShards*, ShardTransfer>> jobs;
    for (const auto& block : blocks)
      for (const auto& what : transfers_for(*table, comparison, block))
        if (what.by == self && what.need == work.need && what.is_due) jobs.emplace_back(&block, what);
    // A conversion keeps several other disks busy.
    const auto width = (work.need == Need::convert ? 1 : kTransfersPerDisk) * store_.disks().all().size();
    CO_TRY_VOID(co_await at_once(runtime_, jobs.size(), width, [&](std::size_t i) -> awaitable<Result<void>> {
      const auto& newest = tables_.known(work.table);
      if (!newest || newest->epoch != table->epoch || (is_paused_ && can_wait(work.need)))
        co_return Error{Errc::stale, "the block placement changed during the transfer"};
      auto fetched = co_await transfer(table, *jobs[i].first, jobs[i].second);
      made_progress = made_progress || fetched;
      if (fetched.code() == Errc::disk_full) {
        full_until = runtime_.now() + kFullDiskPause;
        co_return fetched;
      }
      // A block that was deleted meanwhile is no failure, and one that fails must not hold up the others.
      if (!fetched && fetched.code() != Errc::no_block && fetched.code() != Errc::stale) all = fetched;
      co_return Result<void>();
    }));
  }
  co_return all;
}

awaitable<Result<void>> Fetcher::check_failed_disk(BlockName name) {
  CO_TRY(const auto entry, co_await store_.find(std::move(name)));
  if (!entry || !store_.disks().has_just_failed(entry->disk, evict_after_)) co_return Result<void>();
  co_return Error{Errc::busy,
                  "the node is waiting for its failed disk to return; it fetches that disk's blocks once --evict-after "
                  "has passed or you run chordfs disk forget"};
}

Result<void> Fetcher::check_disks(TableId table, Need need) const {
  const auto& disks = store_.disks();
  if (disks.is_indexing())
    return {Errc::busy, "the node is still indexing an adopted disk, which may have these blocks"};
  TRY_VOID(disks.check_known(table));
  TRY_VOID(check_tag(disks, table));
  const auto tag = disks.tag_of(table);
  if (!spares_writers_ || need == Need::drain) return {};
  if (disks.free(tag) >= disks.capacity(tag) / kWritersShareOneIn / (need == Need::urgent ? 2 : 1) + kBlockBytesMax)
    return {};
  REACHED("repair leaves the last space to writers");
  return {Errc::disk_full,
          "it keeps its last free space for writers while a node or a disk is missing: bring that back, add space, or "
          "run chordfs forget or chordfs disk forget"};
}

template <class Attempt>
std::invoke_result_t<Attempt> Fetcher::patiently(Attempt attempt) {
  for (int made = 1;; ++made) {
    auto result = co_await attempt();
    if (result.code() != Errc::busy || made == kBusySourceAttempts) co_return result;
    co_await runtime_.sleep(runtime_.jitter(kBusySourcePause));
  }
}

awaitable<Result<void>> Fetcher::transfer(TablePtr table, const BlockShards& block, ShardTransfer what) {
  const bool converts = what.kind == ShardTransfer::Kind::convert;
  if (!converts) CO_TRY_VOID(check_disks(table->id, what.need));
  if (!converts && what.need != Need::urgent && std::ranges::count(block.shards, what.by, &StoredShard::node) > 0)
    CO_TRY_VOID(co_await check_failed_disk({table->id, block.id, what.shard}));
  if (samples_.empty() || runtime_.now() > last_fetched_ + kStalledAfter) {
    samples_.assign(1, {runtime_.now(), bytes_fetched_});
    last_fetched_ = runtime_.now();
  }
  CO_TRY_VOID(converts ? co_await convert(table, block, what) : co_await fetch(table, block, what));
  surveyor_.fetched(table->id, what.need, what.bytes);
  count(what.bytes);
  co_return Result<void>();
}

awaitable<Result<void>> Fetcher::fetch(TablePtr table, const BlockShards& block, ShardTransfer what) {
  CO_TRY(const auto shard, co_await patiently([&] { return read_from_any(table, block, what); }));
  const BlockName name{table->id, block.id, what.shard};
  const auto stored = co_await patiently([&] { return deleter_.store_unless_deleted(name, shard, priority_of(what)); });
  if (stored.code() != Errc::disk_full) co_return stored;
  CO_TRY_VOID(check_tag(store_.disks(), table->id));
  co_return Error{Errc::disk_full, "its disks are full"};
}

/// A node that has another fragment rebuilds a lost one, so only one fragment enters the node under repair.
awaitable<Result<BlockPart>> Fetcher::read_from_any(TablePtr table, const BlockShards& block, ShardTransfer what) {
  auto get = whole_block(table->id, block.id, priority_of(what));
  get.set_shard(what.shard.number());
  get.set_here(what.kind == ShardTransfer::Kind::copy);
  std::vector<NodeIndex> sources;
  for (const auto& stored : block.shards)
    if (stored.is_sound && (stored.shard == what.shard || !get.here())) sources.push_back(stored.node);
  Result<BlockPart> failure;
  auto first = runtime_.below(sources.size());
  if (peers_.is_slow(*table, sources[first])) ++first;
  for (std::size_t i = 0; i < sources.size(); ++i) {
    const auto began = runtime_.now();
    auto shard = co_await peers_.read(table, sources[(first + i) % sources.size()], get, timeout_.get());
    if (shard || shard.code() == Errc::timed_out) timeout_.observe(runtime_.now() - began);
    // Every node would rebuild from the same busy disks.
    if (shard || (shard.code() == Errc::busy && !get.here())) co_return shard;
    if (failure.code() != Errc::busy) failure = std::move(shard);
  }
  co_return failure;
}

awaitable<Result<void>> Fetcher::convert(TablePtr table, const BlockShards& block, ShardTransfer what) {
  const auto layout = what.shard.layout;
  const auto priority = priority_of(what);
  CO_TRY(const auto shards, co_await patiently([&] { return finder_.encode(table, block.id, layout, priority); }));
  auto places = block.lacking(*table, layout);
  std::erase_if(places, [&](ShardPlace place) { return peers_.is_suspect(*table, place.node); });
  if (places.empty()) co_return Error{Errc::unreachable, "the holders of a block do not answer"};
  co_return co_await at_once(runtime_, places.size(), places.size(), [&](std::size_t i) {
    return patiently(
        [&, place = places[i]] { return send(table, place, block.id, shards[place.shard.slot], priority); });
  });
}

awaitable<Result<void>> Fetcher::send(TablePtr table, ShardPlace place, std::string block, BlockPart shard,
                                      Priority priority) {
  const auto began = runtime_.now();
  const auto reply = co_await peers_.write(*table, place, block, shard, priority, timeout_.get());
  if (reply || reply.code() == Errc::timed_out) timeout_.observe(runtime_.now() - began);
  if (reply.code() == Errc::disk_full)
    co_return Error{Errc::disk_full,
                    "the disks of " + endpoint_of(table->nodes[place.node].peer()).text() +
                        (table->id.is_default() ? " are full" : " for a storage class are full or have failed")};
  co_return reply ? Result<void>() : reply.error();
}

void Fetcher::count(std::uint64_t bytes) {
  bytes_fetched_ += bytes;
  last_fetched_ = runtime_.now();
  last_failure_.clear();
  if (last_fetched_ >= samples_.back().at + kSampleEvery) samples_.push_back({last_fetched_, bytes_fetched_});
  while (samples_.size() > 1 && samples_[1].at + kRateWindow <= last_fetched_) samples_.pop_front();
}

void Fetcher::add_status(wire::BlockStatus& status) const {
  status.set_bytes_fetched(bytes_fetched_);
  status.set_paused(is_paused_);
  if (status.repair_bytes() + status.move_bytes() + status.convert_bytes() == 0) return;
  const auto now = runtime_.now();
  if (!samples_.empty() && now <= last_fetched_ + kStalledAfter && bytes_fetched_ > samples_.front().bytes) {
    const std::chrono::duration<double> took = std::max<Duration>(now - samples_.front().at, 1ms);
    status.set_bytes_per_second(
        static_cast<std::uint64_t>(static_cast<double>(bytes_fetched_ - samples_.front().bytes) / took.count()));
  } else {
    status.set_stalled(last_failure_);
  }
}

}  // namespace chordfs
