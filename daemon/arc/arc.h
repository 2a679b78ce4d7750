#pragma once
// Arc: what this node knows of one arc it has a part in. Plain data that Arcs and its workers share.
// Owner: Arcs, by shared_ptr, because coroutines keep it across waits. Thread: the Runtime's.

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "daemon/arc/raft/raft.h"
#include "proto/base/result.h"
#include "proto/base/task.h"
#include "proto/id/id.h"

namespace chordfs {

/// Raft counts time in ticks of this length.
inline constexpr Duration kRaftTick = 100ms;

/// A node whose syncs take longer, and ten times as long as those of the other voters, lets these lead.
inline constexpr Duration kSyncTooSlowToLead = 100ms;

struct Arc {
  explicit Arc(ArcNumber n) : number(n) {}

  /// A proposal that waits for its answer.
  struct Waiter {
    std::uint64_t term = 0;
    OneShot<Result<std::string>> done;
  };

  const ArcNumber number;
  /// This node's replica. None: it has been removed from the arc, or never was in it.
  std::shared_ptr<Raft> raft;
  Generation highest;         ///< Of all replicas of the arc that ever stood on this node.
  std::uint64_t applied = 0;  ///< Index of the last entry whose effect can be read.

  // Leading.
  std::uint64_t led_term = 0;  ///< The term for which Hooks::began_to_lead was called. 0: not leading.
  Time led_since{};
  std::map<std::uint64_t, Waiter> waiting;         ///< By index.
  std::set<std::pair<Uuid, Generation>> complete;  ///< Members that have all blocks.
  bool looking = false;                            ///< ViewChanger is looking for the next step of its view.
  std::uint64_t looked = 0;  ///< ViewChanger's count of news when it last found nothing to do here.
  Time calm_until{};
  bool completing = false;      ///< A member is being made to fetch the blocks that it lacks.
  std::uint64_t confirmed = 0;  ///< The last confirmed round of which waiting reads were told.
  /// After this moment a majority said that this node leads in this term and grants leases.
  Time sure_at{};
  std::uint64_t sure_term = 0;
  std::optional<Time> view_since;       ///< When ViewChanger first found the present view uncommitted.
  std::pair<std::uint64_t, Uuid> seen;  ///< View and leader at the last flush.
  std::uint64_t seen_term = 0;

  // Applying, replacing and the fetch of a passive replica write the same records, so only one of them may be at work.
  bool applying = false;              ///< An update of the disk is under way.
  bool replacing = false;             ///< The replica is being made or removed; messages are dropped meanwhile.
  bool fetching = false;              ///< Its records are being fetched.
  bool lacks_space_to_stage = false;  ///< The last fetch has filled the disk.
  bool retiring = false;              ///< The replica is gone; its blocks are being handed to the members.
  bool reading_log = false;           ///< Evicted entries are being read for a member.
  int hashing = 0;                    ///< So many hashes collect its entries, which must not be evicted meanwhile.
  bool queued = false;                ///< Waits for the next flush.
  /// Until `keep_log_until` the log keeps what follows this index: a replica that fetches the records needs it next.
  std::uint64_t keep_log_from = 0;
  Time keep_log_until{};
  Time asked_if_member{};

  // Quiescence (quiescence.h) owns these.
  bool is_quiesced = false;  ///< The replica gets no ticks.
  /// At a leader, these members were offered to quiesce, and say whether they have. At a follower, its leader has
  /// offered.
  std::map<Uuid, bool> idle_peers;

  /// This replica neither serves nor applies until it is refilled: its log or its records are wrong, or an entry needs
  /// a damaged record.
  std::optional<Error> broken;
  Signal changed;

  bool leads() const { return raft && raft->leads(); }
  /// Leads, and has applied all that its predecessors committed.
  bool serves() const { return leads() && led_term == raft->term(); }
};

using ArcPtr = std::shared_ptr<Arc>;

}  // namespace chordfs
