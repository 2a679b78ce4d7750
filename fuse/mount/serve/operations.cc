#include "fuse/mount/serve/operations.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/capability.h>
#include <unistd.h>

#include <boost/asio/this_coro.hpp>
#include <cerrno>

#include "fuse/mount/caller/caller_mounts.h"
#include "fuse/mount/caller/rights.h"
#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/kernel/interruptible.h"
#include "fuse/mount/kernel/owners.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::mount {

/// The kernel takes an error for the end of a known name, and detaches whatever is mounted below it. So a directory is
/// confirmed without attributes, and the call fails when the kernel asks for these.
void Operations::fail_lookup(Request& request, const KernelInodes::KnownName& name, const Error& error) {
  constexpr Duration kNextRequestWithin = 2s;
  // The kernel drops its dentry, but keeps the inode if that is open or has another name.
  if (error.code == Errc::not_found) inodes_.removed(name);
  if (errno_of(error.code) != EIO) return request.fail(error);
  const auto ino = inodes_.at(name);
  const auto generation = inodes_.directory_generation(ino);
  if (generation == 0) {
    // This is a file, or only an earlier worker knew the name. One error leaves it alone.
    const bool is_mounted_on =
        leads_to_mount(mounts_seen_by(request.process()), name.name) || leads_to_mount(read_mount_table(), name.name);
    return is_mounted_on ? request.finish(ENOMEM) : request.fail(error);
  }
  failed_lookups_.put(request.process(), {ino, error, files_.client().runtime().now() + kNextRequestWithin});
  invalidator_.forget_attributes(ino);
  request.directory_entry(ino, generation);
}

awaitable<void> Operations::lookup_alias(Request request, Ino ino) {
  // ENOENT would leave a negative dentry.
  if (ino == 0) co_return request.finish(EPERM);
  request.forget_name();
  const auto attr = co_await files_.get_attributes(ino);
  // The kernel is to ignore the size: it would truncate its page cache without the inode's lock.
  invalidator_.forget_attributes(ino);
  request.entry(attr);
}

bool Operations::may_keep_old_acl(const wire::Attr& attr, Ino dir, const std::string& name) {
  if (name == "." || name == ".." || !inodes_.refers_to(attr.ino())) return false;
  // The kernel may have dropped the dentry of one hard link without a word.
  const bool has_other_names = attr.type() != wire::FILE_DIRECTORY && attr.nlink() > 1;
  if (!has_other_names && inodes_.at({dir, name}) == attr.ino()) return false;
  const auto* forgotten = acls_forgotten_.find(attr.ino());
  return forgotten == nullptr || *forgotten != attr.ctime();
}

awaitable<void> Operations::lookup(Request request, Ino dir, std::string name) {
  if (auto& aliases = sizes_.aliases(); aliases.is_alias(name))
    co_return co_await lookup_alias(std::move(request), aliases.take(name));
  if (looked_up_in_.insert(dir).second && looked_up_in_.size() > kLookedUpInMax) looked_up_in_ = {dir};
  if (dir == subtree_.top() && name == "..") name = ".";
  auto attr = co_await files_.lookup(dir, name);
  const auto thread = request.process();
  // The answer may have shown a later mtime of a split directory.
  if (invalidator_.has_background_drop(dir)) co_await invalidator_.settle(dir);
  moved_names_.waited(thread, files_.client().runtime().now() - request.begun());
  if (!attr) moved_names_.passed(thread);
  if (!attr) co_return fail_lookup(request, {dir, name}, attr.error());
  const bool is_guarded = !owners().same() && co_await is_disguised(dir);
  if (is_guarded && name != "." && name != "..")
    if (!co_await check_access(request, dir, X_OK)) co_return;
  // A directory that was moved out of the subtree must not lead to the ring's root, whose number is the top's node ID.
  if (attr->ino() == kRootIno && subtree_.top() != kRootIno) co_return request.finish(ESTALE);
  if (sizes_.may_be_too_large(attr->ino())) co_await sizes_.lower_for_entry(*attr, thread);
  if (may_keep_old_acl(*attr, dir, name)) {
    invalidator_.forget_attributes(attr->ino());
    acls_forgotten_.put(attr->ino(), attr->ctime());
  }
  const bool has_name = request.has_name();
  if (has_name && moved_names_.may_have_moved(*attr, dir, name, thread)) {
    const auto answer = co_await moved_names_.check(*attr, {dir, name}, thread);
    if (answer == MovedNames::Answer::absent) co_return request.finish(ENOENT);
    if (answer == MovedNames::Answer::stale) co_return request.finish(ESTALE);
    if (answer == MovedNames::Answer::other_entry) {
      attr = co_await moved_names_.other_of_exchange(*attr, {dir, name}, thread);
      // As for an alias, the kernel is to ignore the size.
      if (attr) invalidator_.forget_attributes(attr->ino());
      co_return request.entry(attr, {}, attr ? shown_as(attr->ino()) : ShownAs());
    }
    if (answer == MovedNames::Answer::entry_without_name) request.forget_name();
  }
  if (has_name) moved_names_.found(thread, attr->ino(), dir, name);
  request.entry(attr, is_guarded ? Duration() : files_.entry_timeout(*attr, dir, name), shown_as(attr->ino()));
}

