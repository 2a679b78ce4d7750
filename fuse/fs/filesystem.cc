#include "fuse/fs/filesystem.h"

#include <array>
#include <boost/asio/this_coro.hpp>

#include "fuse/fs/data/attributes.h"
#include "fuse/fs/data/copying.h"
#include "fuse/fs/data/directory_read_ahead.h"
#include "fuse/fs/data/holes.h"
#include "fuse/fs/data/migration.h"
#include "fuse/fs/data/reader.h"
#include "fuse/fs/data/write_behind.h"
#include "fuse/fs/entries/access_times.h"
#include "fuse/fs/entries/namespace.h"
#include "fuse/fs/entries/xattrs.h"
#include "fuse/fs/files.h"
#include "fuse/fs/locks/file_locks.h"
#include "fuse/fs/resumption.h"

namespace chordfs {

class FileSystem::Impl {
 public:
  Impl(Client& client, std::uint64_t cache_bytes, fs::Memos* memos)
      : core(client, fs::CacheSizes(cache_bytes), memos ? *memos : no_memos) {}

  bool has_happened(CallNumber call) const { return core.outcomes.has(call); }
  awaitable<void> forget_snapshots(std::function<bool(Ino)> is_referred_to) {
    constexpr Duration kEvery = 10s;
    for (;;) {
      co_await core.runtime().sleep(kEvery);
      core.metadata.forget_snapshot_inodes([&](Ino ino) { return core.inodes.contains(ino) || is_referred_to(ino); });
    }
  }

  /// In an outage each queued request would wait for seconds in its turn. Without a session they fail at once.
  awaitable<void> end_stalled_unmount(Time until) {
    constexpr Duration kStallMax = 5s;
    const auto left = [this] { return std::pair(core.dirty.bytes(), core.delegations.journal().dirty_changes()); };
    co_await core.runtime().sleep(until - core.runtime().now());
    for (auto before = left();; before = left()) {
      co_await core.runtime().sleep(kStallMax);
      if (left() == before && core.client.has_outage()) break;
    }
    core.session.make_final();
    co_await core.client.close_session();
  }

  /// Runs the change unless one of the inodes is in a mirror or a deleted volume.
  template <class T>
  awaitable<Result<T>> if_writable(std::array<Ino, 2> inodes, awaitable<Result<T>> change) {
    const fs::ChangesInProgress::Change counted(core.changes);
    // Each reply says whether the ring has quotas or mirrors, and a restarted worker may have had none yet.
    if (core.memos.generation() > 0 && !core.client.has_heard_from_leader())
      CO_TRY_VOID(co_await core.client.level_of(core.client.arc_of_ino(inodes[0])));
    if (core.ancestors.may_be_read_only())
      for (const auto ino : inodes) CO_TRY_VOID(co_await core.ancestors.check_writable(ino));
    co_return co_await std::move(change);
  }

  awaitable<Result<void>> administer(Ino ino, wire::Step step) {
    CO_TRY(const auto answer, co_await core.metadata.transact_step(std::move(step), ino));
    core.attrs.note_change(answer);
    co_return Result<void>();
  }

