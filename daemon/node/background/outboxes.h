#pragma once
// Outboxes: deletes what files have given up. An arc's records list it (proto/tree/lifetime/housekeeping.h), and the
// leader of the arc goes through the list until it is empty: blocks that no map names any more; orphans, which are
// inodes without a name, once no session has them open, unless they go into the trash; ranges that were cut off files.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction. Errors stay inside: what failed is
// tried again in the next round.

#include <map>
#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/background/trash.h"
#include "daemon/node/sessions/leases.h"
#include "daemon/node/sessions/session_watch.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "daemon/node/shared/soft_state.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class Outboxes final : public LeaderJob {
 public:
  Outboxes(Runtime& runtime, Arcs& arcs, RingClient& client, SessionWatch& sessions, Leases& leases, Trash& trash,
           LeaderNews& news, Propose propose);

  void start() override;
  awaitable<void> stop() override;

  /// This node began to lead the arc: what was known of it before counts no more.
  void began_to_lead(ArcNumber arc) override;
  /// Looks whether the arc's outbox holds anything.
  awaitable<void> look_for_entries(ArcNumber arc);
  /// The arc's outbox holds something, or may.
  void expect(ArcNumber arc) { filled_.try_emplace(arc); }
  /// Forgets orphans that have gone. Call now and then.
  void tick() override { orphans_.expire(runtime_.now()); }

 private:
  awaitable<void> rounds();
  /// The page was full of these.
  struct Left {
    bool blocks = false, orphans = false;
  };
  /// A page of the list, from where the last one ended.
  awaitable<Left> go_through(ArcNumber arc, int& portions);
  /// Returns how many have left the outbox.
  awaitable<std::size_t> drop_blocks(ArcNumber arc, const wire::QueryAnswer& listed);
  void note_inherited(ArcNumber arc, const wire::QueryAnswer& listed);
  /// Returns true if only an earlier leader may have known that a mount has the orphan open.
  awaitable<bool> may_have_unknown_opens(ArcNumber arc, std::uint64_t ino);
  awaitable<void> purge_orphans(ArcNumber arc, const wire::QueryAnswer& listed, int& portions);
  /// Files of many extents go in portions, so that other requests to the arc do not wait for long. `portions`: how many
  /// are left for this round.
  awaitable<void> purge(ArcNumber arc, wire::Operation operation, int& portions);
  /// Removes what was cut off a file, likewise in portions.
  awaitable<void> clean(ArcNumber arc, std::uint64_t ino, int& portions);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  SessionWatch& sessions_;
  Leases& leases_;
  Trash& trash_;
  LeaderNews& news_;
  const Propose propose_;
  Orphans orphans_;
  /// The orphans that this node found when it began to lead an arc.
  struct Inherited {
    std::set<std::uint64_t> inos;
    bool is_complete = false;
  };
  std::map<ArcNumber, Inherited> inherited_;
  std::map<ArcNumber, std::uint64_t> filled_;  ///< Arcs with a list, and the last orphan in it that was looked at.
  TaskGroup tasks_;
};

}  // namespace chordfs
