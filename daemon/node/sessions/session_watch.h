#pragma once
// SessionWatch: which sessions the arcs led here know of, and which of them have ended.
//
// The home of a session is the arc that its number lies in. There the mount says every few seconds that it lives.
// After kSessionTtl of silence the session of a command, or of a mount that was mounted again, is closed. That of a
// mount stays open until the ring's session timeout, as with a courteous NFSv4 server: it loses only its quota grants,
// and the locks that others want (lock_revoker.h). Any other arc in which the session did something fences it once it
// is closed: nothing of it can commit in that arc any more, and what it held there is free. The leader asks the home
// every few seconds about a session that is at work. About an idle one it asks when there is news (leader_news.h), and
// every ten minutes.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction. Errors stay inside, but for
// verify(): what failed is tried again in the next round.

#include <map>
#include <set>
#include <span>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/sessions/leader_news.h"
#include "daemon/node/sessions/lock_service.h"
#include "daemon/node/sessions/session_table.h"
#include "daemon/node/shared/chores.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "daemon/node/shared/settings_watch.h"
#include "daemon/node/shared/soft_state.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class SessionWatch final : public LeaderJob {
 public:
  /// What a fenced session had is removed from `open_files` and `locks`.
  SessionWatch(Runtime& runtime, Arcs& arcs, RingClient& client, const Chores& chores, SessionTable& table,
               OpenFiles& open_files, LockService& locks, const SettingsWatch& settings, LeaderNews& news,
               Propose propose);

  void start() override;
  awaitable<void> stop() override;

  /// This node began to lead the arc: what was known of it before counts no more.
  void began_to_lead(ArcNumber arc) override {
    table_.drop(arc);
    absences_checked_.erase(arc);
    watched_.erase(arc);
  }
  /// Looks whether the arc has any sessions, which are then watched.
  awaitable<void> look_for_sessions(ArcNumber arc);
  /// As with NFSv4's client ID, a new mount of the same host and directory shows that the earlier one will not return,
  /// so its session expires like a command's. If it lives after all, its next renewal undoes this.
  void supersede(Session session);
  /// Does so again for a former leader that may not have seen them expire. Call it after look_for_sessions(), with the
  /// ring's time.
  awaitable<void> look_for_superseded(ArcNumber arc, std::int64_t now);
  /// A session begins, ends or does something in the arc.
  void expect(ArcNumber arc, Session session = 0);
  /// The mount of a session whose home is led here lives: it said so at that time.
  void heard(Session session, Time at, bool is_transient, std::span<const ArcNumber> open_arcs = {});
  /// Adds what only the leader of the session's home knows to its SessionState.
  void describe(Session session, wire::QueryAnswer& state) const;
  /// Returns true unless every session that had the inode open is known to have closed it. Their homes are asked in
  /// the background.
  bool may_be_open(ArcNumber arc, std::uint64_t ino);
  /// Returns true if a session of the arc may have open files that it has named only to an earlier leader.
  awaitable<bool> may_lack_opens(ArcNumber arc);
  /// Makes the part end the quota grants of silent sessions.
  void end_silent_grants(Session session, wire::Part& part);

  /// The session is open, as far as the arc knows; its home is asked the first time. session_closed: it has ended.
  awaitable<Result<void>> verify(ArcNumber arc, Session session);
  /// The same without asking the session's home. False: this node does not know.
  bool is_verified(ArcNumber arc, Session session) const;
  /// Others wait for what this session holds in the arc: looks at once whether it has ended.
  void doubt(ArcNumber arc, Session session);
  /// Returns true if the session's home has said that it is closed. Otherwise the home is asked in the background.
  bool is_closed(Session session);
  /// Asks the session's home. True: the session has ended, and is fenced in the arc.
  awaitable<bool> fence_if_closed(ArcNumber arc, Session session);

  /// Notes a session's promise about its blocks. It holds for ever, whoever has passed it on.
  void note_low_water_mark(Session session, std::uint64_t number);
  /// Returns 0 if none was heard lately. fence_if_closed() fetches it from the session's home.
  std::uint64_t low_water_mark(Session session) const;

  /// Since when this node has led the arc and kept up with its messages. Earlier silence proves nothing.
  Time listening_since(ArcNumber arc) const;
  void tick() override;

 private:
  struct Watched {
    Time looked{}, listed = Time::min();
    Time changes_until{};  ///< The list may change until then.
    std::vector<Session> sessions;
  };

  awaitable<void> rounds();
  /// Returns true if the last answer of the session's home still holds for the arc.
  bool is_known(ArcNumber arc, Session session);
  void note_silence(ArcNumber arc, Session session);
  awaitable<void> look_at_all(ArcNumber arc);
  /// Asks the session's home.
  awaitable<Result<wire::QueryAnswer>> state_of(Session session);
  Duration silence(Session session) const;
  bool is_expired(Session session, std::uint32_t level) const;
  /// Asks the session's home in the background, unless that was done within `pause`.
  void probe_later(Session session, Duration pause);
  void forget_closed_files();
  awaitable<bool> knows_opens(ArcNumber arc, Session session);
  awaitable<void> probe(Session session);
  awaitable<void> fence_in_doubt(ArcNumber arc, Session session);
  awaitable<void> close_if_expired(ArcNumber arc, Session session);
  awaitable<void> fence(ArcNumber arc, Session session, wire::ClosedSessions closed = {});

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const Chores& chores_;
  SessionTable& table_;
  OpenFiles& open_files_;
  LockService& locks_;
  const SettingsWatch& settings_;
  LeaderNews& news_;
  const Propose propose_;
  std::map<ArcNumber, Watched> watched_;  ///< Arcs with sessions.
  std::set<Session> closing_;
  /// Some session of each arc was absent at this time. With Time::max() none was.
  std::map<ArcNumber, Time> absences_checked_;
  TaskGroup tasks_;
};

}  // namespace chordfs
