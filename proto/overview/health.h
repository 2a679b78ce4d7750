#pragma once
// Health: how many copies of everything there are, as `chordfs status` and each node's web page tell it, computed from
// what the nodes say of themselves. Pure but for look_at_ring() and look_at_health(). Thread: the Runtime's.

#include <boost/json/object.hpp>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/cluster/cluster_map.h"
#include "proto/cluster/safety.h"
#include "proto/overview/block_health.h"
#include "proto/overview/class_health.h"
#include "proto/overview/partial_failures.h"

namespace chordfs {

struct NodeHealth {
  /// suspect: answers us, but others have heard nothing of it for a while; or is named by the ring and does not answer
  /// yet, or any more. down: an arc counts on it, and it does not answer.
  enum class State { up, suspect, down };
  State state = State::up;
  bool answers = true;
  std::optional<Duration> silent_for;  ///< Since any other node heard it; nothing: none says so.
  bool leaving = false;
  bool full = false;  ///< Its disk takes no more data from writers.
  Endpoint at;
  std::string node;  ///< Its identity in hexadecimal; empty: nobody says it.
  std::string zone;
  std::string host = {};
  std::vector<std::string> failed_disks = {};
  std::optional<Duration> maintenance_left = {}, stalled_for = {};  ///< These two are as in ClusterNode.
  bool was_rolled_back = false;
  std::uint64_t block_bytes = 0;
  wire::MetadataDamage metadata_damage = {};

  bool has_damaged_metadata() const { return metadata_damage.store() || metadata_damage.replicas() > 0; }
};

/// Lost for so long that others have its copies, and not forgotten (`chordfs forget`).
struct LostNode {
  std::string node;  ///< As in NodeHealth.
  Uuid identity;     ///< The same, as nodes say it.
  Endpoint at;
  Duration silent_for{};
  bool fenced = false;      ///< `chordfs recover` has given it up, so it must not be started with its data.
  bool is_awaited = false;  ///< Some of its blocks may have no other replica yet.
  std::string host = {}, zone = {};
  bool is_stalled = false;  ///< It runs, and its first disk hangs.
};

/// One arc, as its leader sees it.
struct ArcHealth {
  enum class Copies { all, majority, no_majority };
  struct Member {
    std::string node;  ///< As in NodeHealth.
    bool learner = false, live = false, complete = false;
    bool votes_old = true, votes_new = true;  ///< Voters: in which of the sets; they differ in a joint view.
    std::uint64_t bytes_left = 0;

    bool lacks_blocks = false;  ///< It has missed some, or has not checked yet. It is not complete then.

    bool whole() const { return live && complete; }
  };
  struct ClassBlocks {
    ClassNumber number = 0;
    std::size_t wanted = 0;  ///< As Health::wanted(), for this class.
    bool has_data = false;
    std::shared_ptr<const BlockHealth> blocks = {};  ///< This is null while the table is unknown.
  };
  /// Two of its members reach each other only through one of the relays.
  struct BrokenLink {
    std::string one, other;
    std::set<std::string> relays;
  };
  bool led = false;    ///< By somebody who answers.
  std::string leader;  ///< As in NodeHealth; empty: none.
  /// Not led, but most of its voters are there: they are about to have a leader.
  bool choosing = false;
  std::optional<Duration> leaderless;  ///< Since a member that answers heard a leader; nothing: none says so.
  std::vector<Member> members;
  std::shared_ptr<const BlockHealth> blocks;  ///< This is null while the members keep the arc's blocks.
  bool is_planned = true;                     ///< Its placement tables are as the newest roster wants them.
  std::vector<ClassBlocks> classes = {};      ///< These follow the default class, of which `blocks` tells.
  std::vector<BrokenLink> broken_links = {};

  bool is_moving() const;
  /// Returns the known tables of the default class and of the classes that have data.
  std::vector<const BlockHealth*> tables_with_data() const;
  /// Returns the arc as if only its metadata and this class had data.
  ArcHealth only(ClassNumber storage_class) const;
  /// Returns the arc without the classes that are meant to have one replica.
  ArcHealth with_redundancy() const;

  /// So many voters that are there and hold everything could be lost, beginning now, and a majority of them would be
  /// left; less than 0: it is lacking already. In a joint view: of both sets.
  int tolerance() const;
  /// The same, without these.
  int tolerance_without(const std::set<std::string>& nodes) const;
  /// The same for the metadata alone.
  int spare_voters_without(const std::set<std::string>& nodes) const;
  /// Returns how many further nodes may be lost, besides these, while its records and blocks still exist.
  int margin_without(const std::set<std::string>& nodes) const;
  /// Returns true if the loss of these nodes would leave blocks that need one of them without service.
  bool blocks_need(const std::set<std::string>& nodes) const;
  bool votes(const std::string& node) const;
  Copies copies(std::size_t wanted) const;
};

struct Health {
  Uuid ring;
  int replicas = 0;
  bool relaxed = false;
  std::vector<NodeHealth> nodes;                     ///< By host and port.
  std::vector<LostNode> lost;                        ///< By identity.
  std::vector<ArcHealth> arcs;                       ///< By number.
  std::map<std::string, std::set<ArcNumber>> parts;  ///< What each node says that it is a member of.

