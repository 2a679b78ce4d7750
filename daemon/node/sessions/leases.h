#pragma once
// Leases: what mounts may answer again without asking (daemon/arc/DESIGN.md, Leases). A lease lets a session answer for
// one inode: its attributes, the layout of its contents, and for a directory all names, also that one is not there.
// Before an arc's leader changes an inode, it tells the mounts with leases on it (in the answer to their RenewLeases),
// and waits until they have let go or their leases have run out.
//
// Why no cached answer is older than an acknowledged change (I26):
// 1. A lease is granted only for what was read after a majority had said that we lead, and only if no change of the
//    inode has begun since before the read (Mark). From before a change looks for holders until it is applied, nothing
//    is granted on its inodes.
// 2. A lease holds for kLeaseFor from the moment that its renewal was sent; we count kLeaseHold from when it came.
//    A majority may have said so up to kSureFor before: until leases have run out, no other leader changes anything.
// 3. A lease is renewed only once a majority has heard, after the renewal came, that we lead and grant leases
//    (Raft::lease). A new leader changes nothing until kLeaseTicks after the last of its voters heard that
//    (Raft::lease_wait).
// All of this is soft state, lost with leadership. It rests on clocks that run about equally fast. If one does not, a
// mount may show an old state, but nothing is lost.
//
// Writing is the other half. A session that goes on writing a file is its writer: that stands in the file's record
// (wire::Attr::writer), so that no leader forgets it. It may keep what it writes to itself while its lease on the arc
// holds. Before another session is told of the file, or changes it, the writer is asked to commit what it has (a recall
// like any other). A writer that is silent for kWriterGrace is waited for no longer. It may still commit later, unless
// another session has written the file meanwhile (Errc::overtaken).
//
// Owner: TreeService. Thread: the Runtime's.
// Errors: busy when holders have not let go in time, and their leases have not run out.
// Requests may come late or twice. So a lease ends only by a request that names its own incarnation, or by time.
// Limits: kLeasesMax inodes of an incarnation; when there are more the mount begins another.

#include <map>
#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/sessions/shared_directories.h"
#include "daemon/node/shared/soft_state.h"
#include "proto/base/tunable.h"
#include "proto/client/leases.h"

