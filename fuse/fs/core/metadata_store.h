#pragma once
// The MetadataStore is the one way to read and change metadata. It alone chooses where a request goes: to a snapshot,
// to the local records of a delegation, to the cache of leased answers, or to the arc.
//
// Owner: Core. Thread: the Runtime's. Errors: those of Client; read_only for a change in a snapshot.

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "fuse/fs/cache/partitions.h"
#include "fuse/fs/cache/snapshots.h"
#include "fuse/fs/core/abandoned_calls.h"
#include "fuse/fs/core/attribute_cache.h"
#include "fuse/fs/core/delegation/delegations.h"
#include "fuse/fs/core/transactions.h"

namespace chordfs::fs {

/// A change is planned again up to so many times when the state that it was planned from has changed.
inline constexpr int kPlansMax = 8;

enum class GetInode { plain, opens, with_xattrs };

class MetadataStore {
 public:
  /// All of these outlive the MetadataStore.
  struct Parts {
    Client& client;
    Memos& memos;
    Partitions& partitions;
    Answers& answers;
    KernelCache& kernel_cache;
    DirtyData& dirty;
    WritebackErrors& errors;
    AbandonedCalls& abandoned;
    AttributeCache& attrs;
    MountSession& session;
    Delegations& delegations;
  };
  MetadataStore(const Parts& parts, std::size_t snapshot_cache_bytes)
      : client_(parts.client),
        memos_(parts.memos),
        partitions_(parts.partitions),
        answers_(parts.answers),
        kernel_cache_(parts.kernel_cache),
        dirty_(parts.dirty),
        errors_(parts.errors),
        abandoned_(parts.abandoned),
        attrs_(parts.attrs),
        session_(parts.session),
        delegations_(parts.delegations),
        snapshots_(parts.client, parts.memos, snapshot_cache_bytes) {}

  /// Applies a change as Client::transact() does. If the session has expired, it is applied in a new one.
  awaitable<Result<wire::Answer>> transact(wire::Transaction transaction, Ino opened = 0, Purpose purpose = {});
  /// Commits file data. That fails if the session has expired, because its blocks belong to the old session.
  awaitable<Result<wire::Answer>> transact_data(wire::Transaction transaction, Purpose purpose = {});
  awaitable<Result<wire::Answer>> transact_step(wire::Step step, Ino ino, Purpose purpose = {});

  /// Returns when the usage of all directories contains this mount's changes. That needs no message if there are none.
  awaitable<Result<void>> settle_own_changes();

  /// Returns the answer if that needs no message. Otherwise it returns nothing, and the caller uses ask().
  std::optional<Result<wire::QueryAnswer>> cached(const wire::Query& query);
  /// Answers a query about this inode, or about the entries of this directory.
  awaitable<Result<wire::QueryAnswer>> ask(Ino ino, wire::Query query);
  awaitable<Result<wire::QueryAnswer>> get_inode(Ino ino, GetInode how);
  awaitable<Result<wire::Attr>> get_attr(Ino ino);
  /// Returns the parent of a cached directory, or 0.
  Ino parent_of(Ino dir);

  /// Returns true if answers about the directory would be cached under a lease, so that prefetching pays.
  bool is_leased(Ino dir) const;
  /// Returns how long the kernel may cache these attributes, and the dentry `name` in `dir`.
  Duration kernel_timeout(const wire::Attr& attr, Ino dir, const std::string& name);

  /// Returns true for DIR/.snapshots and all inodes below it.
  bool is_read_only(Ino ino) const { return snapshots_.has(ino); }
  /// Returns the attributes of the directory's .snapshots.
  wire::Attr snapshots_of(Ino dir) { return snapshots_.list_of(dir); }
  /// Returns the live inode of which this one is a snapshot.
  Ino origin_of(Ino ino) const { return snapshots_.origin_of(ino); }
  SnapshotCut snapshot_of(Ino ino) const { return snapshots_.snapshot_of(ino); }
  Ino st_ino_of(Ino ino) const { return snapshots_.st_ino_of(ino); }
  void forget_snapshot_inodes(const std::function<bool(Ino)>& is_in_use) { snapshots_.tidy(is_in_use); }

 private:
  /// This fails with session_closed also if the session was replaced while the change waited for its turn.
  /// Repeats the transaction if it meets a revocation of locks that no program has relied on.
  awaitable<Result<wire::Answer>> change(wire::Transaction& transaction, Ino opened, Purpose purpose);
  awaitable<Result<wire::Answer>> change_once(const wire::Transaction& transaction, Ino opened, Purpose purpose);
  /// Sends the transaction to the arcs, and keeps a handoff record of it until they have answered.
  awaitable<Result<wire::Answer>> send(const wire::Transaction& transaction, Ino opened, Purpose purpose);
  bool changes_snapshot(const wire::Transaction& transaction) const;
  ArcNumber arc_of(Ino ino, const wire::Query& query);

  Client& client_;
  Memos& memos_;
  Partitions& partitions_;
  Answers& answers_;
  KernelCache& kernel_cache_;
  DirtyData& dirty_;
  WritebackErrors& errors_;
  AbandonedCalls& abandoned_;
  AttributeCache& attrs_;
  MountSession& session_;
  Delegations& delegations_;
  Snapshots snapshots_;
  std::set<ArcNumber> unsettled_;  ///< This mount has changed these arcs since settle_own_changes().
  Semaphore settling_{1};
};

}  // namespace chordfs::fs
