#pragma once
// Client: any arc of a ring, from anywhere. Knows how to find an arc (iterative Chord lookup, then a location cache),
// follows redirects, retries under one identity until the deadline, and goes on when the node it came in by dies.
//
// This is the interface; RingClient (ring_client.h) is the real one, LocalClient (tests) keeps every arc in memory.
//
// Owner: a mount, a tool, or a node (for its own transactions). Thread: the Runtime's.
// Errors: those of the tree, as they are; `unavailable` when no holder of the arc answered within the timeout;
// `session_closed` when this client's session has expired; `cancelled`.
// Limits: kClientDeadline for an attempt; kSessionCallsMax operations of one session at once, further ones wait.

#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "proto/base/task.h"
#include "proto/client/recall.h"
#include "proto/client/session/safety_timeouts.h"
#include "proto/cluster/cluster_map.h"
#include "proto/id/id.h"
#include "proto/rpc/transport.h"
#include "proto/wire/block_id.h"
#include "proto/wire/features.h"

namespace chordfs {

/// A program hears of a ring that is gone within 3 s: this, and what it takes to tell it.
inline constexpr Duration kClientDeadline = 2500ms;
inline constexpr Duration kClientCallTimeout = 1s;
inline constexpr std::size_t kSessionCallsMax = 64;
/// This timeout never ends (-o hard).
inline constexpr Duration kNoTimeout = std::chrono::years(100);
/// How long what a session tells of its waiting for locks counts.
inline constexpr Duration kLockWaitAge = 2s;

/// One hop of a lookup, for people: whom we asked, what it said, how long it took.
struct Hop {
  Endpoint node;
  std::uint32_t index = 0;  ///< Which of the node's positions was meant.
  Id position;
  Duration took{};
  std::string outcome;  ///< "next", "owner", "unreachable", "timed_out" …
};

struct Location {
  ArcNumber arc = 0;
  Id point;                            ///< The arc's first identifier.
  wire::Peer owner;                    ///< The node of the position that follows it on the ring.
  std::vector<wire::Peer> successors;  ///< Further distinct nodes, clockwise.
  std::vector<Hop> hops;
};

/// An arc has lost log entries that this client may have seen or written: a relaxed one in a power cut, or any one in
/// `chordfs recover`.
struct Rollback {
  ArcNumber arc = 0;
  std::set<std::uint64_t> changed = {};  ///< Acknowledged changes of these inodes may be lost.
  std::set<std::uint64_t> written = {};  ///< These files may have lost contents.
  bool is_recovery = false;              ///< It is unknown which entries are lost, if any.
};

/// An acknowledged change in a relaxed ring that may not be synced yet.
struct UnstableWrite {
  ArcNumber arc = 0;
  std::uint64_t term = 0, index = 0;
  /// As in Rollback, for this and the earlier unstable changes of the term.
  std::set<std::uint64_t> changed = {}, written = {};
};

/// Whoever answers from memory what was leased, and keeps what was written.
class LeaseHolder {
 public:
  virtual ~LeaseHolder() = default;
  /// What is known of the inode is to be forgotten before this returns. True: that was all; else see give_back().
  virtual bool recalled(Recall recall) = 0;
  /// Returns when the rest of it is done.
  virtual awaitable<void> give_back(Recall recall) = 0;
  /// Returns the recalls, heard or to be expected, whose flush makes progress. Leaders go on waiting for these.
  virtual std::set<Recall> flushing() const { return {}; }
  /// Returns when no change can follow that was permitted before, and all are committed (wire::SessionState).
  virtual awaitable<Result<void>> drain() { co_return Result<void>(); }
  /// The holder must forget what it knows of the arc, and report the lost changes to their programs.
  virtual void rolled_back(const Rollback& /*rollback*/) {}
  /// Returns true if the session may have locks on this open file, which must then be renewed.
  virtual bool has_locks(std::uint64_t /*ino*/) { return false; }
  /// The arc has revoked the session's locks on the file so often. The holder may know that already.
  virtual void locks_revoked(const wire::Revocations& /*revoked*/) {}
};

/// What another process needs to go on with a client's session.
struct SessionFacts {
  Uuid ring;
  int arc_bits = 0;
  bool relaxed = false;
  std::vector<Endpoint> peers;
  std::uint64_t session = 0;
  std::uint64_t unused_seq = 0;  ///< No transaction has this number, or a higher one.
  std::vector<UnstableWrite> unstable = {};
};

/// Lets the caller of a transaction withdraw it while it is being retried.
struct Attempts {
  /// Runs before each attempt, and may change it. An error ends the call.
  std::function<Result<void>(wire::Transaction&)> before_each = {};
  /// The client sets this: a leader may log one of the attempts so far until then.
  Time live_until = Time::min();

