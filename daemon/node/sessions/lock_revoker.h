#pragma once
// The LockRevoker takes a file's locks from a silent mount when another mount wants one.
//
// A mount renews its locks with the leader of each arc in which it has some, and learns from the reply which were
// revoked. It then relies on the others for kSessionSureFor, which is less than any lock timeout. Two rules make that
// safe: a leader counts silence only from the start of its own term, and it confirms nothing to a session while a
// revocation of its locks may still be in the log. A mount that does not reach the leader renews through another node.
//
// Owner: TreeService. Thread: the Runtime's. Errors: busy from renew(); a revocation that fails is left to the next
// conflict.

#include <cstdint>
#include <set>
#include <utility>

#include "daemon/node/sessions/session_table.h"
#include "daemon/node/sessions/session_watch.h"

namespace chordfs {

class LockRevoker final : public LeaderJob {
 public:
  LockRevoker(Runtime& runtime, Arcs& arcs, const SessionWatch& sessions, SessionTable& table,
              const SettingsWatch& settings, LockService& locks, Propose propose)
      : runtime_(runtime),
        arcs_(arcs),
        sessions_(sessions),
        table_(table),
        settings_(settings),
        locks_(locks),
        propose_(std::move(propose)),
        tasks_(runtime) {}

  awaitable<void> stop() override;

  /// Call this before the session is granted a lock in the arc, or is told which of its locks were revoked.
  Result<void> renew(ArcNumber arc, Session session);
  /// Returns true if the holder is silent, and has no locks on the file any more.
  awaitable<bool> revoke_if_silent(ArcNumber arc, std::uint64_t ino, Session holder);
  /// Does the same in the background.
  void revoke_later_if_silent(ArcNumber arc, std::uint64_t ino, Session holder);

 private:
  using Holder = std::pair<ArcNumber, Session>;

  bool is_silent(ArcNumber arc, Session session) const;
  awaitable<void> revoke(ArcNumber arc, std::uint64_t ino, Session holder, OneShot<bool> revoked);

  Runtime& runtime_;
  Arcs& arcs_;
  const SessionWatch& sessions_;
  SessionTable& table_;
  const SettingsWatch& settings_;
  LockService& locks_;
  const Propose propose_;
  std::multiset<Holder> revoking_;
  TaskGroup tasks_;
};

}  // namespace chordfs