awaitable<void> Operations::get_attributes(Request request, Ino ino, Handle handle) {
  auto& runtime = files_.client().runtime();
  if (auto* failed = failed_lookups_.find(request.process());
      failed != nullptr && failed->ino == ino && runtime.now() < std::exchange(failed->expires, {}))
    co_return request.fail(failed->error);
  auto attr = co_await files_.get_attributes(ino);
  moved_names_.waited(request.process(), runtime.now() - request.begun());
  const bool is_removed = attr && attr->type() == wire::FILE_DIRECTORY && attr->nlink() == 0;
  // The kernel asks this before each use of the directory. An NFS client would take ENOENT for the answer about its
  // path, which may lead to a new directory.
  if (is_removed && calling_process(request).gateway == Gateway::nfs) co_return request.finish(ESTALE);
  if (attr && handle != 0) {
    // A read at the end of the file asks for nothing else, and a fenced handle must not get a false end.
    if (auto usable = co_await files_.check_usable(handle); !usable) co_return request.fail(usable.error());
  }
  // fstat(2) names no handle, and shows the reply's size also if the kernel ignores it.
  if (attr && attr->type() == wire::FILE_REGULAR) {
    if (sizes_.may_be_too_large(ino))
      if (const auto safe = co_await sizes_.lower_for_reply(*attr, request.process(), handle != 0); !safe)
        co_return request.fail(safe.error());
    const bool may_raise = handle != 0 || sizes_.has_only_grown(*attr);
    if (handle == 0) sizes_.note_reply(*attr);
    if (may_raise) co_await sizes_.raise(ino, false);
    inodes_.note_size(ino, attr->size());
  }
  if (attr) inodes_.note_owner(ino, owners().shown(*attr));
  request.attributes(attr, attr && !is_removed ? files_.entry_timeout(*attr) : Duration(), shown_as(ino));
}

awaitable<void> Operations::set_attributes(Request request, Ino ino, SetAttributes set, Handle handle) {
  if (handle != 0)
    if (auto usable = co_await files_.check_usable(handle); !usable) co_return request.fail(usable.error());
  if (set.size && handle != 0)
    if (auto may = co_await check_truncation(request, ino, handle, *set.size); !may)
      co_return request.fail(may.error());
  if (set.size && handle == 0)
    if (!co_await check_access(request, ino, W_OK)) co_return;
  Result<Verdict> verdict = Verdict::apply;
  if (!set.size) verdict = co_await check_change(request, ino, set);
  if (!verdict) co_return request.fail(verdict.error());
  if (*verdict == Verdict::no_access) co_return request.finish(EACCES);
  if (set.size) direct_reads_.truncated(ino);
  // The later write-back of a mapped page would move the time again. A truncation keeps the kernel from writing back.
  if (set.mtime && !set.size && files_.is_writable(ino)) co_await invalidator_.drop_pages_if_any(ino);
  auto outcome = *verdict == Verdict::skip ? files_.get_attributes(ino) : apply_change(request, ino, set);
  const auto attr = co_await std::move(outcome);
  if (set.size) co_await invalidator_.wait_for_raise(ino);
  // The kernel never ignores this reply.
  if (attr && set.size) inodes_.set_size_max(ino, attr->size());
  if (attr && !set.size) inodes_.note_size(ino, attr->size());
  if (attr) inodes_.note_owner(ino, owners().shown(*attr));
  if (attr) written_modes_.changed_here(*attr);
  request.attributes(attr);
}