  Result<void> final_flush;
  fs::Memos no_memos;
  fs::Core core;
  fs::WriteBehind writes{core};
  fs::Quotas quotas{core, writes};
  fs::FileLocks locks{core, writes};
  fs::Coherence coherence{core, writes, locks, quotas};
  fs::Defragmenter defragmenter{core, writes.compactor()};
  fs::Migration migration{core, writes.compactor()};
  fs::Reader reader{core, defragmenter};
  fs::DirectoryReadAhead read_ahead{core, reader};
  fs::Attributes attributes{core, writes, read_ahead};
  fs::Namespace names{core, writes, attributes, quotas};
  fs::Holes holes{core, writes, attributes, quotas};
  fs::Copying copying{core, writes, quotas};
  fs::Files files{core, names, writes, reader, read_ahead, holes, copying, locks, coherence, quotas};
  fs::Xattrs xattrs{core};
  fs::AccessTimes access_times{core};
  fs::Resumption resumption{core, files, writes, locks};
};

FileSystem::FileSystem(Client& client, std::uint64_t cache_bytes, fs::Memos* memos)
    : impl_(std::make_unique<Impl>(client, cache_bytes, memos)) {}
FileSystem::~FileSystem() = default;

Client& FileSystem::client() {
  return impl_->core.client;
}

void FileSystem::own_directories() {
  impl_->core.delegations.acquirer().enable();
}

void FileSystem::defragment_on_read() {
  impl_->defragmenter.enable();
}

void FileSystem::use_disk_cache(fs::DiskCache& cache) {
  impl_->core.blocks.use_disk_cache(cache);
}

void FileSystem::work_for_csi() {
  impl_->core.ancestors.honour_seals();
}

void FileSystem::link_without_charge() {
  impl_->names.link_without_charge();
}

void FileSystem::work_for_mirror() {
  impl_->core.ancestors.ignore_limits();
  impl_->core.session.make_final();
  impl_->names.bypass_trash();
}

awaitable<Result<void>> FileSystem::start(std::string name) {
  CO_TRY_VOID(co_await impl_->core.session.open(std::move(name)));
  impl_->core.delegations.start();
  impl_->writes.start();
  impl_->coherence.start();
  co_return Result<void>();
}

awaitable<void> FileSystem::resume(std::string name, std::set<CallNumber> waiting) {
  co_await impl_->resumption.resume(std::move(name), std::move(waiting));
  // The earlier process may have used write-back. Without delegations no call would wait for its journal.
  if (!impl_->core.delegations.is_enabled()) std::ignore = co_await impl_->core.delegations.inherited_committed();
  impl_->core.delegations.start();
  impl_->writes.start();
  impl_->coherence.start();
  impl_->quotas.inherit();
}

awaitable<void> FileSystem::serve(CallNumber call, awaitable<void> task) {
  return impl_->core.abandoned.serve(call, std::move(task));
}

Time FileSystem::abandon(CallNumber call) {
  return impl_->core.abandoned.abandon(call);
}

bool FileSystem::is_abandoned(CallNumber call) const {
  return impl_->core.abandoned.contains(call);
}

bool FileSystem::has_happened(CallNumber call) const {
  return impl_->has_happened(call);
}

bool FileSystem::has_stalled_drop() const {
  return impl_->core.mapped.has_stalled_drop();
}

void FileSystem::answered(CallNumber call) {
  impl_->core.outcomes.forget(call);
  impl_->core.errors.answered(call);
}

awaitable<void> FileSystem::stop() {
  // The final flush has a time limit of its own, for nodes that are being restarted. systemd allows 90 s.
  constexpr Duration kFinalFlushMax = 30s;
  const auto until = impl_->core.runtime().now() + kFinalFlushMax;
  impl_->core.client.set_timeout({});
  impl_->core.tasks.spawn("end a stalled unmount", impl_->end_stalled_unmount(until));
  impl_->final_flush = co_await impl_->files.close_all(until);
  co_await impl_->quotas.stop();
  co_await impl_->access_times.stop();
  co_await impl_->coherence.stop();
  if (auto flushed = co_await impl_->core.delegations.flush_for_unmount(until); !flushed)
    impl_->final_flush = std::move(flushed);
  // No program may have heard of an earlier loss.
  if (const auto lost = impl_->core.errors.check_mount(); !lost && impl_->final_flush)
    impl_->final_flush = Error{
        Errc::io_error, fmt::format("cached changes were lost ({}); the log names the files", lost.error().text())};
  co_await impl_->core.errors.flush_log();
  impl_->core.tasks.stop();
  co_await impl_->core.tasks.join();
  co_await impl_->core.client.close_session();
}

Result<void> FileSystem::final_flush() const {
  return impl_->final_flush;
}

void FileSystem::observe_losses(LossObserver observer) {
  impl_->core.errors.observe(std::move(observer));
}

// ---- Names ----

awaitable<Result<wire::Attr>> FileSystem::lookup(Ino dir, std::string name) {
  return impl_->attributes.lookup({dir, std::move(name)});
}
awaitable<Result<wire::Attr>> FileSystem::make(Ino dir, std::string name, NewObject object, Caller caller,
                                               CallNumber call) {
  if (impl_->has_happened(call)) return impl_->resumption.answer_with_attr(call);
  return impl_->if_writable(
      {dir}, impl_->names.make({dir, std::move(name)}, std::move(object), caller, fs::Namespace::Make::closed, call));
}
awaitable<Result<Opened>> FileSystem::create(Ino dir, std::string name, NewObject object, Caller caller,
                                             CallNumber call) {
  if (impl_->has_happened(call)) return impl_->resumption.answer_with_handle(call);
  return impl_->if_writable({dir}, impl_->files.create({dir, std::move(name)}, std::move(object), caller, call));
}
awaitable<Result<wire::Attr>> FileSystem::link(Ino ino, Ino dir, std::string name, CallNumber call) {
  if (impl_->has_happened(call)) return impl_->resumption.answer_with_attr(call);
  return impl_->if_writable({ino, dir}, impl_->names.link(ino, {dir, std::move(name)}, call));
}
awaitable<Result<void>> FileSystem::unlink(Ino dir, std::string name, CallNumber call, Caller remover, MayRemove may) {
  if (impl_->has_happened(call)) return impl_->resumption.answer(call);
  return impl_->if_writable({dir}, impl_->names.remove({dir, std::move(name)}, wire::UnlinkInode::MUST_NOT_BE_DIRECTORY,
                                                       remover, std::move(may), call));
}
awaitable<Result<void>> FileSystem::remove_directory(Ino dir, std::string name, CallNumber call, Caller remover,
                                                     MayRemove may) {
  if (impl_->has_happened(call)) return impl_->resumption.answer(call);
  return impl_->if_writable({dir}, impl_->names.remove({dir, std::move(name)}, wire::UnlinkInode::MUST_BE_DIRECTORY,
                                                       remover, std::move(may), call));
}
awaitable<Result<void>> FileSystem::restore(Removed removed, Ino dir, std::string name) {
  return impl_->if_writable({dir}, impl_->names.restore(std::move(removed), {dir, std::move(name)}));
}
awaitable<Result<void>> FileSystem::rename(Ino dir, std::string name, Ino to_dir, std::string to_name, Rename how,
                                           std::optional<Caller> whiteout, CallNumber call, Caller remover,
                                           MayRemove may) {
  if (impl_->has_happened(call)) return impl_->resumption.answer(call);
  return impl_->if_writable({dir, to_dir},
                            impl_->names.rename({{dir, std::move(name)}, {to_dir, std::move(to_name)}, how}, remover,
                                                std::move(may), whiteout, call));
}

// ---- Attributes ----

awaitable<Result<wire::Attr>> FileSystem::get_attributes(Ino ino) {
  return impl_->attributes.get(ino);
}
Duration FileSystem::entry_timeout(const wire::Attr& attr, Ino dir, const std::string& name) {
  return impl_->core.metadata.kernel_timeout(attr, dir, name);
}
bool FileSystem::is_kernel_cache_valid(Ino ino) const {
  return impl_->core.kernel_cache.holds(ino);
}
awaitable<Result<wire::Attr>> FileSystem::set_attributes(Ino ino, SetAttributes set, CallNumber call) {
  if (impl_->has_happened(call)) return impl_->resumption.answer_with_attr(call);
  if (set.atime || set.atime_now) impl_->access_times.forget(ino);
  return impl_->if_writable({ino}, impl_->attributes.set(ino, set, call));
}
awaitable<Result<bool>> FileSystem::has_both_names(Ino ino, fs::EntryPlace one, fs::EntryPlace other) {
  return impl_->names.has_both_names(ino, std::move(one), std::move(other));
}

awaitable<Result<std::string>> FileSystem::read_link(Ino ino) {
  return impl_->attributes.read_link(ino);
}
awaitable<Result<std::vector<DirectoryEntry>>> FileSystem::read_directory(Ino dir, std::uint64_t cookie,
                                                                          std::size_t entries_max, bool plus) {
  return impl_->attributes.read_directory(dir, cookie, entries_max, plus);
}
awaitable<Result<Usage>> FileSystem::usage(Ino ino) {
  return impl_->attributes.usage(ino);
}

awaitable<Result<void>> FileSystem::set_limit(wire::SetQuota limit) {
  const auto dir = limit.dir();
  wire::Step step;
  *step.mutable_set_quota() = std::move(limit);
  return impl_->administer(dir, std::move(step));
}
awaitable<Result<void>> FileSystem::set_class(wire::SetClass change) {
  const auto ino = change.ino();
  wire::Step step;
  *step.mutable_set_class() = std::move(change);
  return impl_->administer(ino, std::move(step));
}
awaitable<Result<void>> FileSystem::migrate(Ino ino, MigrationHooks hooks) {
  return impl_->if_writable<void>({ino, ino}, impl_->migration.migrate(ino, std::move(hooks)));
}
awaitable<Result<BytesByClass>> FileSystem::bytes_by_class(Ino ino) {
  return impl_->migration.count(ino);
}
awaitable<Result<void>> FileSystem::check_writable(Ino ino) {
  if (is_in_snapshot(ino)) co_return Error{Errc::read_only, "a snapshot cannot be changed"};
  co_return co_await impl_->core.ancestors.check_writable(ino);
}

// ---- Snapshots ----

bool FileSystem::is_in_snapshot(Ino ino) const {
  return impl_->core.metadata.is_read_only(ino);
}
SnapshotCut FileSystem::snapshot_of(Ino ino) const {
  return impl_->core.metadata.snapshot_of(ino);
}

Ino FileSystem::origin_of(Ino ino) const {
  return impl_->core.metadata.origin_of(ino);
}
Ino FileSystem::st_ino_of(Ino ino) const {
  return impl_->core.metadata.st_ino_of(ino);
}

void FileSystem::forget_snapshots_unless(std::function<bool(Ino)> is_referred_to) {
  impl_->core.tasks.spawn("forget inodes of snapshots", impl_->forget_snapshots(std::move(is_referred_to)));
}

// ---- Files ----

awaitable<Result<Opened>> FileSystem::open(Ino ino, CallNumber call, Access access) {
  return impl_->files.open(ino, call, access);
}
awaitable<Result<Bytes>> FileSystem::read(Handle handle, std::uint64_t offset, std::size_t size, Destination to) {
  return impl_->files.read(handle, offset, size, to);
}
void FileSystem::note_direct_io(Handle handle) {
  impl_->files.note_direct_io(handle);
}
void FileSystem::note_nfs_server(Handle handle) {
  impl_->files.note_nfs_server(handle);
}
awaitable<Result<void>> FileSystem::check_usable(Handle handle) {
  CO_TRY_VOID(co_await impl_->files.usable(handle));
  co_return Result<void>();
}
std::optional<FileSystem::OpenState> FileSystem::open_state(Ino ino) const {
  const auto inode = impl_->core.inodes.find(ino);
  if (!inode) return std::nullopt;
  auto& client = impl_->core.client;
  const auto lease = inode->pages.lease();
  const auto version = inode->attr.version();
  return OpenState{
      .version = version,
      .size = inode->writing.unsent().owes() ? inode->shown_size() : inode->attr.size(),
      .has_changed = inode->pages.recalls() > 0 || inode->pages.version() != version,
      .has_locks = !inode->locks.none(),
      .grants_locks = inode->locks.kept() != nullptr,
      .has_lapsed_pages = inode->pages.retained() != 0 || (lease != 0 && !client.holds(client.arc_of_ino(ino), lease)),
      .has_lock_delegation = inode->locks.kept() != nullptr && !inode->locks.keeps_only_shared(),
      .is_writable = inode->write_handles > 0,
      .mode = inode->writing.unsent().attributes() ? inode->writing.shown(inode->attr).mode() : inode->attr.mode(),
      .generation = inode->generation};
}
awaitable<Result<void>> FileSystem::write(Handle handle, std::uint64_t offset, Bytes bytes, CallNumber call,
                                          Source source, const PageChanges* changes) {
  return impl_->files.write(handle, offset, std::move(bytes), call, source, changes);
}
awaitable<Result<void>> FileSystem::append(Handle handle, std::uint64_t expected, Bytes bytes, std::uint64_t rest,
                                           CallNumber call, Source source) {
  return impl_->files.append(handle, expected, std::move(bytes), rest, call, source);
}
bool FileSystem::try_write(Handle handle, std::uint64_t offset, const Bytes& bytes, Placing placing, CallNumber call) {
  return impl_->files.try_write(handle, offset, bytes, placing, call);
}
std::optional<std::uint32_t> FileSystem::cached_mode_without(Ino ino, const std::string& xattr) {
  const auto inode = impl_->core.inodes.find(ino);
  // The lease that vouches for the attribute covers the mode as well.
  if (!inode || inode->writing.unsent().attributes() || !impl_->xattrs.is_known_absent(ino, xattr)) return std::nullopt;
  return inode->attr.mode();
}
void FileSystem::when_pages_are_old(std::function<void(Ino)> call, std::function<awaitable<void>(Ino)> drop) {
  impl_->core.inodes.connect_kernel(std::move(call), std::move(drop));
}

awaitable<Result<void>> FileSystem::flush(Handle handle) {
  return impl_->files.flush(handle);
}
awaitable<Result<bool>> FileSystem::lock(Handle handle, wire::FileLock lock,
                                         std::shared_ptr<Interruption> interruption) {
  return impl_->files.lock(handle, std::move(lock), std::move(interruption));
}
awaitable<Result<bool>> FileSystem::lock_after_releases(Handle handle, wire::FileLock lock) {
  return impl_->files.lock_after_releases(handle, std::move(lock));
}
void FileSystem::before_confirming_releases(std::function<awaitable<void>()> read_queued) {
  impl_->locks.releases().connect_kernel(std::move(read_queued));
}
void FileSystem::note_lock_holder(Ino ino, std::uint32_t process) {
  if (impl_->core.inodes.contains(ino)) impl_->locks.mappings().note(ino, process);
}
void FileSystem::find_mappings_with(MappingHooks hooks) {
  impl_->locks.mappings().connect_kernel(std::move(hooks));
}
awaitable<Result<std::optional<wire::FileLock>>> FileSystem::test_lock(Handle handle, wire::FileLock lock) {
  return impl_->files.test_lock(handle, std::move(lock));
}
awaitable<Result<void>> FileSystem::close(Handle handle, std::uint64_t lock_owner) {
  return impl_->files.close(handle, lock_owner);
}
awaitable<Result<void>> FileSystem::sync(Handle handle, Ino ino, CallNumber call) {
  return impl_->files.sync(ino, handle, call);
}

awaitable<Result<void>> FileSystem::sync_all(CallNumber call) {
  CO_TRY_VOID(co_await impl_->coherence.sync_all());
  CO_TRY_VOID(impl_->core.abandoned.check(co_await asio::this_coro::cancellation_state));
  co_return impl_->core.errors.check_mount(call);
}

awaitable<Result<void>> FileSystem::flush_journal() {
  return impl_->core.delegations.flush();
}

awaitable<Result<void>> FileSystem::sync_directory(Ino ino, CallNumber call) {
  return impl_->files.sync(ino, std::nullopt, call);
}
awaitable<Result<void>> FileSystem::allocate(Handle handle, std::uint64_t offset, std::uint64_t length, Allocate how,
                                             CallNumber call) {
  auto& files = impl_->files;
  return files.sync_if_nfs(
      handle, call,
      impl_->has_happened(call) ? impl_->resumption.answer(call) : files.allocate(handle, offset, length, how, call));
}
awaitable<Result<std::optional<std::uint64_t>>> FileSystem::seek(Handle handle, std::uint64_t offset, Seek what) {
  return impl_->files.seek(handle, offset, what);
}
awaitable<Result<std::uint64_t>> FileSystem::copy(Handle from, std::uint64_t from_offset, Handle to,
                                                  std::uint64_t to_offset, std::uint64_t length, CallNumber call) {
  auto& files = impl_->files;
  return files.sync_if_nfs(to, call,
                           impl_->has_happened(call) ? impl_->resumption.answer_with_length(call)
                                                     : files.copy(from, from_offset, to, to_offset, length, call));
}
awaitable<void> FileSystem::release(Handle handle) {
  return impl_->files.release(handle);
}

// ---- Times of access ----

void FileSystem::keep_access_times() {
  impl_->access_times.start();
}
void FileSystem::accessed(Ino ino) {
  impl_->access_times.accessed(ino);
}

// ---- Extended attributes ----

awaitable<Result<std::string>> FileSystem::get_xattr(Ino ino, std::string name) {
  return impl_->xattrs.get(ino, std::move(name));
}
awaitable<Result<std::vector<std::string>>> FileSystem::list_xattrs(Ino ino) {
  return impl_->xattrs.list(ino);
}
awaitable<Result<void>> FileSystem::set_xattr(Ino ino, std::string name, std::string value, SetXattr how,
                                              CallNumber call) {
  if (impl_->has_happened(call)) co_return co_await impl_->resumption.answer(call);
  CO_TRY_VOID(co_await impl_->writes.settle(ino));
  co_return co_await impl_->if_writable({ino}, impl_->xattrs.set(ino, std::move(name), std::move(value), how, call));
}
awaitable<Result<void>> FileSystem::remove_xattr(Ino ino, std::string name, CallNumber call) {
  if (impl_->has_happened(call)) co_return co_await impl_->resumption.answer(call);
  CO_TRY_VOID(co_await impl_->writes.settle(ino));
  co_return co_await impl_->if_writable({ino}, impl_->xattrs.remove(ino, std::move(name), call));
}

}  // namespace chordfs