  Result<void> prepare(wire::Request& request) const {
    return before_each ? before_each(*request.mutable_transaction()->mutable_transaction()) : Result<void>();
  }
};

/// Returns an error of the tree in the answer as an Error.
Result<wire::QueryAnswer> unwrap(Result<wire::QueryAnswer> answer);

/// The error for a feature that the ring's level lacks.
Error needs_upgrade();

/// How a transaction is sent.
struct Sending {
  std::uint64_t opened = 0;  ///< See Client::transact().
  /// If set, the call has no end as long as the session is open: it returns only when it is certain what became of the
  /// transaction. This is called each time that it would have given up.
  std::function<void()> in_vain = {};
  /// Hears the transaction's number before any node does.
  std::function<void(std::uint64_t seq)> numbered = {};
  /// Not 0: an earlier process has sent it under this number (Client::expect_again).
  std::uint64_t seq = 0;
  /// In a relaxed ring an error from this function keeps the transaction from being sent. It is asked again after a
  /// Rollback, which may have taken what the transaction builds on.
  std::function<Result<void>()> check = {};
  Attempts* attempts = nullptr;
  /// Programs were told of success already, and the arc checks for conflicts. So the request does not expire.
  bool is_write_back = false;
};

/// Where a process begins to count things whose numbers must differ from those of the processes before it.
constexpr std::uint64_t first_number(std::uint64_t generation) {
  return (generation << 40) + 1;
}

/// A reader knows this from a file's map.
struct BlockFacts {
  std::uint32_t length = 0;  ///< With the block's length, a read goes straight to the fragments that have its range.
  KnownCrc crc = {};         ///< This covers the whole block, also in a partial read.
};

class Client {
 public:
  virtual ~Client() = default;

  virtual Runtime& runtime() = 0;
  virtual const ArcMap& arcs() const = 0;
  ArcNumber arc_of_ino(std::uint64_t ino) const {
    return arcs().bits() == 0 ? 0 : static_cast<ArcNumber>(ino >> (64 - arcs().bits()));
  }
  /// A block's arc: that of the hash of its identifier.
  ArcNumber arc_of_block(std::string_view block) const { return arcs().arc_of(Id::hash(block)); }
  TableId table_of_block(std::string_view block) const { return {arc_of_block(block), class_of_block(block)}; }
  ArcNumber random_arc() { return static_cast<ArcNumber>(runtime().below(arcs().count())); }
  /// A new inode number of this arc: its top bits are the arc; never 0 or the root's. The rest counts on from a random
  /// number, so that inodes that are made together lie together on the nodes' disks.
  std::uint64_t new_ino(ArcNumber arc);
  /// The identifier of a new block of this inode, which this session alone may name. Needs a session. It avoids
  /// identifiers whose holders are known to be full or silent.
  std::string new_block(std::uint64_t ino, ClassNumber storage_class = kDefaultClass);
  /// Goes on with block numbers at a random place. Before feature::kFinalBlockDeath, `chordfs recover` can give a
  /// session the number of an earlier one.
  void skip_block_numbers();
  /// Take a hold before new_block(), and keep it until the block's commit has ended or is in the journal. Otherwise the
  /// block may be collected as garbage, and the commit is refused.
  using BlockHold = std::shared_ptr<const std::uint64_t>;
  [[nodiscard]] BlockHold hold_blocks();
  /// Returns the lowest number that a held block, or one that is made later, can have.
  std::uint64_t lowest_held_block();
  /// Renewals of the session send what `mark` returns as its LowWaterMark. Without it they promise nothing.
  virtual void report_low_water_mark(std::function<std::uint64_t()> /*mark*/) {}
  /// Returns 0 if nothing speaks against the holders of this block, and more the more does.
  virtual int placement_cost(std::string_view block) = 0;
  /// Returns true if the last placement table of the class that has arrived has an erasure code. This is only a hint.
  virtual bool is_erasure_coded(ClassNumber storage_class) const = 0;
  /// False: the block was made for a session that is over, and has to be stored anew under another identifier.
  bool may_name(std::string_view block) const;

