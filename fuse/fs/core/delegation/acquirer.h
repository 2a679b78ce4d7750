#pragma once
// DelegationAcquirer decides when a mount requests the delegation of a directory, requests it, and loads the records
// that it covers. A mount wants the directories in which it keeps changing things (policy.h), and those that a program
// is likely to reach next.
//
// Owner: Delegations. Thread: the Runtime's. Errors: none; without a delegation a change goes to its arc.

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "fuse/fs/cache/answers.h"
#include "fuse/fs/cache/delegated_records.h"
#include "fuse/fs/core/delegation/journal.h"
#include "fuse/fs/core/delegation/policy.h"
#include "fuse/fs/core/inode_table.h"
#include "fuse/fs/core/mount_session.h"

namespace chordfs::fs {

class MetadataStore;

class DelegationAcquirer {
 public:
  /// All of these outlive the DelegationAcquirer.
  struct Parts {
    Client& client;
    TaskGroup& tasks;
    DelegatedRecords& records;
    Answers& answers;
    InodeTable& inodes;
    MountSession& session;
    MetadataStore& metadata;
    Journal& journal;
    DelegationPolicy& policy;
  };
  struct Hooks {
    /// Confirms the delegations that the mount holds in the arc already, if their lease has lapsed.
    std::function<awaitable<void>(ArcNumber)> revalidate;
    /// Records were added. This returns the grants that were not used, and others if the records take too much memory.
    std::function<void(DelegatedRecords::Dropped unused)> loaded;
  };
  DelegationAcquirer(const Parts& parts, Hooks hooks);

  /// Without this call the mount acquires no delegation, and every change waits for its arc (-o dirsync).
  void enable() { enabled_ = true; }
  bool is_enabled() const { return enabled_; }
  void suspend_for(Duration time) { suspended_until_ = client_.runtime().now() + time; }
  /// Waits a moment for the grants that were requested in the background.
  awaitable<void> wait_for_background();

  /// Returns true if this mount holds the directory's delegation, or will request it with its next change there.
  bool is_likely_held(Ino dir) { return holds(dir) || (is_on_a_run() && may_acquire() && policy_.may_speculate(dir)); }
  /// Acquires the delegations that would let the transaction be applied locally.
  awaitable<void> acquire_for(const wire::Transaction& wanted);
  /// Keeps the record of a directory that this mount has just made, for a later acquire_new().
  void note_new_directory(wire::Inode directory);
  /// Tries to get the delegation of such a directory, before the first entry is made in it. Rings of every level since
  /// 6 grant this.
  awaitable<void> acquire_new(Ino dir);
  /// A program that lists a directory in the middle of many changes is walking a tree, so this requests the
  /// subdirectories. The grant also brings the attributes that the listing needs. Those of the next directories are
  /// requested in the background, while the program works on this one.
  awaitable<void> before_listing(Ino dir);
  /// A program that opens one small file of a delegated directory after another gets their data by the page. Reads and
  /// writes of these files are then local.
  awaitable<void> before_open(Ino file);
  void note_local_change() { ++local_in_a_row_; }
  /// A change of a directory has gone to its arc, or the last delegation was returned.
  void end_run() { local_in_a_row_ = 0; }

  // ---- A grant and a transaction on one inode exclude each other ----

  bool is_acquiring(Ino dir) const { return acquiring_.contains(dir); }
  bool is_acquiring(const wire::Transaction& transaction) const;
  /// Returns when some request or transaction has ended.
  awaitable<void> wait_for_change() { return changed_.wait(); }

  /// From begin() until this object ends, a transaction is in flight to the arcs, and no delegation is acquired for its
  /// inodes.
  class ArcChange {
   public:
    explicit ArcChange(DelegationAcquirer& acquirer) : acquirer_(acquirer) {}
    ~ArcChange();
    ArcChange(const ArcChange&) = delete;
    void begin(const wire::Transaction& transaction);

   private:
    DelegationAcquirer& acquirer_;
    std::vector<std::multiset<Ino>::iterator> inos_;
  };

