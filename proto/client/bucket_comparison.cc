#include "proto/client/bucket_comparison.h"

#include <algorithm>
#include <optional>

#include "proto/base/at_once.h"

namespace chordfs {

namespace {
constexpr std::size_t kNodesComparedAtOnce = 16;
}

BucketComparison::BucketComparison(Runtime& runtime, std::shared_ptr<const PlacementTable> table,
                                   const Buckets& buckets, Call call)
    : runtime_(runtime), table_(std::move(table)), call_(std::move(call)) {
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
    if (buckets[bucket])
      for (const auto node : table_->rows.at(bucket).listed()) sources_[node].buckets.set(bucket);
}

awaitable<Result<wire::BucketsReply>> BucketComparison::ask(NodeIndex node, bool list) {
  Request request;
  auto& wanted = *request.header.mutable_buckets();
  wanted.set_table(table_->id.number());
  wanted.set_version(table_->version);
  wanted.set_to(table_->nodes[node].peer().node());
  wanted.set_buckets(bitmap_of(sources_.at(node).buckets));
  wanted.set_list(list);
  wanted.set_after(sources_.at(node).after);
  CO_TRY(auto reply, co_await call_(node, std::move(request)));
  has_unchecked_shards_ = has_unchecked_shards_ || reply.header.buckets().is_adopting();
  co_return std::move(*reply.header.mutable_buckets());
}

awaitable<Result<void>> BucketComparison::begin() {
  std::vector<NodeIndex> nodes;
  nodes.reserve(sources_.size());
  for (const auto& [node, source] : sources_) nodes.push_back(node);
  std::map<NodeIndex, wire::BucketsReply> replies;
  CO_TRY_VOID(
      co_await at_once(runtime_, nodes.size(), kNodesComparedAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
        auto reply = co_await ask(nodes[i], false);
        if (reply.code() == Errc::stale || reply.code() == Errc::cancelled) co_return reply.error();
        const auto count = static_cast<int>(sources_.at(nodes[i]).buckets.count());
        if (reply && reply->sums_size() == count && reply->irregular_size() == count &&
            reply->fragment_sums_size() == (table_->layout.is_coded() ? count : 0))
          replies[nodes[i]] = *std::move(reply);
        co_return Result<void>();
      }));
  const auto to_list = differing(replies);
  for (const auto node : nodes) {
    auto& source = sources_.at(node);
    source.buckets &= to_list;
    source.has_more = source.buckets.any();
    if (replies.contains(node)) continue;
    sources_.erase(node);
    silent_.push_back(node);
  }
  co_return Result<void>();
}

Buckets BucketComparison::differing(const std::map<NodeIndex, wire::BucketsReply>& replies) const {
  Buckets found;
  std::array<std::optional<std::uint64_t>, kBuckets> replica_sums, fragment_sums;
  const auto differs = [](auto& last, std::uint64_t sum) { return std::exchange(last, sum).value_or(sum) != sum; };
  for (const auto& [node, reply] : replies) {
    const auto& asked = sources_.at(node).buckets;
    int next = 0;
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
      if (!asked[bucket]) continue;
      const auto& row = table_->rows.at(bucket);
      if (reply.irregular(next) || (row.is_holder(node) && differs(replica_sums.at(bucket), reply.sums(next))) ||
          (std::ranges::count(row.slots(), node) > 0 && differs(fragment_sums.at(bucket), reply.fragment_sums(next))))
        found.set(bucket);
      ++next;
    }
  }
  return found;
}

bool BucketComparison::have_all_answered(Bucket bucket) const {
  return std::ranges::all_of(table_->rows.at(bucket).listed(), [this](NodeIndex node) { return has_answered(node); });
}

bool BucketComparison::is_lost(const BlockShards& block) const {
  return block.margin() < 0 && std::ranges::all_of(
                                   table_->rows.at(block.bucket).listed(),
                                   [this](NodeIndex node) { return has_answered(node) || table_->is_out(node); });
}

bool BucketComparison::is_done() const {
  return std::ranges::none_of(sources_,
                              [](const auto& one) { return one.second.has_more || !one.second.page.empty(); });
}

awaitable<Result<void>> BucketComparison::refill(NodeIndex node) {
  CO_TRY(auto reply, co_await ask(node, true));
  auto& source = sources_.at(node);
  for (const auto& block : reply.blocks()) {
    auto position = block.id().size() == kBlockIdBytes ? position_in_arc(block.id()) : "";
    const auto stored = StoredShard::parse(node, block);
    if (!stored)
      co_return Error{Errc::bad_message, "malformed block list: an entry is not a valid replica or fragment"};
    // The shards of one block follow each other within one page.
    const bool is_next_shard =
        !source.page.empty() && position == source.after && stored->shard > source.page.back().second.shard;
    if ((position <= source.after && !is_next_shard) || !source.buckets[bucket_of(block.id())])
      co_return Error{Errc::bad_message, "malformed block list: it has blocks that were not requested"};
    source.after = position;
    source.page.emplace_back(std::move(position), *stored);
  }
  source.has_more = reply.more() && !source.page.empty();
  co_return Result<void>();
}

awaitable<Result<std::vector<BlockShards>>> BucketComparison::next() {
  std::vector<NodeIndex> empty;
  for (const auto& [node, source] : sources_)
    if (source.has_more && source.page.empty()) empty.push_back(node);
  CO_TRY_VOID(
      co_await at_once(runtime_, empty.size(), kNodesComparedAtOnce, [&](std::size_t i) { return refill(empty[i]); }));

  // Only up to this position have all nodes listed their blocks.
  const std::string* end = nullptr;
  for (const auto& [node, source] : sources_)
    if (source.has_more && (end == nullptr || source.after < *end)) end = &source.after;
  std::map<std::string, BlockShards> merged;
  for (auto& [node, source] : sources_) {
    for (auto& page = source.page; !page.empty() && (end == nullptr || page.front().first <= *end); page.pop_front()) {
      const auto& [position, stored] = page.front();
      auto& block = merged[position];
      if (block.id.empty()) block = {.id = position.substr(1), .bucket = static_cast<unsigned char>(position.front())};
      block.shards.push_back(stored);
    }
  }
  std::vector<BlockShards> blocks;
  blocks.reserve(merged.size());
  for (auto& [position, block] : merged) blocks.push_back(std::move(block));
  co_return blocks;
}

}  // namespace chordfs
