#pragma once
// Operations: every call of the kernel as a coroutine over FileSystem. Each takes its Request and answers it.
// Owner: Session. Thread: the Runtime's. Arguments are by value: they outlive the callback that they came from.
//
// The kernel checks permissions (default_permissions). The mount repeats a check only where the kernel's attributes may
// be wrong, or where the kernel has made none.

#include <cstdint>
#include <expected>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/kernel/append_parts.h"
#include "fuse/mount/kernel/directory.h"
#include "fuse/mount/kernel/flags.h"
#include "fuse/mount/kernel/moved_names.h"
#include "fuse/mount/kernel/owners.h"
#include "fuse/mount/kernel/request.h"
#include "fuse/mount/kernel/subtree.h"
#include "fuse/mount/kernel/sync_option.h"
#include "fuse/mount/kernel/written_modes.h"
#include "fuse/mount/page_cache/direct_reads.h"
#include "fuse/mount/page_cache/direct_writes.h"
#include "fuse/mount/page_cache/failed_writes.h"
#include "fuse/mount/page_cache/invalidator.h"
#include "fuse/mount/page_cache/kernel_sizes.h"
#include "fuse/mount/page_cache/page_twins.h"
#include "fuse/mount/page_cache/stalled_read_ahead.h"
#include "fuse/mount/restart/unanswered.h"
#include "proto/base/bytes.h"
#include "proto/wire/posix/acl.h"

namespace chordfs::mount {

/// The kernel keeps so many background requests in flight: read-ahead, asynchronous I/O, write-back and releases.
inline constexpr unsigned kBackgroundMax = 64;
inline constexpr std::size_t kLookedUpInMax = 64;
inline const std::string kCapability = "security.capability";
/// Access to these extended attributes follows the file's permissions.
inline constexpr std::string_view kUserXattrs = "user.";

/// What rename(2) leaves in the old place.
enum class Leaves { nothing, whiteout };

class Operations {
 public:
  struct Caching {
    std::uint64_t cache_bytes = kCacheBytesDefault;
    bool direct_io = false;
  };
  Operations(FileSystem& files, Invalidator& invalidator, KernelInodes& inodes, MovedNames& moved_names,
             fs::Memos& memos, Subtree subtree, Caching caching)
      : files_(files),
        invalidator_(invalidator),
        inodes_(inodes),
        moved_names_(moved_names),
        is_all_direct_(caching.direct_io),
        twins_(memos, caching.cache_bytes / kCachePerTwinByte),
        sizes_(files, invalidator, inodes, direct_reads_, caching.direct_io),
        memos_(memos),
        subtree_(subtree) {}
  Operations(const Operations&) = delete;

  /// `device` is the mount's "MAJOR:MINOR".
  void start(std::string device) {
    sync_option_.start(device);
    sizes_.start(std::move(device));
  }
  /// Call this while requests are still served.
  awaitable<void> stop() {
    co_await stalled_reads_.stop();
    co_await sizes_.stop();
  }
  awaitable<void> drop_recalled_pages(Ino ino);
  /// Takes what earlier servers knew of the handles that the kernel has got.
  void inherit(const Unanswered& requests);

  awaitable<void> lookup(Request request, Ino dir, std::string name);
  /// A read or a seek that needs the file's size names its handle, and anything else 0.
  awaitable<void> get_attributes(Request request, Ino ino, Handle handle);
  /// A truncation by ftruncate(2) has a handle, and anything else 0.
  awaitable<void> set_attributes(Request request, Ino ino, SetAttributes set, Handle handle);
  awaitable<void> read_link(Request request, Ino ino);
  awaitable<void> make(Request request, Ino dir, std::string name, NewObject object);
  awaitable<void> link(Request request, Ino ino, Ino dir, std::string name);
  awaitable<void> unlink(Request request, Ino dir, std::string name);
  awaitable<void> remove_directory(Request request, Ino dir, std::string name);
  awaitable<void> rename(Request request, Ino dir, std::string name, Ino to_dir, std::string to_name, Rename how,
                         Leaves leaves);