namespace chordfs {

/// Longer than kLeaseFor by as much as clocks may differ (one runs at 0.8, one at 1.25); no longer than kLeaseTicks − 1
/// ticks.
inline constexpr Duration kLeaseHold = 800ms;
static_assert(kLeaseHold <= (kLeaseTicks - 1) * kRaftTick && kLeaseFor < kLeaseHold);
TUNABLE(std::size_t, kLeasesMax, 200'000, 16);
/// How long a silent writer is waited for, which may have to find a new leader.
inline constexpr Duration kWriterGrace = 2s;

class Leases {
 public:
  /// Names the leases that one mount has from this node, until all of them have run out. 0: none.
  using Incarnation = std::uint64_t;

  Leases(Runtime& runtime, Arcs& arcs, const Client& client, OpenFiles& open_files)
      : runtime_(runtime), arcs_(arcs), client_(client), opens_(open_files) {}

  awaitable<Result<Reply>> renew(wire::RenewLeases request);

  /// Taken before a read, or before a change is proposed: by it grant() knows whether anything has changed since. From
  /// then on this leader's messages say that it grants leases. The members that confirm the read or log the change hear
  /// that, so the answer can renew the mount's leases, too.
  struct Mark {
    std::uint64_t term = 0;  ///< 0: nothing can be granted.
    std::uint64_t change = 0;
    Time at{};
    bool leasing = false;
  };
  Mark mark(ArcNumber arc, Incarnation incarnation);
  /// Gives the mount leases on all of these inodes, if that is possible, and says so in the answer.
  void grant(ArcNumber arc, const Mark& mark, Incarnation incarnation, const std::vector<std::uint64_t>& inos,
             wire::QueryAnswer& answer);

  class Change;
  /// The same for the mount that has just made this change: the answer tells it what the inodes are like.
  void grant(const Change& change, const Mark& mark, Incarnation incarnation, wire::Answer& answer);

  /// The session that makes a change. It forgets by itself what it was granted before it asked for the change. What it
  /// was granted later is recalled from it, too: its request may be an old one that it no longer waits for.
  struct Changer {
    Incarnation incarnation = 0;
    std::uint64_t number = 0;
    Session session = 0;
    Duration within = kAnswerWithin;  ///< How soon it wants an answer.
    std::uint64_t generation = 0;     ///< Which of the mount's processes it is.
    bool must_answer = false;         ///< It is not enough that it has heard a recall.
  };
  /// A change of inodes in an arc led here. While this object lives, no leases are granted on these inodes.
  class Change {
   public:
    Change(Leases& leases, ArcNumber arc, const google::protobuf::RepeatedPtrField<wire::Step>& steps);
    /// The holder of a delegation loads these inodes, and may then change or unlink them without telling the leader.
    Change(Leases& leases, ArcNumber arc, std::set<std::uint64_t> inos);
    ~Change();
    Change(const Change&) = delete;
    /// Returns once no other mount holds leases on the inodes. Where a name is taken away, it has then been noted which
    /// mounts may have the inode open.
    awaitable<Result<void>> recall(Changer changer);
    /// The change stands in the log and may still happen: until it has, or never will, nothing is granted.
    void unknown();

   private:
    friend class Leases;
    void begin();

    Leases& leases_;
    const ArcNumber arc_;
    std::set<std::uint64_t> inos_;
    std::vector<std::uint64_t> directories_;  ///< Their entries change. One call of a program has two at most.
    bool unlinks_ = false;
  };

  /// Returns true if a session other than this one has a running lease on the inode.
  bool is_leased_to_other(std::uint64_t ino, Session session) const;

  /// Asks the file's writer to commit what it has, and to keep no more writes to itself. True: it has done so, or its
  /// time is over, and it can be ended as the writer. False: wait and call this again.
  bool writer_is_done(const wire::Attr& file);
  /// The same for locks that this session keeps to itself (FileLock::KEPT).
  bool keeper_is_done(std::uint64_t ino, Session keeper);
  /// Returns true if requests have waited for these locks for kWriterFlushMax. Their holder cannot hand them over while
  /// its dirty data finds no space.
  bool keeper_is_overdue(std::uint64_t ino, Session keeper);
  /// Nothing was heard of the session for kWriterGrace, while a request waited for it.
  bool is_silent(Session session) const;
  /// Returns true if the session had no lease here when it was last waited for.
  bool is_unheard(Session session) const { return silent_.contains(session); }
  /// Waits until a mount has let go of something, but only for a moment.
  awaitable<void> wait_for_letting_go();
  void wake_waiters() { let_go_.notify_all(); }
  /// Returns when the mounts that had leases from the arc's previous leader have had time to find this one.
  Time mounts_known_from(ArcNumber arc) const;
  /// Asks all mounts with leases here to flush. Returns true when each has, or has been silent for `silence`, and
  /// false at `until`.
  awaitable<bool> have_all_sent(Time until, Duration silence);
  /// Has these sessions release the locks of files that were closed before this call. Returns false if one of them
  /// cannot be asked, or has not answered by `until`.
  awaitable<bool> await_releases(std::set<Session> sessions, Time until);

  /// The next recall_grants() of the directory goes to this mount.
  void watch_quota(Incarnation incarnation, std::uint64_t dir);
  /// Tells the mounts that watch the directory's quota to look at it. Nobody waits for them.
  void recall_grants(std::uint64_t dir);

  /// The term in which this node leads the arc. 0: it does not.
  std::uint64_t term_of(ArcNumber arc) const;

  void began_to_lead(ArcNumber arc);
  /// Leases that mounts have at the moment, one for each inode.
  std::size_t granted() const;
  /// Ends leases that nobody renewed.
  void expire();

 private:
  awaitable<Result<void>> recall(ArcNumber arc, std::set<std::uint64_t> inos, Changer changer, bool unlinks,
                                 Time until);

  struct Recall {
    std::uint64_t number = 0;
    bool writing = false;  ///< The mount must also commit what it has written.
  };
  struct Holder {
    Session session = 0;
    std::uint64_t generation = 0;
    Time renewed{};
    bool full = false;
    bool knows_unleased = false, knows_releases = false;
    std::uint64_t released = 0;  ///< The last recall of kPendingReleases that it has answered.
    std::uint64_t grants = 0;
    std::uint64_t told = 0;                       ///< The last recall that it has heard of.
    std::map<std::uint64_t, std::uint64_t> inos;  ///< By inode: the number of the grant.
    std::map<std::uint64_t, Recall> recalled;     ///< By inode, until the mount has let go.
    std::set<std::uint64_t> quotas;
    Signal news;
  };
  struct ArcState {
    Time leads_since{};
    Time changes_from{};        ///< By then the leases of former leaders have run out.
    std::uint64_t unknown = 0;  ///< Up to this index of the log there are changes of unknown outcome.
    std::uint64_t floor = 0;    ///< Inodes missing in `changed` may have changed as late as this.
    std::map<std::uint64_t, std::uint64_t> changed;
    std::map<std::uint64_t, int> changing;
  };
  /// Of a session that is waited for, because it writes a file or keeps its locks.
  struct Writing {
    std::uint64_t written_as = 0;
    Time since{}, asked{};
    std::map<Incarnation, std::uint64_t> recalls;  ///< The number of each holder's recall.
    bool done = false;
  };
  /// Null: nothing can be granted to it.
  Holder* holder_for(Incarnation incarnation, std::size_t inodes);
  template <class Answer>
  void grant(Holder& holder, Incarnation incarnation, const std::vector<std::uint64_t>& inos, const Mark& mark,
             Time now, Answer& answer);
  /// A grant reads the clock once: a directory whose checks it has skipped as withheld must not be leased after all.
  bool is_withheld(const Holder& holder, std::uint64_t ino, Time now) const;
  std::uint64_t ask_back(Holder& holder, std::uint64_t ino, bool writing);
  bool runs(const Holder& holder) const { return runtime_.now() < holder.renewed + kLeaseHold; }
  void let_go(Incarnation incarnation, Holder& holder, std::uint64_t ino);
  /// The mount has said that it uses none of them.
  void end(Incarnation incarnation);
  void note_change(ArcState& state, std::uint64_t ino);

  Runtime& runtime_;
  Arcs& arcs_;
  const Client& client_;
  OpenFiles& opens_;
  std::map<Incarnation, std::shared_ptr<Holder>> holders_;
  std::map<std::uint64_t, std::set<Incarnation>> held_;  ///< By inode.
  std::map<ArcNumber, ArcState> states_;
  SharedDirectories shared_;
  /// By inode and session: one session may write a file while another keeps its locks.
  std::map<std::pair<std::uint64_t, Session>, Writing> writings_;
  struct Waiting {
    Time since, asked;
  };
  std::map<std::pair<std::uint64_t, Session>, Waiting> waiting_for_locks_;
  std::map<Session, Time> silent_;  ///< Writers that are not heard of, and since when that is known.
  std::uint64_t changes_ = 0, recalls_ = 0;
  Signal let_go_;
};

}  // namespace chordfs
