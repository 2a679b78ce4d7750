#pragma once
// FileSystem: POSIX files and directories on top of a ring, without any FUSE type. What a mount shows, and what a tool
// uses to put and get files without one.
//
// Owner: chordfs-mount, a tool or the simulator. Lives as long as its Client, which it does not own.
// Thread: the Runtime's; every operation is a coroutine, many may be under way at once.
// Errors: those of Errc that have an errno a program may see; anything unforeseen is io_error with a reason.
// Permissions are the caller's business (the kernel checks them: default_permissions).
// Coherence: each call sees names, attributes and contents as they are at that moment, whichever mount changed them,
// flushed or not (coherence.h). While an arc's answer is leased, it is given again from memory.
// Limits: the memory that it is given (fuse/fs/cache/cache_sizes.h); a writer waits when its share for unsent data is
// full.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fuse/fs/calls.h"
#include "fuse/fs/interruption.h"
#include "fuse/fs/locks/mapped_files.h"
#include "fuse/fs/loss.h"
#include "proto/client/client.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace fs {
class DiskCache;
class Memos;
}  // namespace fs

class FileSystem {
 public:
  /// With `memos`, which outlive it, another process can go on where this one dies. If they are from such a process,
  /// the client has that one's ring and session when this returns.
  explicit FileSystem(Client& client, std::uint64_t cache_bytes = kCacheBytesDefault, fs::Memos* memos = nullptr);
  ~FileSystem();

  /// Call before start(): programs are told of what they do in directories that this mount has made, and nobody else
  /// has seen, before the ring hears of it (fuse/fs/cache/delegated_records.h, fs/core/journal.h).
  void own_directories();
  /// From now on fragmented parts of files are rewritten after they were read in order (fs/data/defragmenter.h).
  void defragment_on_read();
  /// The cache must outlive this.
  void use_disk_cache(fs::DiskCache& cache);
  /// This is for the worker of a mirror. It ignores quotas and read-only directories, bypasses the trash, and changes
  /// nothing once its session has expired.
  void work_for_mirror();
  /// From now on a further name of a file needs no room in its directory's quotas. A restore brings back what fitted.
  void link_without_charge();
  /// Changes in deleted volumes fail from now on (core/ancestors.h).
  void work_for_csi();
  /// Opens the session. Call once, first.
  awaitable<Result<void>> start(std::string name);
  /// Instead of start(), with the memos of a process that has died: its handles, locks and all that it had not sent are
  /// here then. The calls that are `waiting` for an answer are to be made again, with their numbers: each happens once.
  awaitable<void> resume(std::string name, std::set<CallNumber> waiting);
  /// Runs the task of a call, so that it can be abandoned.
  awaitable<void> serve(CallNumber call, awaitable<void> task);
  /// The program no longer waits for this call. Returns the time by which it has either happened or never will.
  Time abandon(CallNumber call);
  bool is_abandoned(CallNumber call) const;
  /// The program has the answer to this call, so it will not be made again.
  void answered(CallNumber call);
  /// An earlier worker has carried this call out.
  bool has_happened(CallNumber call) const;
  /// Commits what is unsent, closes every handle and the session, joins background work. Operations that are still
  /// under way end soon (those on handles with bad_handle or cancelled); the owner waits for them before it destroys
  /// this.
  awaitable<void> stop();
  /// After stop(), this says whether everything that programs were told of has reached the ring.
  Result<void> final_flush() const;
  /// The observer hears of every loss that the mount logs.
  void observe_losses(LossObserver observer);

  awaitable<Result<wire::Attr>> lookup(Ino dir, std::string name);
  awaitable<Result<wire::Attr>> get_attributes(Ino ino);
  /// After lookup(), get_attributes() or read_directory(): for how long the caller may use the answer again without
  /// asking. `dir`, `name`: the answer also says that the inode has this name. Another mount that changes either has to
  /// wait for so long (fuse/fs/cache/kernel_cache.h).
  Duration entry_timeout(const wire::Attr& attr, Ino dir = 0, const std::string& name = {});
  /// What the caller believes of this inode is still right.
  bool is_kernel_cache_valid(Ino ino) const;
  awaitable<Result<wire::Attr>> set_attributes(Ino ino, SetAttributes set, CallNumber call = 0);
  /// Files, directories, links, devices: `exists` if the name is taken. A set-gid parent hands its group down, and to
  /// directories the bit as well; a parent's default access control list takes the place of the umask.
  awaitable<Result<wire::Attr>> make(Ino dir, std::string name, NewObject object, Caller caller, CallNumber call = 0);
  /// With an empty name the file has none until link() gives it one, as with O_TMPFILE. A ring that is not upgraded
  /// refuses that with not_supported.
  awaitable<Result<Opened>> create(Ino dir, std::string name, NewObject object, Caller caller, CallNumber call = 0);
  awaitable<Result<wire::Attr>> link(Ino ino, Ino dir, std::string name, CallNumber call = 0);
  /// The name goes into the trash, as does one that a rename replaces. The trash notes the `remover`.
  awaitable<Result<void>> unlink(Ino dir, std::string name, CallNumber call = 0, Caller remover = {},
                                 MayRemove may = {});
  awaitable<Result<void>> remove_directory(Ino dir, std::string name, CallNumber call = 0, Caller remover = {},
                                           MayRemove may = {});
  /// Takes a name out of the trash, and gives its inode this one. A directory comes back empty. not_found: the inode
  /// has left the trash.
  awaitable<Result<void>> restore(Removed removed, Ino dir, std::string name);
  /// `whiteout`: if given, a whiteout with this owner takes the old place at the same moment: a character device 0:0,
  /// by which overlay mounts know that something was removed.
  awaitable<Result<void>> rename(Ino dir, std::string name, Ino to_dir, std::string to_name, Rename how,
                                 std::optional<Caller> whiteout = std::nullopt, CallNumber call = 0,
                                 Caller remover = {}, MayRemove may = {});
  /// Returns true if these are hard links of the inode at one moment, which two lookups cannot show.
  awaitable<Result<bool>> has_both_names(Ino ino, fs::EntryPlace one, fs::EntryPlace other);
  awaitable<Result<std::string>> read_link(Ino ino);