awaitable<void> Operations::read_link(Request request, Ino ino) {
  auto target = co_await files_.read_link(ino);
  files_.accessed(ino);
  request.link_target(target);
}

awaitable<void> Operations::make(Request request, Ino dir, std::string name, NewObject object) {
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  const auto caller = co_await caller_of(request);
  request.entry(co_await files_.make(dir, std::move(name), std::move(object), caller, request.number()));
}

awaitable<void> Operations::link(Request request, Ino ino, Ino dir, std::string name) {
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  const auto attr = co_await files_.link(ino, dir, std::move(name), request.number());
  request.entry(attr, {}, {.is_open = files_.open_state(ino).has_value()});
}

awaitable<void> Operations::unlink(Request request, Ino dir, std::string name) {
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  const auto caller = co_await caller_of(request);
  request.finish(co_await files_.unlink(dir, std::move(name), request.number(), caller, sticky_rule(request)));
}

awaitable<void> Operations::remove_directory(Request request, Ino dir, std::string name) {
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  const auto caller = co_await caller_of(request);
  request.finish(
      co_await files_.remove_directory(dir, std::move(name), request.number(), caller, sticky_rule(request)));
}

awaitable<void> Operations::rename(Request request, Ino dir, std::string name, Ino to_dir, std::string to_name,
                                   Rename how, Leaves leaves) {
  moved_names_.passed(request.process());
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  if (!co_await check_access(request, to_dir, W_OK | X_OK)) co_return;
  if (dir != to_dir && !co_await check_movable(request, dir, name)) co_return;
  if (dir != to_dir && how == Rename::exchange && !co_await check_movable(request, to_dir, to_name)) co_return;
  const auto whiteout = leaves == Leaves::whiteout ? std::optional(request.caller()) : std::nullopt;
  const auto caller = co_await caller_of(request);
  request.finish(co_await files_.rename(dir, std::move(name), to_dir, std::move(to_name), how, whiteout,
                                        request.number(), caller, sticky_rule(request)));
}

/// Write-only handles bypass the page cache. That saves a copy, and a request for security.capability before each
/// write. The kernel would also split an append at pages that are not cached, and another mount could append in
/// between. So a handle that appends and reads does the same, unless that would keep it from being mapped.
static bool writes_past_pages(const fuse_file_info& info, bool maps_direct_files) {
  const auto access = info.flags & O_ACCMODE;
  return access == O_WRONLY || (access == O_RDWR && (info.flags & O_APPEND) && maps_direct_files);
}

void Operations::inherit(const Unanswered& requests) {
  for (auto& memo : memos_.inherit(memo::Head::kPastPages))
    if (const auto head = memo.head(); !requests.contains(head.call()))
      past_pages_[head.past_pages()] = std::move(memo);
  for (auto& memo : memos_.inherit(memo::Head::kSynchronous))
    if (const auto head = memo.head(); !requests.contains(head.call()))
      synchronous_[head.synchronous()] = std::move(memo);
}

static Access access_of(int flags) {
  constexpr int kOpenedToExecute = 0x20;  // __FMODE_EXEC
  if ((flags & O_ACCMODE) != O_RDONLY) return Access::read_write;
  return flags & kOpenedToExecute ? Access::execute : Access::read_only;
}

static std::uint32_t permissions_for(int flags) {
  if (access_of(flags) == Access::execute) return X_OK;
  const auto access = flags & O_ACCMODE;
  return (access != O_WRONLY ? R_OK : 0) | (access != O_RDONLY || (flags & O_TRUNC) ? W_OK : 0);
}

