#include "daemon/main/store_replacement.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "daemon/node/cluster/store_watch.h"
#include "daemon/store/files/damaged_records.h"
#include "proto/client/ring_client.h"

namespace chordfs {

namespace {

/// Garbage collection would erase the directory's blocks in any ring but their own.
bool is_own_ring(const Health& health, const NodeOptions& options, const std::optional<Served>& served) {
  if (served) return health.ring == served->ring;
  if (!options.ring.empty()) return health.ring.hex().starts_with(options.ring);
  return std::ranges::count(health.map.nodes, options.self, &ClusterNode::at) > 0;
}

awaitable<Result<void>> set_aside_if_spare(Runtime& runtime, Transport& transport, const NodeOptions& options,
                                           std::optional<Served> served, std::string reason) {
  auto successor = served.value_or(Served());
  auto peers = std::exchange(successor.peers, {});
  peers.insert(peers.begin(), options.peers.begin(), options.peers.end());
  std::erase(peers, options.self);
  if (successor.left) co_return Error{Errc::not_permitted, "this node has left its ring, so empty its directory"};
  if (peers.empty()) co_return Error{Errc::unreachable, "no other node is known"};

  RingClient client(runtime, transport, peers);
  const auto health = co_await await_spare(client);
  co_await client.stop();
  CO_TRY_VOID(health);
  if (!is_own_ring(*health, options, served))
    co_return Error{Errc::wrong_ring,
                    fmt::format("ring {} answers, and is not known to be its own (see --ring)", health->ring.brief())};

  successor.ring = health->ring;
  for (const auto& node : health->nodes)
    if (node.answers) successor.peers.push_back(node.at);
  const DamagedRecords aside(options.data);
  CO_TRY_VOID(IdentityNote(aside.path(), options.data).write(successor));
  co_return aside.set_aside(reason);
}

}  // namespace

awaitable<Result<void>> replace_store(Runtime& runtime, Transport& transport, const NodeOptions& options,
                                      std::optional<Served> served, Error damage) {
  const auto replaced = co_await set_aside_if_spare(runtime, transport, options, std::move(served), damage.context);
  if (replaced) co_return replaced;
  co_return Error{
      Errc::corrupt,
      fmt::format(
          "the metadata database {}/records is damaged ({}), and is kept because it cannot be refilled: {}. "
          "Start the ring's other nodes, run chordfs recover if they have no majority, and start this node again "
          "with one of them as PEER. If it has the last replicas, see \"Damaged metadata\" in the manual",
          options.data.string(), damage.context, replaced.error().context)};
}

std::vector<std::string> inherit_from_replaced_store(NodeOptions& options) {
  const auto noted = IdentityNote(DamagedRecords(options.data).path(), options.data).read();
  if (!noted || !*noted) return {};
  const auto& served = (*noted)->served;
  options.new_ring = false;
  options.ring = served.ring.hex();
  for (const auto& peer : served.peers)
    if (std::ranges::count(options.peers, peer) == 0) options.peers.push_back(peer);
  for (const auto& disk : served.disks)
    if (std::ranges::count(options.further_disks, disk) == 0) options.further_disks.push_back(disk);
  auto lost = options.further_disks;
  std::erase_if(lost, [&](const std::string& path) {
    return std::ranges::count(served.lost_disks, path) == 0 && has_usable_marker(path);
  });
  return lost;
}

}  // namespace chordfs
