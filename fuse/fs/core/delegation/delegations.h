#pragma once
// Delegations acquires and returns directory delegations, as NFSv4 has them. While this mount holds one, it applies
// changes of the directory to its own copy of the records (cache/owned.h), and the Journal writes them back.
//
// A mount acquires the delegation of a directory that it has made, and of an old one that a program is emptying. It
// returns it when the arc recalls it, or when a transaction needs an inode that it does not cover.
//
// Owner: Core. Thread: the Runtime's. Errors: those of Client and Journal.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/cache/answers.h"
#include "fuse/fs/cache/believed.h"
#include "fuse/fs/cache/owned.h"
#include "fuse/fs/core/delegation/journal.h"
#include "fuse/fs/core/mount_session.h"

namespace chordfs::fs {

class MetadataStore;

class Delegations {
 public:
  /// All of these outlive the Delegations.
  struct Parts {
    Client& client;
    TaskGroup& tasks;
    Memos& memos;
    Outcomes& outcomes;
    Owned& owned;
    Answers& answers;
    Believed& believed;
    InodeTable& inodes;
    DirtyData& dirty;
    MountSession& session;
    MetadataStore& metadata;
  };
  explicit Delegations(const Parts& parts);

  /// Without this call the mount acquires no delegation, and every change waits for its arc (-o dirsync).
  void enable() { enabled_ = true; }
  bool is_enabled() const { return enabled_; }
  /// Takes over the journal of a crashed process. That process's delegations are not taken over.
  void resume();
  /// Drops all delegations without telling the arcs, because the session has expired.
  void forget_all();

  bool holds(Ino dir) const { return owned_.owns(dir); }
  /// Keeps the record of a directory that this mount has just made, for a later acquire().
  void note_new_directory(wire::Inode directory);
  /// Tries to get the delegation of such a directory, before the first entry is made in it.
  awaitable<void> acquire(Ino dir);
  /// Another mount needs this inode. Returns true if the journal must be flushed before the recall is answered.
  bool recall(Ino ino);
  /// The last handle of the inode was closed.
  void note_closed(Ino ino) { owned_.closed(ino); }

  // ---- The journal ----

  const Journal& journal() const { return journal_; }
  /// The function runs before each batch leaves, and may add changes to it.
  void before_each_batch(std::function<void()> call) { before_batch_ = std::move(call); }
  /// Returns when the arcs have all acknowledged changes. An arc without a majority is waited for only if it is
  /// `needed`. Lost changes are no error here, because their programs learn of them at fsync(2).
  awaitable<Result<void>> flush_arcs(Journal::ArcSet needed) { return journal_.flush(std::move(needed)); }
  awaitable<Result<void>> flush(Ino needed) { return flush_arcs({client_.arc_of_ino(needed)}); }
  awaitable<Result<void>> flush() { return flush_arcs({}); }
  /// Flushes for fsync(2), and reports lost changes of this inode.
  awaitable<Result<void>> sync(Ino ino) { return journal_.sync(ino); }
  /// Waits until the arcs have the changes of the crashed process, and fails if any was lost.
  awaitable<Result<void>> inherited_committed() { return journal_.inherited_committed(); }
  /// Returns all delegations and flushes the journal, before the session ends. An error says what is lost.
  awaitable<Result<void>> flush_for_unmount();

  // ---- For the MetadataStore ----

  /// While this object lives, a transaction is in flight to the arcs, and no delegation is acquired for its inodes.
  class ArcChange {
   public:
    explicit ArcChange(Delegations& delegations) : delegations_(delegations) {}
    ~ArcChange();
    ArcChange(const ArcChange&) = delete;
    /// Call this once the arcs have answered. It ends the reservations of the files that the transaction touched.
    void release_reserved() { delegations_.release(std::move(reserved_)); }

   private:
    friend class Delegations;
    Delegations& delegations_;
    std::vector<std::multiset<Ino>::iterator> inos_;
    Owned::GivenUp reserved_;
  };

