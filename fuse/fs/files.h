#pragma once
// Files: handles. Opens and creates them, keeps the inode states they share, and lets go of both.
// Owner: FileSystem. Thread: the Runtime's. Errors: bad_handle for one that is not, or no longer, open.

#include <map>
#include <memory>

#include "fuse/fs/coherence.h"
#include "fuse/fs/core/inode/open_file.h"
#include "fuse/fs/data/copying.h"
#include "fuse/fs/data/directory_read_ahead.h"
#include "fuse/fs/data/holes.h"
#include "fuse/fs/data/reader.h"
#include "fuse/fs/data/write_behind.h"
#include "fuse/fs/entries/namespace.h"
#include "fuse/fs/locks/file_locks.h"

namespace chordfs::fs {

class Files {
 public:
  Files(Core& core, Namespace& names, WriteBehind& writes, Reader& reader, DirectoryReadAhead& read_ahead, Holes& holes,
        Copying& copying, FileLocks& locks, Coherence& coherence, Quotas& quotas)
      : core_(core),
        names_(names),
        writes_(writes),
        reader_(reader),
        read_ahead_(read_ahead),
        holes_(holes),
        copying_(copying),
        locks_(locks),
        coherence_(coherence),
        quotas_(quotas) {}

  awaitable<Result<Opened>> create(EntryPlace place, NewObject object, Caller caller, CallNumber call);
  awaitable<Result<Opened>> open(Ino ino, CallNumber call, Access access = Access::read_write);
  awaitable<Result<Bytes>> read(Handle handle, std::uint64_t offset, std::size_t size, Destination to);
  awaitable<Result<void>> write(Handle handle, std::uint64_t offset, Bytes bytes, CallNumber call, Source source,
                                const PageChanges* changes);
  awaitable<Result<void>> append(Handle handle, std::uint64_t expected, Bytes bytes, std::uint64_t rest,
                                 CallNumber call, Source source);
  awaitable<Result<bool>> lock(Handle handle, wire::FileLock lock, std::shared_ptr<Interruption> interruption);
  awaitable<Result<bool>> lock_after_releases(Handle handle, wire::FileLock wanted);
  awaitable<Result<std::optional<wire::FileLock>>> test_lock(Handle handle, wire::FileLock lock);
  bool try_write(Handle handle, std::uint64_t offset, const Bytes& bytes, Placing placing, CallNumber call);
  awaitable<Result<void>> flush(Handle handle, WriteBehind::After after = WriteBehind::After::goes_on);
  /// fsync(2). A directory has no handle.
  awaitable<Result<void>> sync(Ino ino, std::optional<Handle> handle, CallNumber call);
  awaitable<Result<void>> close(Handle handle, std::uint64_t lock_owner);
  awaitable<Result<void>> allocate(Handle handle, std::uint64_t offset, std::uint64_t length, Allocate how,
                                   CallNumber call);
  awaitable<Result<std::optional<std::uint64_t>>> seek(Handle handle, std::uint64_t offset, Seek what);
  awaitable<Result<std::uint64_t>> copy(Handle from, std::uint64_t from_offset, Handle to, std::uint64_t to_offset,
                                        std::uint64_t length, CallNumber call);
  /// Runs an allocation or a copy, or repeats its answer. For an NFS server's handle it then makes that durable.
  template <class T>
  awaitable<Result<T>> sync_if_nfs(Handle handle, CallNumber call, awaitable<Result<T>> change);
  awaitable<void> release(Handle handle);
  /// Commits what is unsent and closes every handle. In an outage it tries until that time.
  /// Fails if dirty data of any of the files could not be committed.
  awaitable<Result<void>> close_all(Time until);

  /// Opens a handle as an earlier process has left it.
  void inherit(Memo memo);
  /// An inherited loss does not concern handles that were opened after it.
  void skip_earlier_losses();
  void note_direct_io(Handle handle) { handles_.at(handle)->is_direct = true; }
  void note_nfs_server(Handle handle);
  bool is_open(Handle handle) const { return handles_.contains(handle); }
  /// The open file; an error if something that its program wrote or locked was lost.
  awaitable<Result<std::shared_ptr<OpenFile>>> usable(Handle handle);

 private:
  /// Returns true if a quota or a read-only directory might refuse a write.
  bool has_write_limits() const;
  Result<std::shared_ptr<OpenFile>> find(Handle handle) const;
  awaitable<Result<void>> take_write(Handle handle, std::uint64_t offset, Bytes bytes, CallNumber call, Source source,
                                     const PageChanges* changes);
  awaitable<Result<void>> take_append(Handle handle, std::uint64_t expected, Bytes bytes, std::uint64_t rest,
                                      CallNumber call, Source source);
  bool is_of_nfs_server(Handle handle) const;
  /// Runs a change through an NFS server's handle, and makes it durable (core/inode/open_file.h).
  template <class T>
  awaitable<Result<T>> durably(Handle handle, CallNumber call, awaitable<Result<T>> change);
  /// The kernel writes many pages back in one request. This takes those changes that need no quota, and loses the rest.
  awaitable<Result<void>> write_back_over_quota(std::shared_ptr<OpenFile> file, std::uint64_t offset, Bytes pages,
                                                CallNumber call, const PageChanges* changes, Error refusal);
  Result<void> note_nfs_holder(OpenFile& file);
  void update_memo(OpenFile& file);
  awaitable<Result<void>> end_repeated_write(Handle handle, CallNumber call, Source source);
  awaitable<Result<Bytes>> read_unless_fenced(std::shared_ptr<OpenFile> file, std::uint64_t offset, std::size_t size,
                                              Destination to);
  /// Before a write. `offset`: nothing if it appends.
  awaitable<Result<Quotas::Charge>> charge(std::shared_ptr<InodeState> inode, std::optional<std::uint64_t> offset,
                                           std::uint64_t bytes, CallNumber call, Source source);
  std::shared_ptr<InodeState> acquire(Ino ino);
  /// A handle of this inode is closed. With the last one the state leaves the table.
  void let_go(const std::shared_ptr<InodeState>& inode);
  Handle add(std::shared_ptr<InodeState> inode, CallNumber call, Access access = Access::read_write);
  void add(std::shared_ptr<InodeState> inode, const memo::Handle& what, Memo memo);
  awaitable<void> confirm_session();
  bool has_abandoned_lock_call(Ino ino, std::uint64_t owner) const;
  /// Fails only if the ring is still unavailable at that time.
  awaitable<Result<void>> flush_finally(std::shared_ptr<InodeState> inode, Time until);
  void give_up(InodeState& inode, const Error& why);

  Core& core_;
  Namespace& names_;
  WriteBehind& writes_;
  Reader& reader_;
  DirectoryReadAhead& read_ahead_;
  Holes& holes_;
  Copying& copying_;
  FileLocks& locks_;
  Coherence& coherence_;
  Quotas& quotas_;
  std::map<Handle, std::shared_ptr<OpenFile>> handles_;
  /// The parts of an append that are still to come.
  struct Prepaid {
    Quotas::Charge charge;
    std::uint64_t bytes = 0;
  };
  std::map<Handle, Prepaid> prepaid_;
  /// These calls may still change an owner's locks. Each function tells whether its call is abandoned.
  std::multimap<std::pair<Ino, std::uint64_t>, std::function<bool()>> lock_calls_;
  int releases_waiting_ = 0;
  bool has_final_flush_ended_ = false, is_confirming_session_ = false;
  std::uint64_t unsaved_ = 0;  ///< So many files were closed with dirty data that could not be committed.
  Handle next_handle_ = first_number(core_.memos.generation());
};

}  // namespace chordfs::fs
