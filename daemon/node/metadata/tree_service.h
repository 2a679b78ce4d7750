#pragma once
// TreeService: answers what clients ask of arcs led here: transactions, queries, sessions, open files. What the leader
// of an arc does without being asked is done by its parts: Transactions, SessionWatch, Outboxes, Splitter, Trash,
// UsagePropagator, NameWalk, SnapshotTaker, Trimmer.
//
// Owner: Node. Thread: the Runtime's.
// Errors: not_owner; busy when a transaction of others held what was asked for longer than it may take; session_closed;
// the tree's own inside the answers.

#include <array>
#include <optional>

#include "daemon/arc/arcs.h"
#include "daemon/node/auth/session_owners.h"
#include "daemon/node/background/name_walk.h"
#include "daemon/node/background/outboxes.h"
#include "daemon/node/background/trash.h"
#include "daemon/node/background/usage_propagator.h"
#include "daemon/node/sessions/inode_queue.h"
#include "daemon/node/sessions/leases.h"
#include "daemon/node/sessions/lock_revoker.h"
#include "daemon/node/sessions/lock_service.h"
#include "daemon/node/sessions/mount_reports.h"
#include "daemon/node/sessions/session_table.h"
#include "daemon/node/sessions/session_watch.h"
#include "daemon/node/sessions/shared_flushes.h"
#include "daemon/node/shared/chores.h"
#include "daemon/node/shared/ring_clock.h"
#include "daemon/node/shared/settings_watch.h"
#include "daemon/node/shared/soft_state.h"
#include "daemon/node/snapshots/change_filter.h"
#include "daemon/node/snapshots/cut_gate.h"
#include "daemon/node/snapshots/live_cuts.h"
#include "daemon/node/snapshots/snapshot_taker.h"
#include "daemon/node/snapshots/trimmer.h"
#include "daemon/node/transactions/deadlines.h"
#include "daemon/node/transactions/splitter.h"
#include "daemon/node/transactions/transactions.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class TreeService {
 public:
  struct Options {
    wire::Peer self;
    std::uint64_t entries_max = kEntriesMax;  ///< A directory with more of them in one arc is split.
    Duration trim_every{};
    Trash::Options trash;
    LeaderNews::Hooks news;
  };
  TreeService(Runtime& runtime, Arcs& arcs, RingClient& client, SettingsWatch& settings, RingClock& clock,
              const Options& options);

  void start();
  awaitable<void> stop();

  /// `within`: there is an answer by then, if only `busy` or `timed_out`.
  awaitable<Result<Reply>> transaction(wire::TransactionRequest request, Duration within);
  awaitable<Result<Reply>> operation(wire::ArcOperation request, Duration within);
  awaitable<Result<Reply>> query(wire::ArcQuery request, Duration within);
  awaitable<Result<Reply>> assert_opens(wire::AssertOpens request, Duration within);
  /// Whether the sender may speak for the sessions that the request names.
  awaitable<Result<void>> check_owner(const Sender& sender, const wire::Request& request) {
    // An administrator may evict any session.
    const bool evicts = sender.role >= Role::admin && request.operation().operation().has_close_session();
    return owners_.check(sender, evicts ? std::vector<std::uint64_t>() : sessions_of(request));
  }
  awaitable<Result<Reply>> renew_leases(wire::RenewLeases request, Duration hold) {
    return leases_.renew(std::move(request), hold);
  }

  /// Its steps, and whether answers have to wait for it.
  CutGate& cut_gate() { return gate_; }
  const Deadlines& deadlines() const { return deadlines_; }
  Trash& trash() { return trash_; }
  LeaderNews& news() { return news_; }
  void settings_changed();

  /// What graphs show of the mounts whose sessions have their arcs here.
  void add_work(wire::NodeWork& work) const;

  /// This node began to lead the arc.
  void began_to_lead(ArcNumber arc);
  /// An operation of the arc was applied after its proposer had given up: its answer was lost, and what that said of
  /// partitions, sums and the trash is found out anew.
  void answer_lost(ArcNumber arc);

 private:
  void do_chores();
  /// Passes a renewal on to the arc's leader, which its client does not reach.
  /// Looks what former leaders of the arc left to do.
  awaitable<void> look_around(ArcNumber arc);
  /// Commits an entry in the log of an arc led here, and starts the work that the answer says is left to do.
  awaitable<Result<wire::Answer>> propose(ArcNumber arc, wire::Operation operation, Duration within = kAnswerWithin);
  void note_writers(const wire::Answer& answer, const std::vector<wire::EndWriting>& ends);
  /// propose(), for the parts.
  Propose proposer();

  // A transaction takes three steps: it waits until other transactions and sessions have let go of what it needs; then
  // it has the leases on what it changes recalled; then it is committed, by propose() or over several arcs.
  awaitable<Result<Reply>> change_when_free(ArcNumber arc, wire::TransactionRequest request, Duration within);
  awaitable<void> change_and_tell(ArcNumber arc, wire::TransactionRequest request, Duration within,
                                  OneShot<Result<Reply>> done);
  /// `identity`: of the request, if it is one of a session.
  awaitable<Result<wire::Answer>> change_when_recalled(wire::Transaction transaction, wire::Identity identity,
                                                       Leases::Changer changer);
  /// For no session. An answer `being_written` means: the writer has been waited for, try again.
  awaitable<Result<wire::Answer>> change_as_leader(wire::Transaction transaction);
  Splitter::Change changer();
  awaitable<Result<wire::Answer>> mark_directory(wire::Part part, Duration within);
  Result<void> check_parts(const wire::Transaction& transaction) const;
  /// Notes in the steps where other sessions wait for the same lock or file.
  void let_others_go_first(ArcNumber arc, Session session, bool has_turn, wire::Part& part);

  /// What the leader of another arc asks for: to prepare a part of its transaction, or to note what partitions have.
  awaitable<Result<wire::Answer>> propose_when_recalled(ArcNumber arc, wire::Operation operation,
                                                        Leases::Changer changer);
  awaitable<Result<wire::Answer>> prepare(ArcNumber arc, wire::Operation operation, Duration within);

  // tree_queries.cc
  /// What only the leader knows, or answers later.
  awaitable<Result<wire::QueryAnswer>> query_of_leader(ArcNumber arc, wire::Query query, Duration within,
                                                       Arcs::Confirmed confirmed);
  /// The file that was asked about, if another session writes it. In a listing such files lose their attributes.
  static std::optional<wire::Attr> written_elsewhere(const wire::ArcQuery& asked, wire::QueryAnswer& answer);
  /// The mount that asked gets leases on what the answer speaks of, if that can be.
  void grant(const wire::ArcQuery& asked, const Leases::Mark& mark, wire::QueryAnswer& answer);
  awaitable<Result<Reply>> find_garbage(ArcNumber arc, wire::Query query);
  awaitable<Result<wire::QueryAnswer>> query_snapshot(ArcNumber arc, wire::Query query, Duration within);
  wire::QueryAnswer find_leader(ArcNumber asked) const;

  // tree_delegations.cc
  /// Drops the part's speculative requests for directories that other mounts use.
  void drop_busy_requests(Session session, wire::Part& part) const;
  /// Adds the first pages of the directories whose delegation the part has requested and got.
  awaitable<void> add_pages(const wire::Part& part, Leases::Changer holder, wire::Answer& answer);
  /// When this returns, no other mount has a lease on a file in the pages.
  awaitable<Result<wire::QueryAnswer>> read_delegated(ArcNumber arc, wire::Query query, Leases::Changer holder,
                                                      Arcs::Confirmed confirmed);

  // tree_waits.cc
  /// Until something changes in the arc, or a moment has passed.
  awaitable<void> wait_for_change(ArcNumber arc);
  /// A transaction holds what this part needs, or a session the lock that it sets: waits for a moment, or until either
  /// may have let go.
  awaitable<void> wait_until_free(ArcNumber arc, Session session, wire::Part& part);
  /// If the part begins with a blocking lock request, this waits in the lock's queue. It returns null, or the place
  /// whose turn has come, and gives the step its number.
  awaitable<std::unique_ptr<LockService::Ticket>> queue_for_lock(ArcNumber arc, const wire::Identity& identity,
                                                                 wire::Part& part);
  void recall_if_delegated(std::uint64_t ino, const wire::FileLock& lock);
  LockService::InTheWay on_conflict(ArcNumber arc, std::uint64_t ino);
  static bool has_delegation(const wire::QueryAnswer& found);
  /// Recalls the lock delegations among the locks that were found, and waits for a moment. False: a holder is silent or
  /// overdue, and its programs may have any lock.
  awaitable<bool> recall_lock_delegations(std::uint64_t ino, const wire::QueryAnswer& found);
  /// Returns true if all other holders of conflicting locks have released those of the files that they have closed.
  awaitable<bool> await_releases(const wire::ArcQuery& request, Time until);
  /// Another session may have written to this file what it has not committed. Returns once it has, or after a moment;
  /// the request is then to be tried again. Errors: timed_out after `until`.
  awaitable<Result<void>> wait_for_writer(ArcNumber arc, wire::Attr file, Time until);
  /// Returns when the request may go on: it has its turn and the file has no writer, or its session is the writer.
  /// Errors: timed_out after `until`.
  awaitable<Result<void>> wait_for_turn(ArcNumber arc, InodeQueue::Ticket& ticket, Time until);
  /// A request has met this writer. It queues if that is of a file, and else waits as wait_for_writer() does.
  awaitable<Result<void>> queue_behind(ArcNumber arc, wire::Attr written, Session session, InodeQueue::Mode mode,
                                       std::optional<InodeQueue::Ticket>& ticket, Time until);
  /// Returns true if one of the locks that a query has found was revoked, because its holder is silent.
  awaitable<bool> revoke_silent_holder(ArcNumber arc, std::uint64_t ino, const wire::QueryAnswer& found);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  SettingsWatch& settings_;
  RingClock& clock_;
  const wire::Peer self_;
  Chores chores_;
  LockService locks_;
  SessionTable session_table_;
  OpenFiles open_files_;
  Leases leases_;
  TaskGroup tasks_{runtime_};
  SharedFlushes flushes_{runtime_, leases_, tasks_};
  InodeQueue queue_{runtime_};
  Deadlines deadlines_{runtime_};
  Transactions transactions_;
  LeaderNews news_;
  SessionWatch sessions_;
  LockRevoker revoker_;
  SessionOwners owners_;
  MountReports mounts_;
  Trash trash_;
  Outboxes outboxes_;
  Splitter splitter_;
  UsagePropagator sums_;
  NameWalk name_walk_;
  CutGate gate_;
  LiveCuts live_cuts_{client_, settings_};
  ChangeFilter change_filter_;
  SnapshotTaker taker_;
  Trimmer trimmer_;
  /// A job may use those before it, so they are stopped in reverse order.
  const std::array<LeaderJob*, 11> jobs_{&news_,  &transactions_, &splitter_,  &outboxes_, &sessions_, &revoker_,
                                         &trash_, &sums_,         &name_walk_, &taker_,    &trimmer_};
};

}  // namespace chordfs