  awaitable<void> create(Request request, Ino dir, std::string name, NewObject object, fuse_file_info info,
                         bool maps_direct_files);
  awaitable<void> create_unnamed(Request request, Ino dir, NewObject object, fuse_file_info info,
                                 bool maps_direct_files);
  awaitable<void> open(Request request, Ino ino, fuse_file_info info, bool maps_direct_files);
  awaitable<void> read(Request request, Ino ino, fuse_file_info info, std::uint64_t offset, std::size_t size);
  /// After `refused` call write(), and after `unanswered` finish_write().
  enum class Tried : std::uint8_t { refused, unanswered, answered };
  /// Does a small write of a write-only handle at once, if it only has to be cached. A reply
  /// within microseconds reaches the program before its processor has gone to sleep.
  Tried try_write(Request& request, Ino ino, const fuse_file_info& info, std::uint64_t offset, const Bytes& bytes,
                  CallNumber call);
  awaitable<void> write(Request request, Ino ino, fuse_file_info info, std::uint64_t offset, Bytes bytes);
  awaitable<void> finish_write(Request request, Ino ino, std::size_t size);
  awaitable<void> flush(Request request, Ino ino, Handle handle, std::uint64_t lock_owner);
  awaitable<void> test_lock(Request request, Handle handle, wire::FileLock lock);
  awaitable<void> lock(Request request, Ino ino, Handle handle, wire::FileLock lock, bool waits);
  awaitable<void> sync(Request request, Handle handle, Ino ino);
  awaitable<void> sync_directory(Request request, Ino ino);
  awaitable<void> flush_journal(Request request, Ino ino);
  awaitable<void> allocate(Request request, Ino ino, Handle handle, std::uint64_t offset, std::uint64_t length,
                           Allocate how);
  awaitable<void> copy(Request request, Handle from, std::uint64_t from_offset, Ino to_ino, Handle to,
                       std::uint64_t to_offset, std::uint64_t length);
  awaitable<void> seek(Request request, Ino ino, Handle handle, std::uint64_t offset, Seek what);
  awaitable<void> release(Request request, Ino ino, Handle handle);

  awaitable<void> open_directory(Request request, Ino ino, fuse_file_info info);
  awaitable<void> read_directory(Request request, Ino ino, Handle handle, Listing listing, std::uint64_t cookie,
                                 std::size_t bytes_max);
  awaitable<void> release_directory(Request request, Handle handle);

  awaitable<void> get_xattr(Request request, Ino ino, std::string name, std::size_t room);
  awaitable<void> list_xattrs(Request request, Ino ino, std::size_t room);
  awaitable<void> set_xattr(Request request, Ino ino, std::string name, std::string value, SetXattr how);
  awaitable<void> remove_xattr(Request request, Ino ino, std::string name);

  awaitable<void> get_flags(Request request, Ino ino, FlagsFormat format);
  awaitable<void> set_flags(Request request, Ino ino, FlagsFormat format, std::string value, FlagsChecked checked);

  awaitable<void> usage(Request request, Ino ino);