  /// Returns false if prepare() has nothing to do.
  bool is_in_use() const { return enabled_ || has_forgotten_; }
  /// Acquires the delegations that would let the transaction be applied locally, and ends those that would block it.
  awaitable<void> prepare(const wire::Transaction& transaction) {
    if (enabled_) co_await acquire_for(transaction);
    if (has_forgotten_) co_await end_forgotten(transaction);
  }
  /// Applies the transaction locally if delegations cover all of it. Otherwise this returns the delegations that it
  /// touches, flushes the journal and returns nothing; the caller then sends it to the arcs.
  awaitable<std::optional<Result<wire::Answer>>> apply(const wire::Transaction& transaction, Purpose purpose,
                                                       ArcChange& change);
  /// Answers the query from the local records. Returns nothing if no delegation covers it.
  awaitable<std::optional<Result<wire::QueryAnswer>>> answer(const wire::Query& query);
  /// Returns true if an arc's answer shows an inode that the journal has changed after the position `sent`.
  bool tells_of_change_since(const wire::QueryAnswer& answer, Journal::Position sent) const;

 private:
  static constexpr std::size_t kDirectoriesMax = 1000;

  /// This counts the entries that this mount has removed from a directory without holding its delegation.
  struct Removals {
    std::uint64_t count = 0;
    Time from{};  ///< The delegation is not requested before this time.
  };
  /// While this object lives, delegations of these inodes are being acquired, and other calls on them wait.
  class Acquiring {
   public:
    Acquiring(Delegations& delegations, std::vector<Ino> inos) : delegations_(delegations), inos_(std::move(inos)) {
      delegations_.acquiring_.insert(inos_.begin(), inos_.end());
    }
    ~Acquiring() {
      for (auto ino : inos_) delegations_.acquiring_.erase(delegations_.acquiring_.find(ino));
      delegations_.changed_.notify_all();
    }
    Acquiring(const Acquiring&) = delete;

   private:
    Delegations& delegations_;
    const std::vector<Ino> inos_;
  };
  struct Listing;

  // These are in acquiring.cc.
  awaitable<void> acquire_for(const wire::Transaction& wanted);
  awaitable<void> acquire_populated(Ino dir, const std::string& name);
  awaitable<void> acquire_empty(Ino dir);
  awaitable<void> reserve(Ino dir, const std::string& name);
  /// With a listing in `taken`, the same log entry also grants the directory's delegation.
  awaitable<void> reserve(Ino dir, std::vector<Ino> inos, std::optional<Listing> taken);

  bool is_acquiring(const wire::Transaction& transaction) const;
  awaitable<std::optional<Result<wire::Answer>>> apply_locally(const wire::Transaction& wanted, Purpose purpose);
  /// Asks the arc whether this mount still holds its delegations there. If not, they are dropped, with the error
  /// `overtaken`.
  awaitable<Result<void>> confirm(ArcNumber arc);
  /// Confirms the delegations in this arc if its lease had run out and another was granted since.
  awaitable<void> revalidate(ArcNumber arc);
  /// Returns the delegations that the transaction touches, and flushes. `later` gets the reservations to end
  /// afterwards.
  awaitable<Result<void>> release_concerned(const wire::Transaction& transaction, Owned::GivenUp& later);
  void release(Owned::GivenUp given_up);
  /// Returns all delegations and takes none for a while, so that programs get ENOSPC at once when disks are nearly
  /// full.
  void suspend();
  /// A transaction over several arcs cannot change a delegated directory, not even for the holder. So this ends the
  /// delegations that the arcs still record for this session and that this process has dropped.
  awaitable<void> end_forgotten(const wire::Transaction& transaction);
  void handle_loss(const Journal::Loss& loss);

  Client& client_;
  Outcomes& outcomes_;
  Owned& owned_;
  Answers& answers_;
  Believed& believed_;
  InodeTable& inodes_;
  DirtyData& dirty_;
  MountSession& session_;
  MetadataStore& metadata_;

  bool enabled_ = false;
  bool has_forgotten_ = false;  ///< Arcs may record delegations of this session that this process does not know.
  Time suspended_until_{};
  Lru<Ino, wire::Inode> new_directories_{kDirectoriesMax};
  Lru<Ino, Removals> removals_{kDirectoriesMax};
  std::multiset<Ino> acquiring_;
  std::multiset<Ino> changing_;  ///< Transactions on these inodes are in flight to the arcs.
  Signal changed_;               ///< This is notified when an inode leaves one of the two sets.
  std::map<ArcNumber, Semaphore> revalidating_;
  std::function<void()> before_batch_ = [] {};
  Journal journal_;
  std::uint64_t journal_losses_ = 0;
};

}  // namespace chordfs::fs