void Operations::describe(fuse_file_info& info, const Opened& opened, const Request& request, bool maps_direct_files) {
  const auto call = request.number();
  if (calling_process(request).gateway == Gateway::nfs) files_.note_nfs_server(opened.handle);
  info.fh = opened.handle;
  info.keep_cache = opened.unchanged;
  const auto access = access_of(info.flags);
  info.direct_io = writes_past_pages(info, maps_direct_files) || (is_all_direct_ && access != Access::execute);
  sizes_.note_reply(opened.attr);
  if (access == Access::read_write) written_modes_.opened(opened.attr);
  if (info.direct_io && access == Access::read_write) {
    memo::Head head;
    head.set_call(call);
    head.set_past_pages(opened.handle);
    past_pages_[opened.handle] = memos_.put(head);
    files_.note_direct_io(opened.handle);
  }
  if ((info.flags & O_DSYNC) && access == Access::read_write) {
    memo::Head head;
    head.set_call(call);
    head.set_synchronous(opened.handle);
    synchronous_[opened.handle] = memos_.put(head);
  }
  // The kernel is to report every close(2), also of a file opened only to read, because the process's locks end with
  // it.
  info.noflush = 0;
}

awaitable<void> Operations::reply_created(Request request, Opened opened, fuse_file_info info, bool maps_direct_files) {
  describe(info, opened, request, maps_direct_files);
  // A program that creates a file only to read it waits for others to write it.
  if (access_of(info.flags) == Access::read_only && maps_direct_files) info.direct_io = 1;
  if (!request.created(opened.attr, info)) co_await release_handle(opened.attr.ino(), opened.handle);
}

awaitable<void> Operations::create(Request request, Ino dir, std::string name, NewObject object, fuse_file_info info,
                                   bool maps_direct_files) {
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  const auto caller = co_await caller_of(request);
  for (;;) {
    auto made = co_await files_.create(dir, name, object, caller, request.number());
    if (made) invalidator_.note_new_file(made->attr.ino());
    if (made) co_return co_await reply_created(std::move(request), *std::move(made), info, maps_direct_files);
    if (made.code() != Errc::exists || (info.flags & O_EXCL)) co_return request.fail(made.error());
    auto opened = co_await open_existing(request, dir, name, info.flags);
    // Yet another mount has removed it.
    if (removed_meanwhile(opened.code())) continue;
    if (!opened) co_return request.fail(opened.error());
    if (!*opened) co_return request.finish(opened->error());
    co_return co_await reply_created(std::move(request), **std::move(opened), info, maps_direct_files);
  }
}

/// The kernel takes the file for new, so it neither checks the permissions nor truncates it.
awaitable<Result<std::expected<Opened, int>>> Operations::open_existing(const Request& request, Ino dir,
                                                                        std::string name, int flags) {
  CO_TRY(const auto attr, co_await files_.lookup(dir, std::move(name)));
  CO_TRY(const auto refusal, co_await check_existing(request, dir, attr, permissions_for(flags), flags));
  if (refusal != 0) co_return std::expected<Opened, int>(std::unexpect, refusal);
  const bool has_other_writer = files_.is_writable(attr.ino());
  CO_TRY(auto opened, co_await open_file(attr.ino(), flags, request.number()));
  if (flags & O_TRUNC) {
    direct_reads_.truncated(attr.ino());
    const auto taken = co_await take_privileges(request, attr.ino());
    if (!taken) co_await files_.release(opened.handle);
    CO_TRY_VOID(taken);
    auto emptied = co_await files_.set_attributes(attr.ino(), {.size = 0, .mtime_now = true, .goes_on = true});
    co_await invalidator_.wait_for_raise(attr.ino());
    if (!emptied) co_await files_.release(opened.handle);
    CO_TRY(opened.attr, std::move(emptied));
    opened.unchanged = false;
  }
  if (has_other_writer) co_await sizes_.lower_for_entry(opened.attr, request.process());
  co_return std::expected<Opened, int>(std::move(opened));
}

