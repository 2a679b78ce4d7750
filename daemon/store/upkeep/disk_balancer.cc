#include "daemon/store/upkeep/disk_balancer.h"

#include <algorithm>
#include <limits>

namespace chordfs {
namespace {

constexpr Duration kBalanceEvery = 1s;

}  // namespace

awaitable<void> DiskBalancer::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

std::vector<DiskBalancer::Move> DiskBalancer::wanted_moves() const {
  const auto& disks = blocks_.disks();
  auto active = disks.all();
  if (active.size() < 2) return {};
  std::erase_if(active, [&](const BlockDisk* disk) { return !disks.takes_blocks(*disk); });
  if (active.empty()) return {};
  const auto capacity_in = [&](const BlockDisk& disk) { return static_cast<double>(disks.capacity_of(disk)); };
  const auto fill_of = [&](const BlockDisk* disk) {
    const auto free = static_cast<double>(disks.free_of(*disk));
    return free == 0 ? 1 : 1 - free / capacity_in(*disk);
  };
  const auto [emptiest, fullest] = std::ranges::minmax(active, {}, fill_of);
  std::vector<Move> moves;
  if (disks.free_of(*emptiest) == 0) return moves;
  for (auto* disk : disks.all())
    if (disk->is_readable() && !disks.takes_blocks(*disk) && disk->stored().blocks > 0 &&
        !(paused_ && disk->is_active()))
      moves.push_back({disk, emptiest, std::numeric_limits<std::uint64_t>::max()});
  const auto gap = fill_of(fullest) - fill_of(emptiest);
  if (gap > kFillGap && !paused_ && capacity_in(*fullest) > 0) {
    const auto evens_out = gap / (1 / capacity_in(*fullest) + 1 / capacity_in(*emptiest));
    moves.push_back({fullest, emptiest, static_cast<std::uint64_t>(1.5 * evens_out)});
  }
  return moves;
}

std::optional<TallyKey> DiskBalancer::next_bucket(const Move& move) {
  const auto fits = [&](const Tallies::value_type& one) {
    const auto& [key, tally] = one;
    // Small blocks stay with the records, and they need no listing to tell.
    const bool has_files = key.disk != 0 || tally.bytes > tally.blocks * Disk::kSmallFileBytesMax;
    return key.disk == move.from->number() && !key.damaged && has_files && tally.bytes <= move.bytes_max;
  };
  const auto& tallies = blocks_.tallies();
  const auto middle = tallies.upper_bound(last_);
  auto found = std::find_if(middle, tallies.end(), fits);
  if (found == tallies.end()) {
    found = std::find_if(tallies.begin(), middle, fits);
    if (found == middle) return std::nullopt;
  }
  last_ = found->first;
  return last_;
}

awaitable<Result<bool>> DiskBalancer::move_bucket(Move move, TallyKey bucket) {
  const auto priority = move.from->is_active() ? Priority::move : Priority::repair;
  bool has_moved = false;
  for (std::string after;;) {
    CO_TRY(const auto page, co_await blocks_.list(bucket.arc, Buckets().set(bucket.bucket), after));
    for (const auto& block : page.blocks) {
      if (block.entry.disk != bucket.disk || blocks_.disks().free_of(*move.to) == 0) continue;
      const auto moved = co_await blocks_.relocate(block.name, move.to->number(), priority);
      if (moved.code() == Errc::disk_full || moved.code() == Errc::cancelled) co_return moved.error();
      has_moved = has_moved || moved;
    }
    if (!page.more) break;
    after = position_in_arc(page.blocks.back().name.id);
  }
  CO_TRY_VOID(co_await move.from->space());
  CO_TRY_VOID(co_await move.to->space());
  co_return has_moved;
}

awaitable<void> DiskBalancer::run() {
  for (;;) {
    bool has_moved = false;
    for (const auto& move : wanted_moves())
      if (const auto bucket = next_bucket(move))
        has_moved = (co_await move_bucket(move, *bucket)).value_or(false) || has_moved;
    if (!has_moved) co_await runtime_.sleep(runtime_.jitter(kBalanceEvery));
  }
}

}  // namespace chordfs
