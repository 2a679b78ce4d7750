#include "daemon/node/planner/assignment.h"

#include <algorithm>
#include <deque>

#include "proto/wire/layout.h"

namespace chordfs {

Assignment::Assignment(const EligibleNodes& candidates, Rows rows, std::uint64_t seed, Moves moves)
    : candidates_(candidates), rows_(std::move(rows)), before_(rows_), load_(candidates.size()), random_(seed) {
  for (const auto& row : rows_)
    for (const auto node : row.holders) ++load_[node];
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) enforce_limits(bucket);
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) give_back(bucket, moves >= Moves::returns);
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) fill(bucket);
  balance(Movable::new_slots);
  if (moves == Moves::balance) balance(Movable::all);
}

std::ptrdiff_t Assignment::excess(std::size_t node) const {
  return static_cast<std::ptrdiff_t>(load_[node]) - static_cast<std::ptrdiff_t>(candidates_.quota(node));
}

bool Assignment::is_possible(const Move& move) const {
  std::array<std::size_t, kFragmentsMax> others{};
  const auto end = std::ranges::remove_copy(holders(move.bucket), others.begin(), move.from).out;
  return move.to != move.from && candidates_.fits(move.to, {others.begin(), end});
}

bool Assignment::may_move(Bucket bucket, std::size_t node, Movable movable) const {
  const auto& row = before_.at(bucket);
  return movable == Movable::all ||
         (std::ranges::count(row.holders, node) == 0 && std::ranges::count(row.earlier, node) == 0);
}

void Assignment::add(Bucket bucket, std::size_t node) {
  rows_.at(bucket).holders.push_back(node);
  ++load_[node];
}

void Assignment::remove(Bucket bucket, std::size_t node) {
  std::erase(rows_.at(bucket).holders, node);
  --load_[node];
}

void Assignment::apply(const Move& move) {
  remove(move.bucket, move.from);
  add(move.bucket, move.to);
}

std::uint64_t Assignment::draw(std::uint64_t below) {
  return mix_bits(++random_) % below;
}

template <class Fits>
std::optional<std::size_t> Assignment::draw_under_quota(Fits fits) {
  std::optional<std::size_t> drawn;
  std::uint64_t total = 0;
  for (std::size_t node = 0; node < candidates_.size(); ++node) {
    if (excess(node) >= 0 || !fits(node)) continue;
    const auto lacking = static_cast<std::uint64_t>(-excess(node));
    total += lacking;
    if (draw(total) < lacking) drawn = node;
  }
  return drawn;
}

void Assignment::enforce_limits(Bucket bucket) {
  auto by_excess = holders(bucket);
  std::ranges::sort(by_excess, {}, [this](std::size_t node) { return std::pair(excess(node), node); });
  Nodes kept;
  for (const auto node : by_excess) {
    if (kept.size() < rows_.at(bucket).slots && candidates_.fits(node, kept))
      kept.push_back(node);
    else
      remove(bucket, node);
  }
}

void Assignment::give_back(Bucket bucket, bool may_replace) {
  const auto& row = rows_.at(bucket);
  for (const auto node : row.earlier) {
    if (excess(node) >= 0) continue;
    if (row.holders.size() < row.slots && candidates_.fits(node, row.holders)) {
      add(bucket, node);
      continue;
    }
    // The holder that came last is the most likely to lack blocks.
    const auto replaced = std::find_if(row.holders.rbegin(), row.holders.rend(), [&](std::size_t holder) {
      return excess(holder) > 0 && is_possible({bucket, holder, node});
    });
    if (may_replace && replaced != row.holders.rend()) apply({bucket, *replaced, node});
  }
}

void Assignment::fill(Bucket bucket) {
  const auto& row = rows_.at(bucket);
  const auto fits = [&](std::size_t node) { return candidates_.fits(node, row.holders); };
  while (row.holders.size() < row.slots) {
    auto chosen = draw_under_quota(fits);
    if (!chosen)
      for (std::size_t node = 0; node < candidates_.size(); ++node)
        if (fits(node) && (!chosen || excess(node) < excess(*chosen))) chosen = node;
    if (!chosen) return;
    add(bucket, *chosen);
  }
}

void Assignment::balance(Movable movable) {
  constexpr Bucket kStride = 101;
  const auto first = static_cast<Bucket>(draw(kBuckets));
  for (bool has_moved = true; std::exchange(has_moved, false);)
    for (Bucket step = 0; step < kBuckets; ++step)
      has_moved = move_one((first + step * kStride) % kBuckets, movable) || has_moved;
  for (auto chain = shortest_chain(movable); !chain.empty(); chain = shortest_chain(movable))
    for (const auto& move : chain) apply(move);
}

bool Assignment::move_one(Bucket bucket, Movable movable) {
  auto by_excess = holders(bucket);
  // A small node is in few buckets, so it has few chances to give a slot away and comes first.
  std::ranges::sort(by_excess, std::greater(), [this](std::size_t node) {
    return std::pair(excess(node) * kBuckets / static_cast<std::ptrdiff_t>(load_[node]), node);
  });
  for (const auto from : by_excess) {
    if (excess(from) <= 0 || !may_move(bucket, from, movable)) continue;
    if (const auto to = draw_under_quota([&](std::size_t node) { return is_possible({bucket, from, node}); })) {
      apply({bucket, from, *to});
      return true;
    }
  }
  return false;
}

/// Returns moves in different buckets that lead from a node over its quota to a node under it, if there are any.
std::vector<Assignment::Move> Assignment::shortest_chain(Movable movable) const {
  std::vector<std::vector<Bucket>> slots(candidates_.size());
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
    for (const auto node : holders(bucket))
      if (may_move(bucket, node, movable)) slots[node].push_back(bucket);
  std::vector<std::vector<Move>> chain_to(candidates_.size());
  std::deque<std::size_t> next;
  for (std::size_t node = 0; node < candidates_.size(); ++node)
    if (excess(node) > 0) next.push_back(node);
  for (; !next.empty(); next.pop_front()) {
    const auto from = next.front();
    for (const auto bucket : slots[from]) {
      if (std::ranges::count(chain_to[from], bucket, &Move::bucket) > 0) continue;
      for (std::size_t to = 0; to < candidates_.size(); ++to) {
        if (excess(to) > 0 || !chain_to[to].empty() || !is_possible({bucket, from, to})) continue;
        chain_to[to] = chain_to[from];
        chain_to[to].push_back({bucket, from, to});
        if (excess(to) < 0) return chain_to[to];
        next.push_back(to);
      }
    }
  }
  return {};
}

}  // namespace chordfs