  /// From now on calls wait so long for an arc that is unavailable. With zero, the default, they make one attempt.
  void set_timeout(Duration timeout) { timeout_ = timeout; }
  Duration timeout() const { return timeout_; }
  /// Returns when the calling task, which has waited for the arc `since`, is to give up. Its earlier waits in the same
  /// outage count too, so that one call of a program does not wait for the timeout several times.
  virtual awaitable<Time> give_up_at(ArcNumber /*arc*/, Time since) { co_return since + timeout_; }
  /// Returns true while a put waits for holders, or if some arc has lately left a call without an answer, and has not
  /// answered since.
  virtual bool has_outage() const { return waiting_puts_ > 0; }
  void begin_wait_for_holders() { ++waiting_puts_; }
  void end_wait_for_holders() { --waiting_puts_; }
  /// Returns true while the replies of several nodes are late, so that requests which can wait should.
  virtual bool is_overloaded() { return false; }

  /// The session that was opened last, closed or not; 0: none was.
  virtual std::uint64_t last_session() const = 0;

  /// Opens a session and renews it until close_session(). Transactions need one. `name` is for people.
  virtual awaitable<Result<void>> open_session(std::string name) = 0;
  virtual awaitable<void> close_session() = 0;

  /// The client calls `keep` whenever the facts change, before any node hears of a request that depends on them.
  virtual void keep_facts(std::function<void(const SessionFacts&)> keep) = 0;
  /// Continues the session of a crashed process, instead of connecting and opening one. `generation` is the number of
  /// processes that the mount has had before this one.
  virtual void resume(const SessionFacts& facts, std::uint64_t generation) = 0;
  /// The crashed process has sent a transaction under this number, so arcs must keep its answer until it is sent again.
  /// Call this for all such numbers before anything is sent.
  virtual void expect_again(std::uint64_t seq) = 0;
  /// Asks the ring if the session has not been renewed for kSessionSureFor, because this process may have been
  /// suspended for longer than a session lives. The error session_closed means that it has expired, and with it every
  /// lock.
  virtual awaitable<Result<void>> confirm_session() = 0;
  /// Returns true if confirm_session() would succeed without a message.
  virtual bool is_session_sure() const = 0;
  /// Counts the times that the session was renewed too late. Its quota grants may have ended then.
  virtual std::uint64_t session_lapses() const { return 0; }
  /// Afterwards the LeaseHolder knows of all revocations of the session's locks in the arc. That needs no message while
  /// the locks are renewed in time.
  virtual awaitable<Result<void>> confirm_locks(ArcNumber /*arc*/) { co_return Result<void>(); }
  /// Call this before open_session() in a command. If that is killed, its session ends after kSessionTtl.
  void make_transient() { is_transient_ = true; }
  bool is_transient() const { return is_transient_; }
  /// For a command whose lock guards other files. Once a renewal of its session is so late that the lock may be gone,
  /// all changes except write-back fail as `unavailable`, also transactions that are being retried.
  void fence_at_lapse() { is_fenced_at_lapse_ = true; }
  bool is_fenced_at_lapse() const { return is_fenced_at_lapse_; }

  /// Applies the transaction exactly once, or fails; after `unavailable` it is in a log, or never will be. A single
  /// part is one log entry, and several parts are a two-phase commit. The client retries on `locked` and `busy` until
  /// the deadline. An error of the tree is returned as an Error, except `stale`: that stays in the Answer, which tells
  /// what was found.
  virtual awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) = 0;
  /// Calls send() with the default options. `opened` is an inode that the transaction creates open.
  awaitable<Result<wire::Answer>> transact(wire::Transaction transaction, std::uint64_t opened = 0) {
    return send(std::move(transaction), {.opened = opened});
  }