 private:
  void reply_written(Request& request, std::size_t size);
  /// Replies to a call that may have had the file's pages dropped in the background.
  awaitable<void> finish(Request request, Ino ino, Result<void> done);
  /// Returns true if the kernel may have checked other owners or another mode. For a call on a descriptor it uses the
  /// cached owner, however old that is.
  bool may_have_checked_old(const Request& request, const wire::Attr& attr) const;
  bool is_root(const Request& request);
  /// Guards what only an owner may do, where the kernel knows a former owner, or a false one (owners.h).
  awaitable<Result<void>> check_owner(const Request& request, Ino ino);
  /// Guards the change of an extended attribute, and fails the request if it returns false.
  awaitable<bool> check_xattr_change(Request& request, Ino ino, std::string name);
  enum class Verdict : std::uint8_t { apply, skip, no_access };
  /// Does what setattr_prepare() of Linux does, with the current attributes. It is not for truncations.
  awaitable<Result<Verdict>> check_change(const Request& request, Ino ino, SetAttributes set);
  /// Returns true if the kernel may have sent this by itself, to take privileges from a file before a write.
  bool may_precede_write(const Request& request, const wire::Attr& attr, const SetAttributes& set) const;
  /// Makes a permitted change, and clears the set-id bits that it costs.
  awaitable<Result<wire::Attr>> apply_change(const Request& request, Ino ino, SetAttributes set);
  /// Applies the rule of sticky directories, where the kernel has checked another inode or false owners.
  awaitable<Result<void>> check_sticky(const Request& request, fs::EntryPlace place, Ino ino);
  MayRemove sticky_rule(const Request& request) {
    return std::bind_front(&Operations::check_sticky, this, std::cref(request));
  }
  /// A directory that gets another parent must be writable, because its ".." changes.
  awaitable<bool> check_movable(Request& request, Ino dir, std::string name);
  /// Returns true if the kernel knows the inode under false owners. Each path through such a directory needs a lookup.
  awaitable<bool> is_disguised(Ino ino);
  /// Checks the `wanted` bits of rwx for an inode that the kernel knows under false owners, or with old permissions.
  awaitable<Result<bool>> is_permitted(const Request& request, Ino ino, std::uint32_t wanted);
  /// Does that, and fails the request if it returns false.
  awaitable<bool> check_access(Request& request, Ino ino, std::uint32_t wanted);
  awaitable<Result<Acl>> acl_of(wire::Attr attr);
  /// What a change of contents by an ordinary user does to set-id bits, where the kernel leaves it to us.
  awaitable<Result<void>> clear_set_id(const Request& request, Ino ino);
  /// Before contents change in a way of which the kernel, or one before 6.1, leaves this to us: what the file lets its
  /// program do (security.capability) goes, whoever changes it, and set-id bits as above.
  awaitable<Result<void>> take_privileges(const Request& request, Ino ino);
  enum class Gain : std::uint8_t { none, unchecked };
  /// A set-group-ID bit that this caller may not leave on: it lacks CAP_FSETID, and is not of that group.
  /// Where the caller's IDs are hidden, the bit stays, unless users gain a group that the kernel has not checked.
  static bool foreign_set_gid(const Request& request, const wire::Attr& attr, Gain gain = Gain::none);
  awaitable<Result<wire::Attr>> set_mode(Ino ino, std::uint32_t mode);
  /// Call this after an access ACL was set. The mode that it gives, like chmod(2), takes set-group-ID from who is not
  /// of that group. The kernel would say so in the request, but libfuse 3.14 does not hear it.
  awaitable<Result<void>> clear_foreign_set_gid(const Request& request, Ino ino, Gain gain);
  /// Opens the file that another mount has created since the kernel looked, or returns the errno of a refusal.
  awaitable<Result<std::expected<Opened, int>>> open_existing(const Request& request, Ino dir, std::string name,
                                                              int flags);
  /// Returns 0 if the caller may open that file, or else an errno. It is ESTALE if only the kernel can decide.
  awaitable<Result<int>> check_existing(const Request& request, Ino dir, wire::Attr attr, std::uint32_t wanted,
                                        int flags);
  awaitable<Result<Opened>> open_file(Ino ino, int flags, CallNumber call);
  awaitable<void> reply_created(Request request, Opened opened, fuse_file_info info, bool maps_direct_files);
  awaitable<void> release_handle(Ino ino, Handle handle);
  void describe(fuse_file_info& info, const Opened& opened, const Request& request, bool maps_direct_files);