awaitable<void> Operations::create_unnamed(Request request, Ino dir, NewObject object, fuse_file_info info,
                                           bool maps_direct_files) {
  if (!co_await check_access(request, dir, W_OK | X_OK)) co_return;
  const auto caller = co_await caller_of(request);
  auto opened = co_await files_.create(dir, {}, std::move(object), caller, request.number());
  if (!opened) co_return request.fail(opened.error());
  co_await reply_created(std::move(request), *std::move(opened), info, maps_direct_files);
}

awaitable<Result<Opened>> Operations::open_file(Ino ino, int flags, CallNumber call) {
  CO_TRY(auto opened, co_await files_.open(ino, call, access_of(flags)));
  Result<void> may;
  if (access_of(flags) == Access::read_write) {
    co_await sizes_.admit_writer(ino);
    // The handle exists already, so a concurrent drain either finds it or makes this check fail.
    may = co_await files_.check_writable(ino);
  }
  if (may && !may_open(opened.attr.flags(), flags))
    may = Error{Errc::not_permitted, "the file is immutable or append-only"};
  if (may) co_return opened;
  co_await files_.release(opened.handle);
  co_return may.error();
}

awaitable<void> Operations::open(Request request, Ino ino, fuse_file_info info, bool maps_direct_files) {
  const auto access = access_of(info.flags);
  if (!co_await check_access(request, ino, permissions_for(info.flags))) co_return;
  const bool was_open = files_.open_state(ino).has_value();
  const auto opened = co_await open_file(ino, info.flags, request.number());
  if (!opened) co_return request.fail(opened.error());
  // The kernel resolves a file handle for as long as it caches the inode. At ESTALE an NFS client looks its name up
  // anew.
  if (opened->attr.nlink() == 0 && !was_open &&
      system_call_of(request.process()).value_or(SystemCall()).opens_by_handle()) {
    co_await files_.release(opened->handle);
    co_return request.finish(ESTALE);
  }
  describe(info, *opened, request, maps_direct_files);
  direct_reads_.opened(*opened);
  if (access == Access::read_only && !is_all_direct_ && !files_.is_in_snapshot(ino))
    info.direct_io = (maps_direct_files && direct_reads_.is_needed(opened->attr, info.flags)) ||
                     DirectReads::is_follower(opened->attr, request.process());
  // The kernel answers reads from the pages that it keeps without telling the mount, so the file counts as read here.
  if (opened->unchanged && !(info.flags & (O_ACCMODE | O_NOATIME))) files_.accessed(ino);
  // The kernel got the attributes when it looked the name up, and another mount may have changed them since. From here
  // on this mount hears of such changes.
  if (!files_.is_kernel_cache_valid(ino)) invalidator_.forget_attributes(ino);
  co_await invalidator_.settle(ino);
  if (!request.opened(info)) co_await release_handle(ino, opened->handle);
}

awaitable<void> Operations::drop_recalled_pages(Ino ino) {
  co_await sizes_.wait_for_truncation(ino);
  // Mounts that wait for a lock cause recalls, which must not keep its holder's kernel from learning a smaller size.
  const auto file = files_.open_state(ino);
  if (file && file->has_locks) {
    co_await invalidator_.drop_pages_if_any(ino);
  } else {
    co_await invalidator_.drop_pages(ino);
  }
}

awaitable<void> Operations::finish(Request request, Ino ino, Result<void> done) {
  co_await invalidator_.settle(ino);
  request.finish(done);
}

awaitable<void> Operations::flush(Request request, Ino ino, Handle handle, std::uint64_t lock_owner) {
  if (const auto file = files_.open_state(ino); file && file->has_locks)
    files_.note_lock_holder(ino, calling_process(request).id);
  auto done = co_await files_.close(handle, lock_owner);
  twins_.unlocked_all(ino, lock_owner);
  // The mount's own descriptor would make an unmount fail.
  co_await sizes_.wait_for_truncation(ino);
  co_await finish(std::move(request), ino, std::move(done));
}

awaitable<void> Operations::test_lock(Request request, Handle handle, wire::FileLock lock) {
  auto found = co_await files_.test_lock(handle, std::move(lock));
  if (!found) co_return request.fail(found.error());
  request.lock(*found);
}

