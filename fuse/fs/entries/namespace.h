#pragma once
// Namespace: everything that changes a directory. Each operation is one transaction. It is planned from what stands
// under the names that it changes, at first as this mount remembers them (hints). If an arc finds something else there,
// the names are looked up and the operation is planned anew, for as long as other mounts keep changing them.
// Owner: FileSystem. Thread: the Runtime's. Errors: those of POSIX, decided by what stood there at one moment.

#include <set>

#include "fuse/fs/core/core.h"
#include "fuse/fs/data/attributes.h"
#include "fuse/fs/data/quotas.h"
#include "fuse/fs/data/write_behind.h"
#include "fuse/fs/entries/plan.h"

namespace chordfs::fs {

class Namespace {
 public:
  Namespace(Core& core, WriteBehind& writes, Attributes& attributes, Quotas& quotas)
      : core_(core), writes_(writes), attributes_(attributes), quotas_(quotas) {}

  /// `opens`: the session has it open from the first moment.
  enum class Make { closed, opens };
  awaitable<Result<wire::Attr>> make(EntryPlace place, NewObject object, Caller caller, Make how, CallNumber call);
  awaitable<Result<wire::Attr>> link(Ino ino, EntryPlace place, CallNumber call);
  awaitable<Result<void>> restore(Removed removed, EntryPlace place);
  awaitable<Result<void>> remove(EntryPlace place, wire::UnlinkInode::Kind kind, Caller remover, MayRemove may,
                                 CallNumber call);
  /// `whiteout`: see FileSystem.
  awaitable<Result<void>> rename(RenameAsk ask, Caller remover, MayRemove may, std::optional<Caller> whiteout,
                                 CallNumber call);
  /// Returns true if the inode has both names at one moment, which two lookups cannot show.
  awaitable<Result<bool>> has_both_names(Ino ino, EntryPlace one, EntryPlace other) {
    return has_both_names(ino, std::move(one), std::move(other), nullptr);
  }
  void bypass_trash() { uses_trash_ = false; }
  void link_without_charge() { charges_links_ = false; }

 private:
  enum class Trust { hints, nothing };
  enum class Outcome { done, plan_again };
  class Attempts;

  awaitable<Result<Found>> believe(EntryPlace place, Trust trust);
  awaitable<Result<DirectoryTraits>> traits(Ino dir);
  /// The mode and the access control lists of a new object.
  static Result<void> hand_down(const DirectoryTraits& parent, std::uint32_t umask, wire::Inode& inode);
  /// The new inode, complete but for its number.
  awaitable<Result<wire::Inode>> new_inode(Ino dir, NewObject object, Caller caller);
  ArcNumber arc_for(const EntryPlace& place, wire::FileType type);
  bool has_paid_for_departure(Ino dir);
  void count_in_tree(Ino dir, Ino made, wire::FileType type);
  /// Chooses the inode's number, and makes it together with its name.
  awaitable<Result<wire::Attr>> make_inode(EntryPlace place, wire::Inode inode, Make how, CallNumber call);
  awaitable<Result<wire::Attr>> make_unnamed(Ino dir, wire::Inode inode, CallNumber call);
  awaitable<Result<void>> send_contents(Ino ino);
  /// Gives a further name to an inode. `plan` is called again when the directory turns out to be partitioned.
  awaitable<Result<wire::Answer>> add_name(EntryPlace place, Found what, std::function<wire::Transaction()> plan,
                                           CallNumber call);
  /// Carries a plan out. `gone`: the inode whose name it takes away, if any; the arc is told if it is open here, and
  /// keeps it.
  awaitable<Result<Outcome>> carry_out(Result<wire::Transaction> plan, Ino gone, Purpose purpose);
  /// Tells the arc in the background that a file without a name is open. A change in the journal does not say so, and
  /// the mount may be cut off before its next renewal.
  void assert_open(Ino ino);
  awaitable<Result<bool>> has_both_names(Ino ino, EntryPlace one, EntryPlace other, Attempts* attempts);
  awaitable<Result<void>> check_ancestors(RenameAsk ask, Found source, Found target);
  /// Returns when no other mount can change the new name while the kernel still caches it.
  awaitable<void> cover_moved_dentry(Ino ino, Ino from, EntryPlace to);
  awaitable<Result<bool>> lies_below(Ino dir, Ino ancestor);

  awaitable<Result<void>> check_not_snapshots(const EntryPlace& place);
  wire::Remover remover_of(const Caller& caller, Ino removed);

  static constexpr std::size_t kCreatorsMax = 4096;

  /// These processes and users have made the newest inodes. A file server is one process for all its users.
  Lru<Ino, std::pair<std::uint32_t, std::uint32_t>> creators_{kCreatorsMax};
  /// A new directory shares its parent's count of inodes for as long as it stays in the parent's arc.
  Lru<Ino, std::shared_ptr<std::size_t>> tree_sizes_{kCreatorsMax};
  std::size_t files_since_departure_ = 0, directories_since_departure_ = 0;
  Core& core_;
  WriteBehind& writes_;
  Attributes& attributes_;
  Quotas& quotas_;
  bool uses_trash_ = true, charges_links_ = true;
  std::set<ArcNumber> links_unnamed_;  ///< These arcs are known to support O_TMPFILE.
};

}  // namespace chordfs::fs
