#pragma once
// Failures checks that the manual allows each error of one mount's calls (W4) and each loss that it reports (W16), and
// that fsync reports such a loss. Owner: the mount's Client. Thread: the world's. Errors: to RingWorld::violation.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "tools/sim/swarm/mount.h"
#include "tools/sim/swarm/oracle/model.h"

namespace chordfs::swarm {

struct FailedCall {
  std::string what;
  Moment begun = 0;
  /// The call also reports what has gone wrong with these inodes since then. The inode 0 stands for all.
  std::vector<Ino> inodes = {};
  Moment reports_since = kNever;
  bool is_killed = false;
  std::uint64_t read_from = 0, read_to = 0;
};

class Failures {
 public:
  Failures(RingWorld& ring, Model& model, const Mount& mount)
      : ring_(ring), model_(model), incidents_(model.incidents()), mount_(mount) {}

  void check_error(const FailedCall& call, const Error& error);
  void check_loss(const Loss& loss);
  /// No program hears the error of such a write, so the mount reports it as a loss.
  void begin_page_write(Ino ino, Moment opened) { pages_[ino] = {"", model_.now(), {ino}, opened}; }
  void end_page_write(Ino ino) { pages_.erase(ino); }
  /// Call this after each fsync, with the inode 0 for one of the mount.
  void check_sync(Ino ino, Moment begun, Errc code);
  /// Returns when the last successful fsync began.
  Moment last_sync(Ino ino) { return inodes_[ino].synced; }

 private:
  struct InodeState {
    Moment lost = 0, synced = 0;
    Moment unreported = kNever;  ///< No fsync has failed after this loss.
  };

  bool is_allowed(const FailedCall& call, const Error& error);
  bool excuse_after_recovery(Ino ino);
  bool repeats_failed_read(const FailedCall& call);
  bool may_be_purged(Ino ino);
  bool is_allowed(const Loss& loss);
  const Incident* end_of_session() const;
  bool excuse(const Incident* incident, const Clause& clause, Ino ino) {
    return incidents_.excuse(incident, clause, mount_.id(), ino);
  }

  RingWorld& ring_;
  Model& model_;
  Incidents& incidents_;
  const Mount& mount_;
  std::map<Ino, InodeState> inodes_;
  std::map<Ino, FailedCall> pages_;
  std::multimap<Time, FailedCall> failed_reads_;
};

}  // namespace chordfs::swarm