/// Returns true if the call shows that the file is used as shared memory. LMDB takes its lock before that: when the
/// first page is written back, several hosts could have it already. SQLite's index is known by its unlocks.
static bool is_shared_memory(const KernelInodes& inodes, Ino ino, const wire::FileLock& lock) {
  const bool is_lmdb_range = lock.type() == wire::FileLock::SHARED && lock.end() == 0;
  if (lock.kind() != wire::FileLock::RECORD || (!is_lmdb_range && lock.type() != wire::FileLock::NONE)) return false;
  return std::ranges::any_of(inodes.names_of(ino, 1), [is_lmdb_range](const auto& known) {
    const auto& name = known.first.name;
    return is_lmdb_range ? name == "lock.mdb" || name.ends_with("-lock") : name.ends_with("-shm");
  });
}

awaitable<void> Operations::lock(Request request, Ino ino, Handle handle, wire::FileLock lock, bool waits) {
  const bool is_unlock = lock.type() == wire::FileLock::NONE;
  lock.set_mapped(is_shared_memory(inodes_, ino, lock) && files_.is_writable(ino));
  files_.note_lock_holder(ino, calling_process(request).id);
  Result<bool> old = false;
  if (waits) {
    Interruptible signals(request);
    const auto others = waits_for(files_.client().runtime(), co_await asio::this_coro::cancellation_state, [ino] {
      return fmt::format("a file lock on inode {}, which another process may hold", ino);
    });
    old = co_await files_.lock(handle, lock, signals.interruption());
    // The withdrawal may end the call before InterruptedCalls does, and a timer's signal must not cause EIO.
    if (old.code() == Errc::unavailable && signals.interruption()->requested())
      old = Error{Errc::interrupted, "interrupted by a signal"};
  } else {
    old = co_await files_.lock(handle, lock, nullptr);
    // A lock of flock(2) or of an open file description ends with the last close(2) of the file, but the kernel tells
    // the mount only after close(2) has returned.
    const auto ends_at_release = [&] {
      if (lock.kind() == wire::FileLock::FLOCK) return true;
      const auto call = system_call_of(request.process());
      return !call || call->sets_ofd_lock();
    };
    if (old.code() == Errc::would_block && ends_at_release()) old = co_await files_.lock_after_releases(handle, lock);
  }
  const auto file = old ? files_.open_state(ino) : std::nullopt;
  if (file && !twins_.locked(ino, handle, lock, file->size) && !file->has_lock_delegation && !*old)
    co_await invalidator_.drop_pages_if_any(ino);
  // With the lock, the program must see what others wrote before they unlocked, and not older pages that the kernel
  // keeps.
  if (old && *old) co_await invalidator_.drop_pages(ino);
  if (!old) co_return request.fail(old.error());
  if (!is_unlock) {
    // The drop for a change that this mount already knows of may be stuck behind the write-back of mapped pages.
    co_await invalidator_.finish_drops(ino);
    co_await sizes_.correct(ino, request.process(), *old);
  }
  co_await finish(std::move(request), ino, {});
}

awaitable<void> Operations::sync(Request request, Handle handle, Ino ino) {
  auto done = co_await files_.sync(handle, ino, request.number());
  co_await finish(std::move(request), ino, std::move(done));
}

awaitable<void> Operations::sync_directory(Request request, Ino ino) {
  auto done = co_await files_.sync_directory(ino, request.number());
  // The kernel does not pass syncfs(2) on to a FUSE mount, so `sync MOUNTPOINT` takes its place.
  if (ino == subtree_.top() && done.code() != Errc::unavailable)
    if (auto all = co_await files_.sync_all(request.number()); done) done = std::move(all);
  request.finish(done);
}

awaitable<void> Operations::flush_journal(Request request, Ino /*ino*/) {
  if (const auto done = co_await files_.flush_journal(); !done) co_return request.fail(done.error());
  request.ioctl({});
}

