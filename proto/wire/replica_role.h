#pragma once
// A node reports its part in each arc as a word (Status.Arc.state), which scripts and older programs read. Code uses
// this enum instead. These functions are pure.

#include <string_view>

#include "proto/wire/rpc.pb.h"

namespace chordfs {

/// `leaving` is a voter or learner on a node that leaves the ring.
enum class ReplicaRole { leader, voter, learner, leaving };

constexpr std::string_view name_of(ReplicaRole role) {
  switch (role) {
    case ReplicaRole::leader:
      return "leader";
    case ReplicaRole::voter:
      return "voter";
    case ReplicaRole::learner:
      return "learner";
    case ReplicaRole::leaving:
      return "leaving";
  }
  return "leaving";
}

inline ReplicaRole replica_role(const wire::Status::Arc& row) {
  // A leaving node reports all its arcs as "leaving", even those that it leads. Only leaders report members.
  if (!row.members().empty()) return ReplicaRole::leader;
  for (const auto role : {ReplicaRole::leader, ReplicaRole::voter, ReplicaRole::learner})
    if (row.state() == name_of(role)) return role;
  return ReplicaRole::leaving;
}

}  // namespace chordfs
