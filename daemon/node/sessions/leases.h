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
// like any other). It is waited for while its flush makes progress (RecallDeadline). One that is silent or overdue may
// still commit later, unless another session has written the file meanwhile (Errc::overtaken).
//
// Owner: TreeService. Thread: the Runtime's.
// Errors: busy when holders have not let go in time, and their leases have not run out.
// Requests may come late or twice. So a lease ends only by a request that names its own incarnation, or by time.
// Limits: kLeasesMax inodes of an incarnation; when there are more the mount begins another.

#include <map>
#include <ranges>
#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/sessions/session_table.h"
#include "daemon/node/sessions/shared_directories.h"
#include "daemon/node/shared/soft_state.h"
#include "proto/base/tunable.h"
#include "proto/client/leases.h"
#include "proto/client/recall.h"
#include "proto/client/session/safety_timeouts.h"

namespace chordfs {

static_assert(kLeaseHold <= (kLeaseTicks - 1) * kRaftTick, "a new leader outwaits the leases of the last one");
TUNABLE(std::size_t, kLeasesMax, 200'000, 16);

/// What has become of a recall. Of several, the last in this order counts.
enum class Recalled : std::uint8_t {
  returned,
  silent,   ///< The holder has no lease, and cannot be asked.
  overdue,  ///< It lives, but its flush makes no progress.
  pending,
};

/// When a recall stops waiting. There is no limit while the holder's flush makes progress.
struct RecallDeadline {
  Duration silence = kWriterGrace;  ///< For a holder without a lease.
  Duration stall = kFlushStallMax;  ///< Since the recall, or the last progress.
};

class Leases {
 public:
  /// Names the leases that one mount has from this node, until all of them have run out. 0: none.
  using Incarnation = std::uint64_t;

  Leases(Runtime& runtime, Arcs& arcs, const Client& client, SessionTable& sessions, OpenFiles& open_files)
      : runtime_(runtime), arcs_(arcs), client_(client), sessions_(sessions), opens_(open_files) {}

  awaitable<Result<Reply>> renew(wire::RenewLeases request, Duration hold = kLeaseRound);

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

  /// Asks the session for something back, unless that is under way. After `pending`, wait_for_letting_go() and call
  /// this again; the wait outlasts the request that began it. `epoch` tells one delegation of an inode from the next.
  Recalled recall(Session session, Recall what, std::uint64_t epoch = 0, RecallDeadline deadline = {});
  /// Recalls a kind without an inode from all these sessions, and waits until none is pending, or `until`.
  awaitable<Recalled> recall_from_all(std::set<Session> sessions, RecallKind kind, RecallDeadline deadline, Time until);
  /// The arc has taken a change of the session's locks on the file, so their recall is not stuck.
  void note_locks_changed(Session session, std::uint64_t ino);
  /// Returns the sessions that have a lease here, or had one within `silence`.
  std::set<Session> holders(Duration silence) const;
  /// Waits until a mount has let go of something, but only for a moment.
  awaitable<void> wait_for_letting_go();
  void wake_waiters() { let_go_.notify_all(); }
  /// Returns when the mounts that had leases from the arc's previous leader have had time to find this one.
  Time mounts_known_from(ArcNumber arc) const;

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
  /// Checks what takes time for each mount, and in a build with tests also what takes time for each lease.
  void check_invariants() const;

 private:
  awaitable<Result<void>> recall_leases(ArcNumber arc, std::set<std::uint64_t> inos, Changer changer, bool unlinks,
                                        Time until);

  struct Sent {
    std::uint64_t number = 0;
    Recall recall;
  };
  struct Holder {
    Session session = 0;
    std::uint64_t generation = 0;
    Time renewed{};
    bool full = false;
    bool knows_unleased = false, knows_releases = false;
    std::uint64_t grants = 0;
    std::uint64_t told = 0;                       ///< The last recall that it has heard of.
    std::map<std::uint64_t, std::uint64_t> inos;  ///< By inode: the number of the grant.
    std::map<std::uint64_t, Sent> recalled;       ///< By Recall::subject(), until the mount has let go.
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
  struct WaitKey {
    Session session = 0;
    std::uint64_t subject = 0;
    RecallKind kind = {};
    std::uint64_t epoch = 0;
    friend auto operator<=>(const WaitKey&, const WaitKey&) = default;
  };
  struct Wait {
    /// Only the answer to a recall with a higher number counts: the mount may have got the delegation after an earlier
    /// one.
    std::uint64_t after = 0;
    Time sent{};
    Time progressed{};  ///< The wait began then, or the holder reported progress.
    Time polled{};
    bool is_returned = false;
  };
  using Waits = std::map<WaitKey, Wait>;

  /// Null: nothing can be granted to it.
  Holder* holder_for(Incarnation incarnation, std::size_t inodes);
  template <class Answer>
  void grant(Holder& holder, Incarnation incarnation, const std::vector<std::uint64_t>& inos, const Mark& mark,
             Time now, Answer& answer);
  /// A grant reads the clock once: a directory whose checks it has skipped as withheld must not be leased after all.
  bool is_withheld(const Holder& holder, std::uint64_t ino, Time now) const;
  void ask_back(Holder& holder, Recall recall);
  /// Sends the recall to each incarnation of the session that lacks it. Returns false if none can be asked.
  bool deliver(Session session, Recall recall, const Wait& wait);
  bool is_silent(Session session, Recall recall, Duration grace);
  std::vector<Incarnation> incarnations_of(Session session) const;
  bool is_flushing(Session session) const;
  /// Ends the leases whose recall a live mount has not answered, so that others get at the inode.
  void revoke(Session session, std::uint64_t ino);
  void note_returned(Session session, const Sent& sent);
  void note_progress(const wire::RenewLeases& renewal, Time came);
  void expire_waits();
  std::ranges::subrange<Waits::iterator> waits_for(Session session, std::uint64_t subject);
  bool runs(const Holder& holder) const { return runtime_.now() < holder.renewed + kLeaseHold; }
  void let_go(Incarnation incarnation, Holder& holder, std::uint64_t ino);
  /// The mount has said that it uses none of them.
  void end(Incarnation incarnation);
  void note_change(ArcState& state, std::uint64_t ino);

  Runtime& runtime_;
  Arcs& arcs_;
  const Client& client_;
  SessionTable& sessions_;
  OpenFiles& opens_;
  std::map<Incarnation, std::shared_ptr<Holder>> holders_;
  std::set<std::pair<Session, Incarnation>> by_session_;
  std::map<std::uint64_t, std::set<Incarnation>> held_;  ///< By inode.
  std::map<ArcNumber, ArcState> states_;
  SharedDirectories shared_;
  Waits waits_;
  std::uint64_t changes_ = 0, recalls_ = 0, epochs_ = 0;
  Signal let_go_;
};

}  // namespace chordfs