  awaitable<Result<Opened>> open(Ino ino, CallNumber call = 0, Access access = Access::read_write);
  awaitable<Result<Bytes>> read(Handle handle, std::uint64_t offset, std::size_t size,
                                Destination to = Destination::page_cache);
  /// The handle's writes bypass the page cache. The caller drops the pages from each write's offset on.
  void note_direct_io(Handle handle);
  /// The handle serves many clients, and each write through it is durable (core/inode/open_file.h).
  void note_nfs_server(Handle handle);
  /// Fails if the handle's file has lost locks or data.
  awaitable<Result<void>> check_usable(Handle handle);
  struct OpenState {
    std::uint64_t version = 0;
    std::uint64_t size = 0;    ///< Dirty data counts once it is acknowledged.
    bool has_changed = false;  ///< Another mount may have changed it since it was opened.
    bool has_locks = false;
    bool grants_locks = false;  ///< The arc has delegated exclusive or shared locks, so a grant fetches no attributes.
    bool has_lapsed_pages = false;     ///< The kernel may have pages whose lease has run out.
    bool has_lock_delegation = false;  ///< No other mount gets a lock before the kernel has dropped its pages.
    bool is_writable = false;
    std::uint32_t mode = 0;
    std::uint64_t generation = 0;  ///< This grows whenever another mount may have changed the file.
  };
  /// Returns nothing unless the file is open on this mount.
  std::optional<OpenState> open_state(Ino ino) const;
  bool is_writable(Ino ino) const { return open_state(ino).value_or(OpenState()).is_writable; }
  /// With `changes`, which must outlive the call, the other bytes of mapped pages overwrite nothing.
  awaitable<Result<void>> write(Handle handle, std::uint64_t offset, Bytes bytes, CallNumber call = 0,
                                Source source = Source::call, const PageChanges* changes = nullptr);
  /// Writes as with O_APPEND: to where the file ends when this is committed, also if others append meanwhile.
  /// `expected`: where the caller believes that the file ends. `rest`: how many more bytes the same write(2) of a
  /// program will append. If they come soon, other mounts see all bytes of that call together.
  awaitable<Result<void>> append(Handle handle, std::uint64_t expected, Bytes bytes, std::uint64_t rest = 0,
                                 CallNumber call = 0, Source source = Source::call);
  /// Does write(), or append() of a whole call, if that needs no waiting and cannot fail, like RWF_NOWAIT. Otherwise it
  /// does nothing and returns false.
  bool try_write(Handle handle, std::uint64_t offset, const Bytes& bytes, Placing placing, CallNumber call = 0);
  /// Returns the mode of an open file if the mount knows it without asking, and knows that the file lacks this extended
  /// attribute.
  std::optional<std::uint32_t> cached_mode_without(Ino ino, const std::string& xattr);
  /// What to call when pages of a file that the kernel has cached are old. `call` only begins to drop them; when `drop`
  /// returns, they are gone. Those of files that are open already are old.
  void when_pages_are_old(std::function<void(Ino)> call, std::function<awaitable<void>(Ino)> drop);
  /// Returns true if the write-back of mapped pages is to be answered before its commit (core/mapped_writes.h).
  bool has_stalled_drop() const;
  /// close(2): what was written is committed. Reports the error of any earlier write behind.
  awaitable<Result<void>> flush(Handle handle);
  /// Locks for `lock.owner`, as fcntl(2) and flock(2) do; `lock.session` is ignored. Type NONE unlocks, after what was
  /// written has been committed. With an `interruption` the call waits for the lock until that ends the wait. True:
  /// pages of the file that the kernel has cached may be old. Errors: would_block, deadlock, interrupted, no_locks.
  awaitable<Result<bool>> lock(Handle handle, wire::FileLock lock, std::shared_ptr<Interruption> interruption);
  /// Call after lock() without an interruption gave would_block. Tries again once the holders have released the locks
  /// of files that their programs have closed.
  awaitable<Result<bool>> lock_after_releases(Handle handle, wire::FileLock lock);
  /// `read_queued` returns once the kernel's queued requests have been read, which may include such releases.
  void before_confirming_releases(std::function<awaitable<void>()> read_queued);
  /// The process locks, unlocks or closes the open file. `find` is asked for its mappings before another mount gets a
  /// lock.
  void note_lock_holder(Ino ino, std::uint32_t process);
  void find_mappings_with(MappingHooks hooks);
  /// A lock that is in the way of this one, if there is any.
  awaitable<Result<std::optional<wire::FileLock>>> test_lock(Handle handle, wire::FileLock lock);
  /// flush(); then the process loses all its record locks on the file, as POSIX has it.
  awaitable<Result<void>> close(Handle handle, std::uint64_t lock_owner);
  /// fsync(2): flush(); then everything that this mount has changed is durable, and what others have changed of this
  /// file as well.
  awaitable<Result<void>> sync(Handle handle, Ino ino, CallNumber call = 0);
  awaitable<Result<void>> sync_directory(Ino ino, CallNumber call = 0);
  /// Makes all that was written through this mount durable, like syncfs(2). It fails once for whatever was lost since
  /// the last call.
  awaitable<Result<void>> sync_all(CallNumber call = 0);
  /// Returns when the arcs have all metadata that was written back. Unlike sync(), it leaves losses to be reported.
  awaitable<Result<void>> flush_journal();
  awaitable<Result<void>> allocate(Handle handle, std::uint64_t offset, std::uint64_t length, Allocate how,
                                   CallNumber call = 0);
  /// The first byte from `offset` on that is data, or belongs to a hole (the end of the file is one); none: ENXIO.
  awaitable<Result<std::optional<std::uint64_t>>> seek(Handle handle, std::uint64_t offset, Seek what);
  /// copy_file_range(2): how many bytes were copied, from the first on. not_supported: the caller has to read and write
  /// them instead.
  awaitable<Result<std::uint64_t>> copy(Handle from, std::uint64_t from_offset, Handle to, std::uint64_t to_offset,
                                        std::uint64_t length, CallNumber call = 0);
  awaitable<void> release(Handle handle);