 private:
  static constexpr std::size_t kDirectoriesMax = 1000;

  /// While this object lives, delegations of these inodes are being acquired, and other calls on them wait.
  class Acquiring {
   public:
    Acquiring(DelegationAcquirer& acquirer, std::vector<Ino> inos) : acquirer_(acquirer), inos_(std::move(inos)) {
      acquirer_.acquiring_.insert(inos_.begin(), inos_.end());
    }
    ~Acquiring() {
      for (auto ino : inos_) acquirer_.acquiring_.erase(acquirer_.acquiring_.find(ino));
      acquirer_.changed_.notify_all();
    }
    Acquiring(const Acquiring&) = delete;

   private:
    DelegationAcquirer& acquirer_;
    const std::vector<Ino> inos_;
  };
  /// Records that were read after this moment are outdated if this mount has changed their inode since.
  struct ReadStart {
    Answers::Asked asked = 0;
    Journal::Position sent = 0;
  };

  /// Makes an inode that the transaction changes locally available, if that is worthwhile.
  awaitable<void> acquire_inode(Ino ino, bool by_name);
  /// Counts a change, and requests the delegation when the policy says so. `siblings` are requested speculatively.
  awaitable<void> acquire(Ino dir, bool more_expected, std::vector<Ino> siblings = {});
  /// Requests the first directory if it has no more than `entries_max` entries, and the others speculatively: only if
  /// they are small and no other mount uses them. With 0 all are speculative.
  awaitable<void> request(std::vector<Ino> dirs, std::uint32_t entries_max);
  /// Requests those of the directories speculatively that are worth it. All are in one arc.
  awaitable<void> guess(std::vector<Ino> dirs);
  awaitable<void> acquire_ahead(std::vector<Ino> dirs);
  awaitable<std::vector<Ino>> siblings_of(wire::Attr dir);
  bool is_worth_a_guess(Ino dir);
  std::size_t guesses_earned() const;
  /// Reads the rest of a directory that was granted. Returns false if the delegation cannot be used.
  awaitable<bool> install(wire::Attr granted, std::optional<wire::DelegatedPage> page, std::uint64_t lease,
                          ReadStart start);
  /// Loads the page that begins with this file. `read` says what the page is to contain.
  awaitable<void> load_file(wire::Attr file, wire::ReadDelegated read);
  awaitable<std::optional<wire::DelegatedPage>> read_page(Ino dir, wire::ReadDelegated read);
  /// `wanted` is added even if it is open.
  void add_files(const wire::DelegatedPage& page, ReadStart start, Ino wanted);
  ReadStart begin_read(Ino dir) const { return {answers_.asking(), journal_.sent(client_.arc_of_ino(dir))}; }
  bool holds(Ino dir) const { return records_.holds(dir); }
  bool may_acquire() const;
  /// Returns true if programs have just worked through a delegated directory, and are likely to go on with another.
  bool is_on_a_run() const { return local_in_a_row_ >= DelegationPolicy::kChangesToPayOff; }

  Client& client_;
  TaskGroup& tasks_;
  DelegatedRecords& records_;
  Answers& answers_;
  InodeTable& inodes_;
  MountSession& session_;
  MetadataStore& metadata_;
  Journal& journal_;
  DelegationPolicy& policy_;
  const Hooks hooks_;

  bool enabled_ = false;
  Time suspended_until_{};
  Time old_ring_until_{};  ///< The ring delegates only new directories, but it may be upgraded meanwhile.
  Lru<Ino, wire::Inode> new_directories_{kDirectoriesMax};
  Ino last_opened_in_ = 0;            ///< A file without its inline data was last opened in this directory.
  std::uint64_t local_in_a_row_ = 0;  ///< So many changes were applied locally since the last synchronous one.
  bool is_acquiring_ahead_ = false;
  std::multiset<Ino> acquiring_;
  std::multiset<Ino> changing_;  ///< Transactions on these inodes are in flight to the arcs.
  Signal changed_;               ///< This is notified when an inode leaves one of the two sets.
};

}  // namespace chordfs::fs
