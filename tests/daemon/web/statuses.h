#pragma once
// What the nodes of a small ring say of themselves, for tests.

#include <string>
#include <vector>

#include "proto/id/id.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

/// Each leads one of the arcs, all hold all arcs; those named by `down` are members that no leader hears.
inline std::vector<wire::Status> statuses(std::uint32_t nodes, std::uint32_t down = 0) {
  const auto peer = [](std::uint32_t i) {
    wire::Peer one;
    one.set_node(Uuid(1, i).bytes());
    one.set_host("127.0.0.1");
    one.set_port(6000 + i);
    return one;
  };
  std::vector<wire::Status> all(nodes - down);
  for (std::uint32_t i = 0; i < all.size(); ++i) {
    auto& status = all[i];
    *status.mutable_peer() = peer(i);
    status.set_replicas(nodes);
    status.set_disk_total(1000);
    status.set_disk_free(600);
    status.set_disk_used(100 + i);
    status.set_version("9.9");
    for (std::uint32_t arc = 0; arc < all.size(); ++arc) {
      auto& row = *status.add_arcs();
      row.set_arc(arc);
      row.set_state(arc == i ? "leader" : "voter");
      *row.mutable_leader() = peer(arc);
      for (std::uint32_t member = 0; arc == i && member < nodes; ++member) {
        auto& said = *row.add_members();
        *said.mutable_peer() = peer(member);
        said.set_live(member < all.size());
        said.set_complete(true);
      }
    }
  }
  return all;
}

}  // namespace chordfs
