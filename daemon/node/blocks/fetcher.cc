#include "daemon/node/blocks/fetcher.h"

#include <algorithm>

#include "daemon/node/blocks/block_finder.h"
#include "proto/base/at_once.h"

namespace chordfs {

namespace {
constexpr int kArcsPerLane = 2;
constexpr std::size_t kTransfersPerDisk = 2;
constexpr Duration kFullDiskPause = 2s, kBusySourcePause = 200ms;
constexpr int kBusySourceAttempts = 10;
constexpr Duration kRateWindow = 5min, kSampleEvery = 5s;
/// After so long without a copy the job counts as stalled or over, and the next one is measured anew.
constexpr Duration kStalledAfter = 10s;

Priority priority_of(Need need) {
  if (need == Need::urgent) return Priority::urgent;
  return need == Need::move ? Priority::move : Priority::repair;
}
}  // namespace

Fetcher::Fetcher(Runtime& runtime, BlockStore& store, TableCache& tables, BlockPeers& peers, Deleter& deleter,
                 Surveyor& surveyor, Duration evict_after)
    : runtime_(runtime),
      store_(store),
      tables_(tables),
      peers_(peers),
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
  static constexpr std::array kRepairs{Need::urgent, Need::repair}, kMoves{Need::drain, Need::move};
  for (;;) {
    const auto needs = lane == Lane::repair ? std::span<const Need>(kRepairs)
                                            : std::span<const Need>(kMoves).first(is_paused_ ? 1 : 2);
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
  auto& full_until = full_until_.at(work.need == Need::move ? 1 : 0);
  const auto full = Error{Errc::disk_full, "its disks are full"};
  if (runtime_.now() < full_until) co_return full;
  const auto table = tables_.known(work.arc);
  if (!table) co_return Result<void>();
  const auto self = peers_.self_in(*table);
  auto comparison = peers_.compare(table, work.buckets & table->held_by(self));
  CO_TRY_VOID(co_await comparison.begin());
  Result<void> all;
  while (comparison.has_answered(self) && !comparison.is_done()) {
    CO_TRY(auto blocks, co_await comparison.next());
    std::erase_if(blocks, [&](const auto& block) {
      return block.held.empty() || block.is_held_by(self) || need_of(*table, block) != work.need;
    });
    CO_TRY_VOID(co_await deleter_.sift(table, blocks));
    const auto width = kTransfersPerDisk * store_.disks().all().size();
    CO_TRY_VOID(co_await at_once(runtime_, blocks.size(), width, [&](std::size_t i) -> awaitable<Result<void>> {
      const auto& newest = tables_.known(work.arc);
      if (!newest || newest->epoch != table->epoch || (is_paused_ && work.need == Need::move))
        co_return Error{Errc::stale, "the plan has changed"};
      const auto fetched = co_await fetch(table, std::move(blocks[i]), work.need);
      made_progress = made_progress || fetched;
      if (fetched.code() == Errc::disk_full) {
        full_until = runtime_.now() + kFullDiskPause;
        co_return full;
      }
      // A block that was deleted meanwhile is no failure, and one that fails must not hold up the others.
      if (!fetched && fetched.code() != Errc::no_block && fetched.code() != Errc::stale) all = fetched;
      co_return Result<void>();
    }));
  }
  co_return all;
}

awaitable<Result<void>> Fetcher::check_failed_disk(ArcNumber arc, std::string block) {
  CO_TRY(const auto entry, co_await store_.find({arc, std::move(block)}));
  if (!entry || !store_.disks().has_just_failed(entry->disk, evict_after_)) co_return Result<void>();
  co_return Error{Errc::busy, "it waits for a failed disk, until --evict-after is over or the disk is forgotten"};
}

awaitable<Result<void>> Fetcher::fetch(TablePtr table, BlockReplicas block, Need need) {
  if (need != Need::urgent && block.is_missing_at(peers_.self_in(*table)))
    CO_TRY_VOID(co_await check_failed_disk(table->arc, block.id));
  if (samples_.empty() || runtime_.now() > last_fetched_ + kStalledAfter) {
    samples_.assign(1, {runtime_.now(), bytes_fetched_});
    last_fetched_ = runtime_.now();
  }
  CO_TRY(auto whole, co_await read_from_any(table, block, priority_of(need)));
  for (int attempt = 1;; ++attempt) {
    const auto stored =
        co_await deleter_.store_unless_deleted(table->arc, block.id, whole.bytes, whole.block_crc, priority_of(need));
    if (stored) break;
    if (stored.code() != Errc::busy || attempt == kBusySourceAttempts) co_return stored;
    co_await runtime_.sleep(runtime_.jitter(kBusySourcePause));
  }
  surveyor_.fetched(table->arc, need, block.length);
  count(block.length);
  co_return Result<void>();
}

awaitable<Result<BlockPart>> Fetcher::read_from_any(TablePtr table, BlockReplicas block, Priority priority) {
  wire::GetBlock get;
  get.set_arc(table->arc);
  get.set_block(block.id);
  get.set_length(kBlockBytesMax);
  get.set_priority(static_cast<std::uint32_t>(priority));
  Result<BlockPart> whole;
  const auto first = runtime_.below(block.held.size());
  for (int attempt = 0; attempt < kBusySourceAttempts; ++attempt) {
    bool is_any_busy = false;
    for (std::size_t i = 0; i < block.held.size(); ++i) {
      const auto began = runtime_.now();
      whole = co_await read_replica(peers_, table, block.held[(first + i) % block.held.size()], get, timeout_.get());
      if (whole || whole.code() == Errc::timed_out) timeout_.observe(runtime_.now() - began);
      if (whole && whole->bytes.size() == whole->block_length) co_return whole;
      if (whole) whole = Error{Errc::corrupt, "a node has sent a part of a block"};
      is_any_busy = is_any_busy || whole.code() == Errc::busy;
    }
    if (!is_any_busy) break;
    co_await runtime_.sleep(runtime_.jitter(kBusySourcePause));
  }
  co_return whole;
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
  if (status.repair_bytes() + status.move_bytes() == 0) return;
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