awaitable<void> Operations::release_handle(Ino ino, Handle handle) {
  past_pages_.erase(handle);
  synchronous_.erase(handle);
  rests_.erase(handle);
  append_parts_.released(handle);
  failed_writes_.released(handle);
  twins_.released(ino, handle);
  co_await files_.release(handle);
  const auto file = files_.open_state(ino);
  if (!file || !file->is_writable) {
    twins_.forget(ino);
    written_modes_.closed(ino);
  }
  if (!file) sizes_.closed(ino);
}

awaitable<void> Operations::release(Request request, Ino ino, Handle handle) {
  co_await release_handle(ino, handle);
  request.finish();
}

awaitable<void> Operations::open_directory(Request request, Ino ino, fuse_file_info info) {
  // As a rule the ring is not asked: the kernel has just fetched the directory's attributes to check the permissions.
  if (!co_await check_access(request, ino, R_OK)) co_return;
  info.fh = next_directory_++;
  request.opened(info);
}

awaitable<void> Operations::read_directory(Request request, Ino ino, Handle handle, Listing listing,
                                           std::uint64_t cookie, std::size_t bytes_max) {
  // A listing goes on from its cookie alone, also one that an earlier server has begun.
  auto& known = directories_[handle];
  if (!known)
    known = std::make_shared<Directory>(files_, ino, subtree_.top(), [this, ino](const DirectoryEntry& entry) {
      return may_keep_old_acl(*entry.attr, ino, entry.name);
    });
  auto directory = known;  // The kernel may release it meanwhile.
  // The kernel wants attributes with the first page, and with others only if it may believe names for a time.
  const bool looked_up = looked_up_in_.erase(directory->ino()) > 0;
  if (listing == Listing::attributes && !owners().same()) directory->set_guarded(co_await is_disguised(ino));
  auto bytes = co_await directory->read(listing, cookie, bytes_max, looked_up);
  if (!bytes) co_return request.fail(bytes.error());
  if (invalidator_.has_background_drop(ino)) co_await invalidator_.settle(ino);
  files_.accessed(directory->ino());
  request.data(*bytes);
}

awaitable<void> Operations::release_directory(Request request, Handle handle) {
  directories_.erase(handle);
  request.finish();
  co_return;
}

awaitable<void> Operations::get_xattr(Request request, Ino ino, std::string name, std::size_t room) {
  serves_overlay_ = serves_overlay_ || name.starts_with("trusted.overlay.") || name.starts_with("user.overlay.");
  if (name.starts_with(kUserXattrs))
    if (!co_await check_access(request, ino, R_OK)) co_return;
  auto value = co_await files_.get_xattr(ino, name);
  if (name == kCapability && (value || value.code() == Errc::no_attribute)) co_await prepare_truncation(request, ino);
  if (!value) co_return request.fail(value.error());
  if (is_acl(name)) value = owners().acl_here(*std::move(value));
  if (name == kCapability) {
    auto here = owners().capability_here(*std::move(value));
    if (!here) co_return request.finish(ENODATA);
    value = *std::move(here);
  }
  request.extended(*value, room);
}

awaitable<void> Operations::list_xattrs(Request request, Ino ino, std::size_t room) {
  auto names = co_await files_.list_xattrs(ino);
  if (!names) co_return request.fail(names.error());
  std::string joined;
  // As on every Linux filesystem, the names of trusted attributes need the same right as their values.
  const auto is_trusted = [](const std::string& name) { return name.starts_with("trusted."); };
  if (std::ranges::any_of(*names, is_trusted) && !is_capable(request.rights(), CAP_SYS_ADMIN))
    std::erase_if(*names, is_trusted);
  for (const auto& name : *names) joined.append(name).push_back('\0');
  request.extended(joined, room);
}

/// Returns false only if the new access ACL surely lets no further user execute the file.
static bool may_let_more_execute(const wire::Attr& before, std::string_view value) {
  if (before.acl() || !(before.mode() & S_IXGRP)) return true;
  if (before.mode() & S_IXOTH) return false;
  const auto acl = Acl::parse(value);
  return !acl || !acl->minimal() || (acl->mode() & S_IXOTH);
}