  /// Reads linearizably at the arc's leader. An error of the tree stays in the answer, so that it can be cached. The
  /// answer's `lease` is the stamp for holds(), or 0 if the answer must not be cached.
  virtual awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) = 0;
  /// Calls look(), and returns an error of the tree as an Error.
  awaitable<Result<wire::QueryAnswer>> query(ArcNumber arc, wire::Query query);
  /// Asks the arc's leader for its feature level. Every version answers this, so it also serves as a ping.
  awaitable<Result<std::uint32_t>> level_of(ArcNumber arc);
  /// Returns the highest level that level_of() or an answer has told, or 0.
  std::uint32_t known_level(ArcNumber arc) const;
  /// Returns true once the leader of some arc has answered level_of() or a transaction.
  bool has_heard_from_leader() const { return !levels_.empty(); }
  void note_level(ArcNumber arc, std::uint32_t level);
  /// Older versions refuse a request that they do not know as malformed or not permitted. This turns such an error into
  /// not_supported if the arc's level lacks the feature, and returns any other as it is.
  awaitable<Error> explain_refusal(ArcNumber arc, Feature needed, Error error);
  /// Sends a query that came with the feature. not_supported: the arc's leader is too old for it.
  awaitable<Result<wire::QueryAnswer>> query(ArcNumber arc, wire::Query query, Feature needed);

  /// Turns leases on. The holder is called before another client changes what is leased, or reads what this one writes.
  virtual void lease(LeaseHolder& holder) = 0;
  virtual bool leases() const = 0;
  /// Returns true if the lease with this stamp is valid now, and for the time `ahead` unless it is recalled.
  virtual bool holds(ArcNumber arc, std::uint64_t stamp, Duration ahead = {}) = 0;
  /// Returns the stamp of the current lease from the arc's leader, or 0 if there is none.
  virtual std::uint64_t lease_stamp(ArcNumber arc) = 0;
  /// Returns false until a node has reported that some directory has a quota.
  virtual bool has_quotas() const = 0;
  /// Returns false until a node has reported that some directory may be read-only.
  virtual bool has_mirrors() const { return false; }

  /// The block is durable on a quorum of its holders when it returns. `block`: from new_block(). A caller that has the
  /// CRC-32C of the contents saves a pass over them.
  virtual awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc = {}) = 0;
  /// Verified bytes [offset, offset + length) of a block. no_block: no member has it (read the map again).
  /// corrupt: the bytes do not have the given CRC-32C.
  virtual awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                             BlockFacts known = {}) = 0;
  /// A block from new_block() with the bytes [offset, offset + length) of another one, and as durable; returns its
  /// CRC-32C.
  virtual awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                                      std::uint32_t length) = 0;
  /// Proposes to delete blocks of one table that this client has stored. The nodes keep those that a file names.
  virtual awaitable<Result<void>> drop_blocks(TableId table, std::vector<std::string> blocks) = 0;

  /// The ring's changes may be acknowledged before they are synced: call sync() where a program asked for it.
  virtual bool relaxed() const = 0;
  /// Everything that this client has changed, and all that had been acknowledged in `arc`, is durable on a majority,
  /// or the LeaseHolder has heard of its loss.
  virtual awaitable<Result<void>> sync(ArcNumber arc) = 0;
  /// Does the same for this client's changes alone. That needs no message if they are known to be durable.
  virtual awaitable<Result<void>> sync_changes() { co_return Result<void>(); }

  /// This session has the inode open until released: told to the arc's leader every kSessionRenewEvery.
  /// (A query GetInode with `open`, or transact's `opened`, tells the leader of the first moment.) Counted.
  virtual void opened(std::uint64_t ino) = 0;
  virtual void released(std::uint64_t ino) = 0;

  /// `call` gets the ring's new orphans after each renewal of the session, if the ring announces them.
  using OrphanWatch = std::function<void(const wire::LeaderNews&)>;
  virtual void watch_orphans(const OrphanWatch& /*call*/) {}

  /// Chord lookup of an identifier without the cache, every hop recorded.
  virtual awaitable<Result<Location>> locate(Id id) = 0;
  /// Every node of the ring, found by walking the successors all the way round, with what each says of itself.
  virtual awaitable<Result<std::vector<wire::Status>>> walk(bool with_blocks = false) = 0;
  /// This is for a call of a program. It may be a few seconds old, and leave out a node that is slow.
  virtual awaitable<Result<RingSpace>> recent_space(ClassNumber storage_class);

 protected:
  /// A resumed process calls this, so that its blocks get other identifiers than those of its predecessors.
  void number_blocks_for(std::uint64_t generation) { next_block_ = first_number(generation); }

 private:
  std::uint64_t next_block_ = 1, next_ino_ = 0;
  std::deque<std::weak_ptr<const std::uint64_t>> block_holds_;  ///< Their numbers rise.
  std::map<ArcNumber, std::uint32_t> levels_;
  Duration timeout_{};
  std::size_t waiting_puts_ = 0;
  bool is_transient_ = false;
  bool is_fenced_at_lapse_ = false;
};

}  // namespace chordfs