  /// A page of entries after `cookie` (0: from the start), in the order of the listing; empty at the end. Without "."
  /// and "..". `plus`: with attributes, as far as one call can bring them.
  awaitable<Result<std::vector<DirectoryEntry>>> read_directory(Ino dir, std::uint64_t cookie, std::size_t entries_max,
                                                                bool plus);

  awaitable<Result<std::string>> get_xattr(Ino ino, std::string name);
  awaitable<Result<std::vector<std::string>>> list_xattrs(Ino ino);
  awaitable<Result<void>> set_xattr(Ino ino, std::string name, std::string value, SetXattr how, CallNumber call = 0);
  awaitable<Result<void>> remove_xattr(Ino ino, std::string name, CallNumber call = 0);

  /// From now on times of access are kept, as the mount option relatime has them (fs/entries/access_times.h).
  void keep_access_times();
  /// A program has read this file, directory or symbolic link.
  void accessed(Ino ino);

  /// Of the inode's storage class, or of the quotas that this inode lies below.
  awaitable<Result<Usage>> usage(Ino ino = kRootIno);

  /// Sets a directory's quota, or makes it read-only.
  awaitable<Result<void>> set_limit(wire::SetQuota limit);
  /// Sets the storage class of an inode, and moves no data.
  awaitable<Result<void>> set_class(wire::SetClass change);
  /// Moves the blocks of a file to its storage class (fs/data/migration.h).
  awaitable<Result<void>> migrate(Ino ino, MigrationHooks hooks = {});
  awaitable<Result<BytesByClass>> bytes_by_class(Ino ino);
  /// Fails with read_only in a snapshot or a mirror.
  awaitable<Result<void>> check_writable(Ino ino);

  /// It is DIR/.snapshots or lies below that, and cannot be changed (fuse/fs/cache/snapshots.h).
  bool is_in_snapshot(Ino ino) const;
  /// The inode of today that one in a snapshot was.
  Ino origin_of(Ino ino) const;
  /// The inode must lie in a snapshot.
  SnapshotCut snapshot_of(Ino ino) const;
  /// Returns the inode number that programs see. In a snapshot it depends on the snapshot's name and not on its
  /// identity, so that a backup recognizes its files after the snapshot was taken anew.
  Ino st_ino_of(Ino ino) const;
  /// From now on inodes of snapshots are forgotten unless they are open, or the caller refers to them.
  void forget_snapshots_unless(std::function<bool(Ino)> is_referred_to);

  Client& client();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace chordfs
