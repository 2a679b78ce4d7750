#include "daemon/store/upkeep/disk_balancer.h"

#include <algorithm>
#include <limits>
#include <set>

namespace chordfs {
namespace {

constexpr Duration kBalanceEvery = 1s;

}  // namespace

awaitable<void> DiskBalancer::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

std::vector<DiskBalancer::Move> DiskBalancer::wanted_moves(const std::string& tag) const {
  const auto& disks = blocks_.disks();
  auto active = disks.all();
  if (active.size() < 2) return {};
  std::erase_if(active, [&](const BlockDisk* disk) { return !disks.takes_blocks(*disk, tag); });
  if (active.empty()) return {};
  const auto capacity_in = [&](const BlockDisk& disk) { return static_cast<double>(disks.capacity_of(disk, tag)); };
  const auto fill_of = [&](const BlockDisk* disk) {
    const auto free = static_cast<double>(disks.free_of(*disk, tag));
    return free == 0 ? 1 : 1 - free / capacity_in(*disk);
  };
  auto* const emptiest = std::ranges::min(active, {}, fill_of);
  std::vector<Move> moves;
  if (disks.free_of(*emptiest, tag) == 0) return moves;
  for (auto* disk : disks.all())
    if (disk->is_readable() && !disks.takes_blocks(*disk, tag) && disks.stored_on(*disk, tag) > 0 &&
        !(paused_ && disk->is_active()))
      moves.push_back({tag, disk, emptiest, std::numeric_limits<std::uint64_t>::max()});
  // A disk that other classes have filled has nothing to give.
  std::erase_if(active, [&](const BlockDisk* disk) { return disks.stored_on(*disk, tag) == 0; });
  if (active.empty() || paused_) return moves;
  auto* const fullest = std::ranges::max(active, {}, fill_of);
  const auto gap = fill_of(fullest) - fill_of(emptiest);
  if (gap > kFillGap && capacity_in(*fullest) > 0) {
    const auto evens_out = gap / (1 / capacity_in(*fullest) + 1 / capacity_in(*emptiest));
    moves.push_back({tag, fullest, emptiest, static_cast<std::uint64_t>(1.5 * evens_out)});
  }
  return moves;
}

std::optional<TallyKey> DiskBalancer::next_bucket(const Move& move) {
  const auto& disks = blocks_.disks();
  const auto fits = [&](const Tallies::value_type& one) {
    const auto& [key, tally] = one;
    return key.disk == move.from->number() && !key.damaged && has_files(key, tally) && tally.bytes <= move.bytes_max &&
           disks.tag_of(key.table) == move.tag && disks.check_known(key.table);
  };
  auto& last = last_[move.tag];
  const auto& tallies = blocks_.tallies();
  const auto middle = tallies.upper_bound(last);
  auto found = std::find_if(middle, tallies.end(), fits);
  if (found == tallies.end()) {
    found = std::find_if(tallies.begin(), middle, fits);
    if (found == middle) return std::nullopt;
  }
  last = found->first;
  return last;
}

awaitable<Result<bool>> DiskBalancer::move_bucket(Move move, TallyKey bucket) {
  const auto priority = move.from->is_active() ? Priority::move : Priority::repair;
  bool has_moved = false;
  Result<void> left;
  for (std::string after;;) {
    CO_TRY(const auto page, co_await blocks_.list(bucket.table, Buckets().set(bucket.bucket), after));
    for (const auto& block : page.blocks) {
      // The tag of the class or of the disk may have changed meanwhile.
      if (blocks_.disks().tag_of(bucket.table) != move.tag || blocks_.disks().free_of(*move.to, move.tag) == 0)
        co_return Error{Errc::busy, "the target no longer takes these blocks"};
      if (block.entry.disk != bucket.disk) continue;
      const auto moved = co_await blocks_.relocate(block.name, move.to->number(), priority);
      if (moved.code() == Errc::disk_full || moved.code() == Errc::cancelled) co_return moved.error();
      has_moved = has_moved || moved;
      // Small blocks stay with the metadata.
      if (!moved && moved.code() != Errc::invalid) left = moved;
    }
    if (!page.more) break;
    after = position_in_arc(page.blocks.back().name.id);
  }
  CO_TRY_VOID(co_await move.from->space());
  CO_TRY_VOID(co_await move.to->space());
  CO_TRY_VOID(left);
  co_return has_moved;
}

awaitable<Result<void>> DiskBalancer::sweep_first_disk(ClassNumber number) {
  const auto& disks = blocks_.disks();
  const std::string tag(class_tag(disks.classes(), number));
  if (tag.empty() || disks.first().tag() == tag || !disks.has_disk_for(tag)) {
    swept_.reset(number);
    co_return Result<void>();
  }
  const auto& tallies = blocks_.tallies();
  for (auto at = tallies.lower_bound({TableId(0, number)}); !swept_[number];) {
    if (at == tallies.end() || at->first.table.storage_class() != number) {
      swept_.set(number);
      break;
    }
    const auto [key, tally] = *at;
    if (!key.damaged && !has_files(key, tally) && tally.bytes > Disk::kSmallFileBytesMax / 2) {
      const auto moves = wanted_moves(tag);
      const auto move = std::ranges::find(moves, &disks.first(), &Move::from);
      if (move == moves.end()) break;
      CO_TRY_VOID(co_await move_bucket(*move, key));
    }
    at = tallies.upper_bound(key);
  }
  co_return Result<void>();
}

awaitable<void> DiskBalancer::run() {
  for (;;) {
    bool has_moved = false;
    std::set<std::string> tags{""};
    for (const auto& one : blocks_.disks().classes()) tags.insert(one.tag());
    for (const auto& tag : tags)
      for (const auto& move : wanted_moves(tag))
        if (const auto bucket = next_bucket(move))
          has_moved = (co_await move_bucket(move, *bucket)).value_or(false) || has_moved;
    for (ClassNumber number = 1; number < count_classes(blocks_.disks().classes()); ++number)
      std::ignore = co_await sweep_first_disk(number);
    if (!has_moved) co_await runtime_.sleep(runtime_.jitter(kBalanceEvery));
  }
}

}  // namespace chordfs