awaitable<void> Operations::set_xattr(Request request, Ino ino, std::string name, std::string value, SetXattr how) {
  if (!co_await check_xattr_change(request, ino, name)) co_return;
  const bool access = name == kAccessAcl;
  auto gain = Gain::none;
  if (access) {
    const auto before = co_await files_.get_attributes(ino);
    if (!before) co_return request.fail(before.error());
    if (may_let_more_execute(*before, value)) gain = Gain::unchecked;
  }
  if (is_acl(name) && !owners().same()) {
    // setfacl would drop the entries that it has not seen. Local filesystems refuse that too, but not `setfacl -b`.
    const auto present = co_await files_.get_xattr(ino, name);
    if (!present && present.code() != Errc::no_attribute) co_return request.fail(present.error());
    const auto wanted = Acl::parse(value);
    if (present && owners().hides_entries(*present) && wanted && !wanted->minimal()) co_return request.finish(EINVAL);
    value = owners().acl_outside(std::move(value));
  }
  if (name == kCapability) value = owners().capability_outside(std::move(value));
  auto done = co_await files_.set_xattr(ino, std::move(name), std::move(value), how, request.number());
  if (done && access) done = co_await clear_foreign_set_gid(request, ino, gain);
  // The reply has no attributes. Overlayfs copies the kernel's mode after it, and checks that copy from then on.
  if (done && access && serves_overlay_) co_await sizes_.refresh(ino, request.process());
  request.finish(done);
}

awaitable<void> Operations::remove_xattr(Request request, Ino ino, std::string name) {
  // The kernel removes capabilities for anybody who writes the file, or calls chown(2) to change nothing.
  if (name != kCapability)
    if (!co_await check_xattr_change(request, ino, name)) co_return;
  request.finish(co_await files_.remove_xattr(ino, std::move(name), request.number()));
}

awaitable<void> Operations::get_flags(Request request, Ino ino, FlagsFormat format) {
  auto attr = co_await files_.get_attributes(ino);
  if (!attr) co_return request.fail(attr.error());
  request.ioctl(encode_flags(format, attr->flags()));
}

awaitable<void> Operations::set_flags(Request request, Ino ino, FlagsFormat format, std::string value,
                                      FlagsChecked checked) {
  SetAttributes set;
  auto flags = decode_flags(format, value);
  if (!flags) co_return request.fail(flags.error());
  auto attr = co_await files_.get_attributes(ino);
  if (!attr) co_return request.fail(attr.error());
  // struct fsxattr has no bit for this flag, so it must not clear it.
  if (format == FlagsFormat::fsxattr) *flags |= attr->flags() & kFlagDirSync;
  if (checked == FlagsChecked::not_yet) {
    const auto uid = owners().users.here(attr->uid()), gid = owners().groups.here(attr->gid());
    if (!uid || !gid) co_return request.finish(EPERM);
    attr->set_uid(*uid);
    attr->set_gid(*gid);
    if (!may_change_flags(request.rights(), *attr, attr->flags() ^ *flags)) co_return request.finish(EPERM);
  } else if (auto may = co_await check_owner(request, ino); !may) {
    co_return request.fail(may.error());
  }
  set.flags = *flags;
  auto done = co_await files_.set_attributes(ino, set, request.number());
  if (!done) co_return request.fail(done.error());
  // These flags are also part of the inode's attributes (statx(2)), which the kernel does not know to be old now.
  invalidator_.forget_attributes(ino);
  request.ioctl({});
}

awaitable<void> Operations::usage(Request request, Ino ino) {
  // Linux tells a FUSE filesystem of an unmount only afterwards, but umount(8) calls statfs(2) on the top before.
  if (ino == subtree_.top()) {
    std::ignore = co_await files_.flush_journal();
    // With an answer it would take the mount for plain FUSE, and skip the helper that reports losses.
    if (command_of(request.process()) == "umount") co_return request.finish(ENOSYS);
  }
  auto usage = co_await files_.usage(ino);
  if (!usage) co_return request.fail(usage.error());
  request.usage(*usage);
}

}  // namespace chordfs::mount