  ShownAs shown_as(Ino ino) const {
    const auto file = files_.open_state(ino);
    return {.node = subtree_.node_of(ino),
            .st_ino = files_.st_ino_of(ino),
            .is_open = file.has_value(),
            .may_have_dirty_pages = file && file->is_writable && invalidator_.may_have_pages(ino)};
  }
  /// Returns the caller with its process, by which the trash tells one `rm -r` from other removals.
  awaitable<Caller> caller_of(const Request& request);
  struct Process {
    std::uint32_t id = 0;  ///< This is 0 in another PID namespace.
    Gateway gateway = Gateway::none;
    bool is_io_worker = false;  ///< The thread runs requests of io_uring.
    Time known_until = {};
  };
  Process calling_process(const Request& request);
  /// Returns the caller's user, perhaps as it was a moment ago. No permission may rest on that.
  uid_t recent_uid(const Request& request);
  awaitable<void> lookup_alias(Request request, Ino ino);
  /// The kernel keeps an inode's cached ACL when it learns another name for it, and takes its attributes for fresh.
  bool may_keep_old_acl(const wire::Attr& attr, Ino dir, const std::string& name);
  /// Fails if the kernel may be truncating a file after a failed write, and other mounts have changed its size.
  awaitable<Result<void>> check_truncation(const Request& request, Ino ino, Handle handle, std::uint64_t size);
  /// The kernel asks for security.capability before it truncates a file or writes through its pages. For a thread of
  /// io_uring this then corrects the kernel's size, by which check_truncation() tells who truncates.
  awaitable<void> prepare_truncation(const Request& request, Ino ino);
  void fail_lookup(Request& request, const KernelInodes::KnownName& name, const Error& error);
  awaitable<void> write_back(Request request, Ino ino, Handle handle, std::uint64_t offset, Bytes pages);

  static constexpr std::size_t kThreadsMax = 1024, kCachePerTwinByte = 16;

  FileSystem& files_;
  Invalidator& invalidator_;
  KernelInodes& inodes_;
  MovedNames& moved_names_;
  const bool is_all_direct_;
  bool serves_overlay_ = false;  ///< Overlayfs has asked for one of its extended attributes.
  PageTwins twins_;
  /// The thread's next request for the attributes of this directory gets the error of its lookup.
  struct FailedLookup {
    Ino ino = 0;
    Error error;
    Time expires;
  };
  Lru<pid_t, FailedLookup> failed_lookups_{kThreadsMax};
  DirectReads direct_reads_{files_.client().runtime()};
  KernelSizes sizes_;
  DirectWrites direct_writes_;
  FailedWrites failed_writes_{files_.client().runtime()};
  WrittenModes written_modes_;
  /// The kernel has forgotten the ACLs of these inodes since they had this ctime.
  Lru<Ino, std::int64_t> acls_forgotten_{kThreadsMax};
  StalledReadAhead stalled_reads_{files_.client().runtime(), kBackgroundMax / 2,
                                  [this] { return files_.client().has_outage(); }};
  Lru<pid_t, Process> processes_{kThreadsMax};  ///< The kernel names threads, which belong to these processes.
  Lru<pid_t, std::pair<uid_t, Time>> users_{kThreadsMax};
  fs::Memos& memos_;
  const Subtree subtree_;
  /// Opened so that the kernel writes past its pages, also if O_APPEND is cleared since.
  std::map<Handle, fs::Memo> past_pages_;
  /// Opened with O_DSYNC. The kernel passes that flag with writes, but not with copies and allocations.
  std::map<Handle, fs::Memo> synchronous_;
  SyncOption sync_option_;
  bool is_synchronous(Handle handle) { return synchronous_.contains(handle) || sync_option_.is_on(); }
  /// Returns false if the kernel will end the thread's write(2) at `end`, although `rest` bytes are left.
  awaitable<std::optional<bool>> will_send_rest(pid_t thread, std::uint64_t end, std::uint64_t rest);
  /// How much is still to come of a write(2) that the kernel may have split.
  std::uint64_t rest_of_call(const Request& request, Handle handle, std::uint64_t offset, std::size_t size);

  struct Rest {
    std::uint64_t offset = 0, bytes = 0;
  };
  std::map<Handle, Rest> rests_;  ///< Of calls of which a part has come.
  AppendParts append_parts_;
  std::map<Handle, std::shared_ptr<Directory>> directories_;
  Handle next_directory_ = first_number(memos_.generation());
  /// Directories in which a name was looked up since they were listed last; of many, some.
  std::set<Ino> looked_up_in_;
};

}  // namespace chordfs::mount
