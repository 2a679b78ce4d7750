#pragma once
// Transactions: carries out the two-phase commits whose coordinator's arc this node leads (proto/tree/README.md), and
// resolves parts that are prepared in arcs led here for a coordinator that is not heard of.
//
// The other arcs prepare their parts, all at once. Then one entry in the coordinator's log decides, and carries out the
// coordinator's own part. Then the others finish theirs. Only the leader that gave a transaction its number may decide
// it, and only in the term in which it did (Arcs::propose): so what a later leader does not find decided never will be,
// and it says so when asked.
//
// Owner: TreeService. Thread: the Runtime's. Errors: in the Answer: `locked` when others hold what is needed
// (the caller tries again), the participant's own error when it refused.

#include <map>
#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class Transactions final : public LeaderJob {
 public:
  Transactions(Runtime& runtime, Arcs& arcs, RingClient& client, Propose propose);

  awaitable<void> stop() override;

  /// Carries out a transaction whose first part is in an arc led here. `identity`: of the session's request, if a
  /// session asked for it. Not to be cancelled before stop(). timed_out: it may have happened.
  awaitable<Result<wire::Answer>> run(wire::Transaction transaction, wire::Identity identity);
  /// Tells an arc that has prepared a part whether the transaction was decided.
  awaitable<Result<wire::QueryAnswer>> state(ArcNumber arc, wire::Query query);
  /// This node began to lead the arc: what a previous leader left is finished.
  void began_to_lead(ArcNumber arc) override;
  /// This node leads the arc, and all that the arc has coordinated is finished everywhere or will never be decided.
  bool is_quiet(ArcNumber arc);

  /// A prepared part was logged in (or is gone from) an arc led here.
  void prepared(ArcNumber arc, const wire::TxId& tx);
  void finished(ArcNumber arc, const wire::TxId& tx);
  /// An entry stands in the log, and its proposer has given up waiting: once it is applied, or never will be, the
  /// records tell what there is to do.
  void unanswered(ArcNumber arc);
  /// Looks after all that is left over, and asks the coordinators of old intents. Call now and then.
  void tick() override;

 private:
  /// The transactions that this node coordinates in one arc, in one term.
  struct Coordinated {
    std::uint64_t term = 0;
    std::uint64_t last = 0;        ///< The number that was given last.
    std::set<std::uint64_t> open;  ///< Numbers that may yet be decided, or are and not finished.
    /// Open ones of unknown outcome: the log up to this index tells it.
    std::map<std::uint64_t, std::uint64_t> doubtful;
    std::set<std::uint64_t> over;  ///< Finished, and to be forgotten.
    bool whole = false;            ///< `open` also has what former leaders left to finish.
  };
  /// What the other arcs said, and what is to be decided.
  struct Vote {
    wire::Decide decide;
    std::vector<wire::Attr> made;  ///< Inodes that they will have made.
  };
  using TxKey = std::pair<ArcNumber, std::uint64_t>;

  /// Null: this node does not lead the arc.
  Coordinated* coordinated_in(ArcNumber arc);
  std::uint64_t low_water(ArcNumber arc);
  awaitable<Vote> prepare_all(wire::TxId tx, wire::Transaction transaction, wire::Identity identity);
  /// `common`: the same for all parts, without steps.
  awaitable<wire::Answer> prepare(wire::Prepare common, wire::Part part);
  awaitable<void> prepare_and_tell(wire::Prepare common, wire::Part part, OneShot<wire::Answer> prepared);
  /// Adds the names that a split moves. They are known only once the partition is held.
  awaitable<Result<wire::Transaction>> fill(wire::Transaction transaction);
  awaitable<wire::Answer> check_ancestors(std::uint64_t moved, std::uint64_t new_parent);
  /// Drops the prepared parts of a transaction that never will be decided. An arc that does not hear of it will ask.
  void withdraw(const wire::TxId& tx, const wire::Decide& decide);
  awaitable<void> finish(wire::TxId tx, std::vector<ArcNumber> arcs);
  awaitable<void> finish_part(wire::TxId tx, ArcNumber arc, bool commit, OneShot<bool> finished);
  awaitable<void> forget(ArcNumber arc);
  awaitable<void> recover(ArcNumber arc);
  awaitable<void> resolve(ArcNumber arc, wire::TxId tx);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const Propose propose_;
  std::map<ArcNumber, Coordinated> coordinated_;
  /// Arcs whose records are to be looked at once they are applied up to this index.
  std::map<ArcNumber, std::uint64_t> unknown_;
  std::map<ArcNumber, std::map<TxKey, Time>> intents_;
  std::set<std::pair<ArcNumber, TxKey>> resolving_;
  TaskGroup tasks_;
};

}  // namespace chordfs