  Transfers transfers = {};
  ClusterMap map = {};
  Layout layout = {};
  RingSpace space = {};                        ///< Of the nodes that answer.
  std::chrono::seconds schedule_overdue = {};  ///< A snapshot schedule is so late.
  wire::MirrorLag mirror_lag = {};
  std::size_t leaderless_voters =
      0;  ///< An arc without a leader has so many voters, of which not all may be listed yet.
  std::vector<PartialFailure> partial_failures = {};  ///< These do not count against well().
  std::vector<ClassHealth> classes = {};              ///< By number. It is empty while there is only the default class.

  bool has_late_mirror() const { return mirror_lag.late_seconds() > 0 || mirror_lag.hold_late_seconds() > 0; }
  bool has_fragments() const;
  std::size_t count(NodeHealth::State state) const;
  std::size_t full() const;  ///< Nodes whose disk is full.
  std::size_t count(ArcHealth::Copies copies) const;
  /// Copies of each arc that this ring can have: as many as it is to have, or as it has nodes that stay.
  std::size_t wanted() const { return wanted_of(static_cast<std::size_t>(std::max(replicas, 1))); }
  std::size_t wanted_of(std::size_t class_replicas) const;
  std::size_t learners() const;  ///< Being filled.
  std::size_t choosing() const;
  /// Returns how many arcs have more copies than the ring is to have, as they do while their blocks move.
  std::size_t with_surplus() const;
  /// Some arcs have been without a majority for longer than nodes take to join, to start or to come back from a pause.
  bool long_gone() const;
  std::uint64_t bytes_left() const;
  /// The largest N such that any N of the nodes may be lost now and every arc keeps a majority.
  int can_lose() const;
  /// Returns true if some data may exist only on nodes that do not answer.
  bool may_lack_data() const;
  /// Returns how many nodes may be lost now while all data survives. Service may then need `chordfs recover`.
  int data_survives() const;
  /// Returns both numbers, and whether any one host or zone may be lost. A ring with lost blocks survives nothing.
  Safety safety() const;
  /// Returns how many arcs have metadata or blocks that survive no further loss, although they should.
  std::size_t arcs_at_risk() const;
  /// Returns true if every node answers, and no block of the default class is left in another layout.
  bool is_converted() const;
  /// Returns true if all copies are there, no node that an arc counts on is down, and no disk or database has failed.
  bool well() const;
};

/// Returns Health::classes.
std::vector<ClassHealth> classes_of(const Health& health, const std::vector<wire::Status>& statuses);

/// Voters that must agree.
int majority_among(std::size_t voters);

Health health_of(const Uuid& ring, const ArcMap& arcs, std::vector<wire::Status> statuses);
/// Nodes that an arc counts on, or that others suspect, and that have not answered: worth a question of their own.
std::vector<Endpoint> not_heard(const std::vector<wire::Status>& statuses);

/// What will be copied in which time, told from what was left at each look. Pure: time comes in.
class Filling {
 public:
  static constexpr Duration kWindow = 10s;
  void left(std::uint64_t bytes, Time now);
  /// Bytes a second; nothing before two looks, or while more comes than goes.
  std::optional<double> rate() const;
  std::optional<Duration> time_left() const;

 private:
  struct Look {
    Time at;
    std::uint64_t left;
  };
  std::deque<Look> looks_;
};

/// These two prefer what the nodes have measured to what two looks show.
std::optional<double> rate_of(const Health& health, const Filling& filling);
std::optional<Duration> time_left_of(const Health& health, const Filling& filling);

/// "you can lose any 2 nodes now"; and plainly what a small ring cannot survive.
std::vector<std::string> what_may_be_lost(const Health& health);
boost::json::object to_json(const Health& health, const Filling& filling);

/// "up", "suspect", "down"
std::string_view name_of(NodeHealth::State state);
/// "all", "majority", "no_majority"
std::string_view name_of(ArcHealth::Copies copies);
/// Returns what an arc needs to serve: "a majority", and under an erasure code enough fragments.
std::string_view quorum_text(const Health& health);
/// Returns "files of class cold" if only blocks of other classes than the default are unavailable, and else nothing.
std::string unavailable_classes_text(const Health& health);
/// "1 arc", "3 arcs"
std::string arcs_text(std::size_t count);

/// What all nodes said, and what follows from it.
struct RingLook {
  std::vector<wire::Status> statuses;
  Health health;
};
/// Asks every node, and those that an arc counts on by name.
awaitable<Result<RingLook>> look_at_ring(RingClient& client);
awaitable<Result<Health>> look_at_health(RingClient& client);

}  // namespace chordfs
