#include "daemon/node/belongs.h"

#include <fmt/format.h>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/client/position.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
Result<std::optional<wire::RingInfo>> parse_ring(std::string_view name, const std::optional<std::string>& stored) {
  if (!stored) return std::optional<wire::RingInfo>();
  TRY(auto value, open_record(keys::node(name), *stored));
  wire::RingInfo info;
  if (!info.ParseFromArray(value.data(), static_cast<int>(value.size())))
    return {Errc::corrupt, fmt::format("this node's stored record '{}' is damaged", name)};
  return std::optional(std::move(info));
}

awaitable<Result<void>> put_ring_record(Disk& disk, std::string_view name, const Uuid& ring,
                                        const std::vector<Endpoint>& peers) {
  wire::RingInfo info;
  info.set_ring(ring.bytes());
  for (const auto& at : peers) *info.add_peers() = to_peer(Uuid(), at);
  const auto key = keys::node(name);
  Batch batch;
  batch.put(key, seal_record(key, info.SerializeAsString()));
  return disk.commit(std::move(batch), Sync::yes);
}
}  // namespace

awaitable<Result<void>> remember_addresses(Disk& disk, const std::vector<Endpoint>& served_at) {
  return put_ring_record(disk, "served_at", Uuid(), served_at);
}

awaitable<Result<void>> remember_left(Disk& disk, const Uuid& ring, const std::vector<Endpoint>& peers) {
  return put_ring_record(disk, "left", ring, peers);
}

awaitable<Result<Belongs>> read_belongs(Disk& disk) {
  struct Found {
    std::optional<std::string> node, ring, boot, left, served_at;
  };
  auto found = std::make_shared<Found>();
  CO_TRY_VOID(co_await disk.read([found](const RecordView& view) {
    found->node = view.get(keys::node("identity"));
    found->ring = view.get(keys::node("ring"));
    found->boot = view.get(keys::node("boot"));
    found->left = view.get(keys::node("left"));
    found->served_at = view.get(keys::node("served_at"));
  }));
  Belongs belongs;
  if (found->node) {
    CO_TRY(auto node, open_record(keys::node("identity"), *found->node));
    if (!Uuid::parse(node, belongs.node)) co_return Error{Errc::corrupt, "the node's identity is damaged"};
  }
  if (found->boot) {
    CO_TRY(auto boot, open_record(keys::node("boot"), *found->boot));
    belongs.boot = std::string(boot);
  }
  CO_TRY(belongs.ring, parse_ring("ring", found->ring));
  CO_TRY(belongs.left, parse_ring("left", found->left));
  CO_TRY(auto served_at, parse_ring("served_at", found->served_at));
  if (served_at)
    for (const auto& peer : served_at->peers()) belongs.served_at.push_back(endpoint_of(peer));
  co_return belongs;
}

}  // namespace chordfs
