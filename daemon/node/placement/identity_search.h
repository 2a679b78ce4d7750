#pragma once
// IdentitySearch picks the identity of a new node, and with it the node's positions, which are hashes of the identity.
// Among random identities it keeps the one that spreads replicas and leaders of arcs most evenly, much as Cassandra
// allocates tokens. No other node has to know that: the positions are found and used as any others. Pure.

#include <cstdint>
#include <vector>

#include "daemon/node/placement/arc_members.h"
#include "proto/id/id.h"

namespace chordfs {

/// Returns how many identities are worth considering for a ring of this size.
std::size_t identities_to_try(std::size_t members);

class IdentitySearch {
 public:
  struct Shape {
    ArcMap arcs;
    int positions = 0, replicas = 0;
  };
  /// `members` must not be empty. Of the `newcomer` only the zone and the host count.
  IdentitySearch(const std::vector<Candidate>& members, Candidate newcomer, Shape shape);

  void consider(const Uuid& identity);
  const Uuid& best() const { return best_; }

 private:
  static constexpr int kNobody = -1;

  /// A position of the newcomer that is nearer to the arc than `within`, and not nearer than that of the effect before,
  /// takes the replica and the leadership from these members.
  struct Effect {
    std::uint64_t within = 0;
    int replica_from = kNobody, leader_from = kNobody;
  };
  struct Point {
    std::uint64_t at = 0;
    std::vector<Effect> effects;
  };
  /// Members are numbered as they were given.
  struct Load {
    std::vector<int> counts, lost;
    double mean = 0;
    int gained = 0;

    void take_from(int member);
    /// Returns by how much the change would make the load more uneven, and forgets the change.
    double evaluate();
  };

  using Circle = std::vector<std::pair<std::uint64_t, std::size_t>>;
  Point describe(std::uint64_t at, const Circle& circle, const std::vector<Candidate>& members,
                 const Candidate& newcomer);

  const Shape shape_;
  std::size_t candidates_max_ = 0;
  std::vector<Point> points_;
  Load replicas_, leaders_;
  Uuid best_;
  double best_cost_ = 0;
};

}  // namespace chordfs
