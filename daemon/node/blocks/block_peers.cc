#include "daemon/node/blocks/block_peers.h"

#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
constexpr Duration kDownAfter = 5s, kComparisonTimeout = 3s;
}

awaitable<void> BlockPeers::stop() {
  suspects_.cancel();
  co_await suspects_.join();
}

Result<void> BlockPeers::check_addressee(std::string_view to) const {
  if (to.empty() || to == self_.node()) return {};
  return {Errc::unreachable, "another node has that address now"};
}

wire::Peer BlockPeers::address_of(const wire::Peer& listed) {
  if (listed.node() == self_.node()) return self_;
  // Either address may be the older one: a node that shares no arc with this one is seldom heard.
  auto heard = hooks_.latest(listed);
  return suspects_.has(heard) ? listed : heard;
}

std::optional<Duration> BlockPeers::silent_for(const PlacementTable& table, NodeIndex node) {
  return suspects_.empty() ? std::nullopt : suspects_.silent_for(address_of(table.nodes[node].peer()));
}

bool BlockPeers::is_down(const PlacementTable& table, NodeIndex node) {
  const auto silence = silent_for(table, node);
  return silence && (*silence >= kDownAfter || table.is_out(node));
}

awaitable<Result<Reply>> BlockPeers::call(const PlacementTable& table, NodeIndex node, Request request,
                                          Duration timeout) {
  return suspects_.call(address_of(table.nodes[node].peer()), std::move(request), timeout);
}

void BlockPeers::post(const wire::Peer& to, wire::PlacementNews news) {
  Request request;
  *request.header.mutable_placement_news() = std::move(news);
  hooks_.post(endpoint_of(address_of(to)), std::move(request));
}

BucketComparison BlockPeers::compare(const TablePtr& table, const Buckets& buckets) {
  return {runtime_, table, buckets, [this, table](NodeIndex node, Request request) {
            return call(*table, node, std::move(request), kComparisonTimeout);
          }};
}

}  // namespace chordfs
