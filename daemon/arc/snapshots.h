#pragma once
// Snapshots: the records of an arc for a replica that is too far behind for the log. The one behind fetches, page by
// page, from the leader, which serves them as they were at one moment and keeps its log from there on.
//
// A replica that has records stages the new ones beside them, so it stays usable if the leader dies meanwhile. Then it
// replaces them, which needs no other node and is finished after a crash. Only an empty replica, or one on a full disk,
// writes the pages in place. While records are replaced, `installing` stands on disk, and the replica is passive (it
// votes and acknowledges what its log holds, but neither applies nor campaigns).
// Owner: Arcs. Thread: the Runtime's. Errors of page(): busy (too many at once, or no such snapshot any more).

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "daemon/arc/arc.h"
#include "daemon/arc/snapshot_source.h"
#include "daemon/store/disk.h"
#include "proto/rpc/transport.h"
#include "proto/state/state_machine.h"

namespace chordfs {

class Snapshots {
 public:
  struct Hooks {
    CallReplica call;
    std::function<ArcPtr(ArcNumber)> find;
    std::function<void(const ArcPtr&)> touch;
    std::function<void(const ArcPtr&, Error)> damaged;
    std::function<void(Error)> fatal;
    /// Returns true if the disk has space for a second copy of an arc's records.
    std::function<bool()> has_space;
  };
  Snapshots(Runtime& runtime, Disk& disk, std::shared_ptr<const StateMachine> machine, Hooks hooks);

  awaitable<void> stop();

  awaitable<Result<Reply>> page(wire::ArcPageRequest request);
  /// Fetches the records from this leader, unless that is under way.
  void fetch(const ArcPtr& arc, const std::optional<Replica>& from);

  /// Returns those of the arcs that have staged records.
  awaitable<Result<std::set<ArcNumber>>> find_staged(std::vector<ArcNumber> arcs);

  /// Call this after a start. It installs staged records that are complete, and erases others.
  void resume(const ArcPtr& arc) { fetch(arc, std::nullopt); }

 private:
  /// A view of the records that another replica reads page by page.
  struct Open {
    ArcNumber arc = 0;
    std::shared_ptr<const RecordView> records;
    std::uint64_t index = 0, term = 0, view_index = 0, stable = 0;
    TermEnds term_ends;
    ArcView view;
    Time touched{};
  };
  awaitable<Result<std::uint64_t>> open(ArcPtr arc);
  void close_idle();
  enum class Into : std::uint8_t { stage, place };

  awaitable<void> run(ArcPtr arc, std::optional<Replica> from);
  awaitable<Result<void>> copy(ArcPtr arc, std::shared_ptr<Raft> raft, Replica from);
  awaitable<Result<void>> write_pages(ArcPtr arc, std::shared_ptr<Raft> raft, Replica from, wire::ArcPage page,
                                      Into into);
  awaitable<Result<void>> resume_staged(ArcPtr arc, std::shared_ptr<Raft> raft);
  awaitable<Result<void>> install_staged(ArcPtr arc, std::shared_ptr<Raft> raft, wire::ArcPage header);
  awaitable<Result<void>> erase_records(ArcPtr arc, std::shared_ptr<Raft> raft);
  awaitable<Result<void>> install(ArcPtr arc, std::shared_ptr<Raft> raft, wire::ArcPage header);
  awaitable<Result<void>> erase_staged(ArcNumber arc);
  awaitable<Result<wire::ArcPage>> ask(const Replica& from, wire::ArcPageRequest request);

  Runtime& runtime_;
  Disk& disk_;
  std::shared_ptr<const StateMachine> machine_;
  Hooks hooks_;
  std::map<std::uint64_t, std::shared_ptr<Open>> open_;
  Semaphore fetching_;
  TaskGroup tasks_;
};

}  // namespace chordfs
