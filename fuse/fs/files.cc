#include "fuse/fs/files.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <iterator>
#include <vector>

#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::fs {

namespace {
/// A read is repeated if it gets no lease, or outlasts a recall. Leaders before version 0.4 let writers pass readers.
constexpr int kReadAttempts = 40;
/// Each of these takes one of the 64 places that the kernel has for requests in the background.
constexpr int kReleasesWaitingMax = 32;
constexpr Duration kFinalFlushPause = 100ms;
constexpr std::size_t kFinalFlushesAtOnce = 8;
/// Holders and leaders before version 0.4 do not confirm releases, so a lock is retried for a moment instead.
constexpr Duration kLockAgainAfter = 1ms, kLockAgainAfterMax = 81ms;

class WriteInProgress {
 public:
  WriteInProgress(Runtime& runtime, WriteDelegation& writer) : runtime_(runtime), writer_(writer) {
    writer_.write_begins(runtime_.now());
  }
  WriteInProgress(const WriteInProgress&) = delete;
  ~WriteInProgress() { writer_.write_ends(runtime_.now()); }

 private:
  Runtime& runtime_;
  WriteDelegation& writer_;
};

/// What came along with an open, if it is the whole map of the file.
void remember_contents(Core& core, InodeState& inode, wire::QueryAnswer answer) {
  if (inode.attr.type() != wire::FILE_REGULAR || !answer.end()) return;
  auto piece = std::make_shared<MapPiece>();
  add_to(*piece, std::move(answer));
  auto reached = piece->extents.empty() ? 0 : piece->extents.back().offset() + piece->extents.back().length();
  if (piece->record || (reached >= inode.attr.size() && reached <= kMapPieceBytes))
    core.attrs.cache_map_piece(inode, std::move(piece));
}
}  // namespace

Result<std::shared_ptr<OpenFile>> Files::find(Handle handle) const {
  auto found = handles_.find(handle);
  if (found == handles_.end()) return Error{Errc::bad_handle, fmt::format("handle {} is not open", handle)};
  return found->second;
}

std::shared_ptr<InodeState> Files::acquire(Ino ino) {
  auto state = core_.inodes.find(ino);
  if (!state) {
    state = core_.inodes.insert(ino, core_.metadata.is_read_only(ino));
    state->locks.keep_memos(core_.memos, ino);
  }
  ++state->handles;
  return state;
}

void Files::let_go(const std::shared_ptr<InodeState>& inode) {
  if (--inode->handles > 0) return;
  // What could not be stored by now has been reported by flush, and no handle is left that could try again.
  if (!inode->writing.unsent().empty() || !inode->writing.unnamed()->empty())
    writes_.drop_unnamed(inode->writing.unnamed());
  inode->writing.clear();
  core_.dirty.recount(*inode);
  inode->loss = {};
  coherence_.closed(inode);
  core_.attrs.note_closed(*inode);
  core_.inodes.erase(*inode);
  locks_.mappings().forget(inode->ino);
  core_.delegations.note_closed(inode->ino);
}

void Files::add(std::shared_ptr<InodeState> inode, const memo::Handle& what, Memo memo) {
  auto file = std::make_shared<OpenFile>();
  file->handle = what.handle();
  file->memo = std::move(memo);
  file->epoch = what.epoch();
  file->is_read_only = what.read_only();
  file->is_of_nfs_server = what.of_nfs_server();
  file->is_nfs_holder = what.nfs_holder();
  if (what.nfs_holder()) inode->failures.add_nfs_holder(what.epoch());
  inode->is_executed |= what.executes();
  if (!what.read_only()) ++inode->write_handles;
  file->reported = inode->failures.mark();
  file->inode = std::move(inode);
  core_.client.opened(file->inode->ino);
  handles_.emplace(what.handle(), std::move(file));
}

Handle Files::add(std::shared_ptr<InodeState> inode, CallNumber call, Access access) {
  memo::Head head;
  head.set_call(call);
  auto& what = *head.mutable_handle();
  what.set_handle(next_handle_++);
  what.set_ino(inode->ino);
  what.set_epoch(core_.errors.epoch());
  what.set_read_only(access != Access::read_write);
  what.set_executes(access == Access::execute);
  add(std::move(inode), what, core_.memos.put(head));
  return what.handle();
}

void Files::inherit(Memo memo) {
  const auto what = memo.head().handle();
  add(acquire(what.ino()), what, std::move(memo));
  auto& inode = *core_.inodes.find(what.ino());
  inode.is_inherited = true;
  inode.drain.inherit();
  // The earlier worker may have answered a recall, since which the kernel's size is outdated.
  inode.pages.recalled();
}

void Files::skip_earlier_losses() {
  for (const auto& [handle, file] : handles_)
    if (const auto& loss = file->inode->loss; loss && loss.number() < file->memo.number())
      file->reported = file->inode->failures.mark();
}

void Files::update_memo(OpenFile& file) {
  if (!file.memo) return;
  auto head = file.memo.head();
  head.mutable_handle()->set_of_nfs_server(file.is_of_nfs_server);
  head.mutable_handle()->set_nfs_holder(file.is_nfs_holder);
  core_.memos.replace(file.memo, head);
}

void Files::note_nfs_server(Handle handle) {
  auto& file = *handles_.at(handle);
  file.is_of_nfs_server = true;
  update_memo(file);
}

Result<void> Files::note_nfs_holder(OpenFile& file) {
  auto& failures = file.inode->failures;
  TRY_VOID(failures.check_not_fenced(file.epoch));
  file.is_nfs_holder = true;
  file.reported = failures.mark();
  failures.add_nfs_holder(file.epoch);
  update_memo(file);
  return {};
}

// ---- Opening ----

awaitable<Result<Opened>> Files::create(EntryPlace place, NewObject object, Caller caller, CallNumber call) {
  const auto asked = core_.writers.begin_request();
  CO_TRY(auto attr, co_await names_.make(std::move(place), std::move(object), caller, Namespace::Make::opens, call));
  auto inode = acquire(attr.ino());
  inode->saw(attr);
  core_.writers.note_writer(*inode, attr, asked);
  inode->pages.seen_at(attr.version());
  co_return Opened{add(std::move(inode), call), attr, false};
}

/// Only a session keeps open files and gets leases, so a mount that never writes must replace an expired one too.
awaitable<void> Files::confirm_session() {
  const AtEnd end([this] { is_confirming_session_ = false; });
  std::ignore = co_await core_.session.confirm();
  co_await core_.runtime().sleep(kSessionRenewEvery);
}

awaitable<Result<Opened>> Files::open(Ino ino, CallNumber call, Access access) {
  if (core_.client.leases() && !core_.client.is_session_sure() && !std::exchange(is_confirming_session_, true))
    core_.tasks.spawn("confirm the session", confirm_session());
  core_.lookups.opened(ino);
  if (core_.delegations.lacks_inline_data(ino)) co_await core_.delegations.acquirer().before_open(ino);
  co_await read_ahead_.before_open(ino);
  CO_TRY(auto answer, co_await core_.metadata.get_inode(ino, GetInode::opens));
  const auto attr = answer.inode().attr();
  if (attr.type() == wire::FILE_DIRECTORY)
    co_return Error{Errc::is_directory, fmt::format("inode {:x} is a directory", ino)};
  auto inode = acquire(ino);
  inode->saw(attr);
  if (inode->attr.version() == attr.version()) remember_contents(core_, *inode, std::move(answer));
  // If unchanged, the kernel keeps its pages and reads from them without asking this mount: a lease must cover them.
  const bool unchanged = inode->pages.seen_at(attr.version()) && coherence_.cover(*inode);
  inode->contents.forget_xattrs();
  co_return Opened{add(inode, call, access), inode->writing.shown(attr), unchanged};
}

// ---- Working with a handle ----

awaitable<Result<std::shared_ptr<OpenFile>>> Files::usable(Handle handle) {
  CO_TRY(auto file, find(handle));
  if (!file->inode->locks.none()) CO_TRY_VOID(co_await core_.session.confirm_locks(file->inode));
  CO_TRY_VOID(file->usable());
  if (core_.lacks_attr(*file->inode)) CO_TRY_VOID(co_await core_.metadata.get_attr(file->inode->ino));
  // The kernel has dropped its pages at the restart, so all that it gets are of this version or a later one.
  if (auto& inode = *file->inode; std::exchange(inode.is_inherited, false) && inode.pages.version() == 0 && !inode.loss)
    inode.pages.seen_at(inode.attr.version());
  co_return file;
}

bool Files::has_abandoned_lock_call(Ino ino, std::uint64_t owner) const {
  const auto [first, last] = lock_calls_.equal_range({ino, owner});
  return std::any_of(first, last, [](const auto& call) { return call.second(); });
}

awaitable<Result<bool>> Files::lock(Handle handle, wire::FileLock lock, std::shared_ptr<Interruption> interruption) {
  CO_TRY(auto file, find(handle));
  const auto is_abandoned = core_.abandoned.test_for(co_await asio::this_coro::cancellation_state);
  // An unlock or a close runs on after a signal has ended its call, and would release this lock too.
  while (lock.type() != wire::FileLock::NONE && has_abandoned_lock_call(file->inode->ino, lock.owner())) {
    if (is_abandoned()) co_return withdrawn();
    co_await core_.runtime().sleep(kLockAgainAfterMax);
  }
  const AtEnd end(
      [this, call = lock_calls_.insert({{file->inode->ino, lock.owner()}, is_abandoned})] { lock_calls_.erase(call); });
  CO_TRY_VOID(co_await usable(handle));
  // Nobody can write a file of a snapshot, so no lock of it is in the way of anything.
  if (file->inode->read_only) co_return false;
  if (file->is_stateless() && lock.type() != wire::FileLock::NONE && is_open(handle))
    CO_TRY_VOID(note_nfs_holder(*file));
  const auto owner = owner_of(lock);
  auto done = co_await locks_.set(file, std::move(lock), std::move(interruption));
  if (done && !is_open(handle)) co_await locks_.abandon(std::move(file), owner);
  co_return done;
}

awaitable<Result<bool>> Files::lock_after_releases(Handle handle, wire::FileLock wanted) {
  using Conflict = FileLocks::Conflict;
  CO_TRY(auto file, co_await usable(handle));
  CO_TRY(const auto conflict, co_await locks_.test_after_releases(std::move(file), wanted));
  if (conflict == Conflict::held) co_return Error{Errc::would_block, "another process holds a conflicting lock"};
  for (auto pause = kLockAgainAfter;; pause *= 3) {
    auto done = co_await lock(handle, wanted, nullptr);
    if (done.code() != Errc::would_block || conflict == Conflict::free || pause > kLockAgainAfterMax) co_return done;
    REACHED("lock is retried for a holder that cannot be asked");
    co_await core_.runtime().sleep(pause);
  }
}

awaitable<Result<std::optional<wire::FileLock>>> Files::test_lock(Handle handle, wire::FileLock lock) {
  CO_TRY(auto file, co_await usable(handle));
  if (file->inode->read_only) co_return std::optional<wire::FileLock>();
  co_return co_await locks_.test(std::move(file), std::move(lock));
}

awaitable<Result<void>> Files::close(Handle handle, std::uint64_t lock_owner) {
  const auto found = find(handle);
  const bool last = found && (*found)->inode->handles == 1;
  const Ino ino = found ? (*found)->inode->ino : 0;
  const auto state = co_await asio::this_coro::cancellation_state;
  const auto call = lock_calls_.insert({{ino, lock_owner}, core_.abandoned.test_for(state)});
  const AtEnd end([&] { lock_calls_.erase(call); });
  // As in NFS, a reader's close neither waits for the dirty data of other handles nor reports their errors.
  Result<void> done;
  if (found && (*found)->is_read_only)
    done = (*found)->usable();
  else
    done = co_await flush(handle, last ? WriteBehind::After::done : WriteBehind::After::goes_on);
  // Its program may have been killed in the middle of an append.
  if (found && !(*found)->inode->appending.expects_rest(core_.runtime().now())) prepaid_.erase(handle);
  if (auto file = find(handle)) co_await locks_.closed_by((*file)->inode, lock_owner);
  co_return done;
}

/// A read that has waited through an outage may have the bytes of the host that has taken the file meanwhile.
awaitable<Result<Bytes>> Files::read_unless_fenced(std::shared_ptr<OpenFile> file, std::uint64_t offset,
                                                   std::size_t size, Destination to) {
  CO_TRY(auto bytes, co_await reader_.read(file, offset, size, to));
  if (!file->inode->locks.none()) CO_TRY_VOID(co_await core_.session.confirm_locks(file->inode));
  CO_TRY_VOID(file->usable());
  co_return bytes;
}

awaitable<Result<Bytes>> Files::read(Handle handle, std::uint64_t offset, std::size_t size, Destination to) {
  CO_TRY(auto file, co_await usable(handle));
  if (offset == 0) read_ahead_.note_read(file->inode->attr);
  if (to == Destination::program) {
    CO_TRY_VOID(co_await coherence_.refresh(file->inode));
    co_return co_await read_unless_fenced(file, offset, size, to);
  }
  auto& pages = file->inode->pages;
  for (int attempt = 1;; ++attempt) {
    CO_TRY_VOID(co_await coherence_.refresh(file->inode));
    // Nothing would drop pages that the kernel has filled without a lease.
    const bool is_last = attempt == kReadAttempts;
    if (!coherence_.is_leased(*file->inode) && !is_last) continue;
    const auto before = pages.recalls();
    pages.leased_read_begins();
    const AtEnd end([&] { pages.leased_read_ends(); });
    auto bytes = co_await read_unless_fenced(file, offset, size, to);
    const bool is_awaited = pages.recalls() == before + 1 && core_.runtime().now() < pages.recall_waits_until();
    if (is_awaited) co_return bytes;
    if ((pages.recalls() != before || !coherence_.is_leased(*file->inode)) && !is_last) continue;
    coherence_.cover(*file->inode);
    co_return bytes;
  }
}

bool Files::has_write_limits() const {
  return core_.client.has_quotas() || core_.ancestors.may_be_read_only();
}

awaitable<Result<Quotas::Charge>> Files::charge(std::shared_ptr<InodeState> inode, std::optional<std::uint64_t> offset,
                                                std::uint64_t bytes, CallNumber call, Source source) {
  if (inode->read_only) co_return Error{Errc::read_only, "a snapshot cannot be changed"};
  // Another mount may have cleared the flag, and nothing else would tell a handle whose writes are all refused.
  if (inode->attr.flags() & kFlagImmutable) CO_TRY_VOID(co_await coherence_.refresh(inode));
  if (inode->attr.flags() & kFlagImmutable) co_return Error{Errc::not_permitted, "the file is immutable"};
  if (!has_write_limits()) co_return Quotas::Charge();
  // An earlier worker has charged and taken these bytes, so a refusal would be wrong.
  if (const auto& taken = inode->written.all();
      call != 0 && core_.memos.generation() > 0 && !taken.empty() && taken.back().head().call() == call)
    co_return Quotas::Charge();
  if (source == Source::mapping) {
    CO_TRY_VOID(co_await coherence_.check_mapped_write(*inode));
  } else {
    CO_TRY_VOID(co_await core_.ancestors.check_writable(inode->attr));
  }
  co_return co_await quotas_.charge_bytes(std::move(inode), offset, bytes);
}

/// An earlier worker has checked this write and taken its bytes. Only its commit may time out, because that drops them.
awaitable<Result<void>> Files::end_repeated_write(Handle handle, CallNumber call, Source source) {
  CO_TRY(const auto file, find(handle));
  if (const auto ready = file->usable(); !ready) {
    if (source == Source::mapping) core_.errors.record(*file->inode, ready.error());
    co_return ready;
  }
  const WriteInProgress writing(core_.runtime(), file->inode->writer);
  if (source == Source::mapping) file->inode->locks.note_mapped_write();
  auto done = co_await writes_.end_repeated_write(file->inode, call, source);
  coherence_.cover(*file->inode);
  co_return done;
}

bool Files::is_of_nfs_server(Handle handle) const {
  const auto found = handles_.find(handle);
  return found != handles_.end() && found->second->is_of_nfs_server;
}

template <class T>
awaitable<Result<T>> Files::durably(Handle handle, CallNumber call, awaitable<Result<T>> change) {
  CO_TRY(const auto file, find(handle));
  const auto& failures = file->inode->failures;
  // It is not known when an earlier worker has begun the write.
  const bool is_repeated = core_.outcomes.has(call);
  const auto epoch = is_repeated ? file->epoch : core_.errors.epoch();
  const auto begun = is_repeated ? file->reported : failures.mark();
  auto done = co_await std::move(change);
  if (!done) co_return done;
  CO_TRY_VOID(co_await sync(file->inode->ino, file->handle, call));
  // Another client's call may have taken the report of a loss.
  if (const auto* error = failures.since(begun); error != nullptr && !file->is_harmless(*error, begun))
    co_return *error;
  CO_TRY_VOID(failures.check_not_fenced(epoch));
  co_return done;
}

template <class T>
awaitable<Result<T>> Files::sync_if_nfs(Handle handle, CallNumber call, awaitable<Result<T>> change) {
  if (!is_of_nfs_server(handle)) return change;
  return durably(handle, call, std::move(change));
}
template awaitable<Result<void>> Files::sync_if_nfs(Handle, CallNumber, awaitable<Result<void>>);
template awaitable<Result<std::uint64_t>> Files::sync_if_nfs(Handle, CallNumber, awaitable<Result<std::uint64_t>>);

awaitable<Result<void>> Files::write(Handle handle, std::uint64_t offset, Bytes bytes, CallNumber call, Source source,
                                     const PageChanges* changes) {
  if (!is_of_nfs_server(handle) || source == Source::mapping)
    return take_write(handle, offset, std::move(bytes), call, source, changes);
  return durably(handle, call, take_write(handle, offset, std::move(bytes), call, Source::synchronous_call, nullptr));
}

awaitable<Result<void>> Files::append(Handle handle, std::uint64_t expected, Bytes bytes, std::uint64_t rest,
                                      CallNumber call, Source source) {
  if (!is_of_nfs_server(handle)) return take_append(handle, expected, std::move(bytes), rest, call, source);
  // The kernel may end the call after any part, so none waits for its rest.
  return durably(handle, call, take_append(handle, expected, std::move(bytes), 0, call, Source::synchronous_call));
}

awaitable<Result<void>> Files::take_write(Handle handle, std::uint64_t offset, Bytes bytes, CallNumber call,
                                          Source source, const PageChanges* changes) {
  if (core_.outcomes.has(call)) co_return co_await end_repeated_write(handle, call, source);
  const ChangesInProgress::Change counted(core_.changes);
  CO_TRY(const auto file, find(handle));
  const WriteInProgress writing(core_.runtime(), file->inode->writer);
  if (source == Source::mapping) file->inode->locks.note_mapped_write();
  const auto mapped = source == Source::mapping ? std::optional(core_.mapped.begin(file->inode->ino)) : std::nullopt;
  const AtEnd end([&] {
    if (mapped) core_.mapped.end(*mapped);
  });
  const auto ready = co_await usable(handle);
  const auto charged = ready ? co_await charge(file->inode, offset, bytes.size(), call, source) : ready.error();
  if (source == Source::mapping && charged.code() == Errc::over_quota)
    co_return co_await write_back_over_quota(file, offset, std::move(bytes), call, changes, charged.error());
  auto done = charged ? co_await writes_.write(file, offset, std::move(bytes), call, source, changes) : charged.error();
  // No program hears this error, and an unlock must not pass the file on as if it had these bytes.
  if (!done && source == Source::mapping) core_.errors.record(*file->inode, done.error());
  if (charged) coherence_.cover(*file->inode);
  co_return done;
}

awaitable<Result<void>> Files::write_back_over_quota(std::shared_ptr<OpenFile> file, std::uint64_t offset, Bytes pages,
                                                     CallNumber call, const PageChanges* changes, Error refusal) {
  const RangeSet::Range all{offset, offset + pages.size()};
  const auto changed = changes != nullptr ? changes->ranges : std::vector(1, all);
  const auto holes = co_await quotas_.read_holes(file->inode->ino, all);
  // Its generation is unknown, so the pages are not written whole.
  PageChanges uncharged;
  if (holes)
    for (const auto& range : changed)
      std::ranges::copy(holes->ranges.without(range), std::back_inserter(uncharged.ranges));
  const bool is_complete = uncharged.ranges == changed;
  // This comes first, because the next worker would take a repeated call for done.
  if (!is_complete) core_.errors.record(*file->inode, refusal);
  if (!uncharged.ranges.empty()) {
    const auto done = co_await writes_.write(file, offset, std::move(pages), call, Source::mapping, &uncharged);
    if (!done) core_.errors.record(*file->inode, done.error());
    coherence_.cover(*file->inode);
    CO_TRY_VOID(done);
  }
  if (!is_complete) co_return refusal;
  co_return Result<void>();
}

awaitable<Result<void>> Files::take_append(Handle handle, std::uint64_t expected, Bytes bytes, std::uint64_t rest,
                                           CallNumber call, Source source) {
  if (core_.outcomes.has(call)) co_return co_await end_repeated_write(handle, call, source);
  const ChangesInProgress::Change counted(core_.changes);
  CO_TRY(auto file, co_await usable(handle));
  const WriteInProgress writing(core_.runtime(), file->inode->writer);
  // The first part pays for all, because a later charge could need a commit, which would tear the write apart.
  const auto known_rest = rest < core_.sizes.dirty_bytes ? rest : 0;
  auto paid = prepaid_.extract(handle);
  if (paid &&
      (paid.mapped().bytes != bytes.size() + known_rest || !file->inode->appending.expects_rest(core_.runtime().now())))
    paid = {};
  auto charged = paid ? Result<Quotas::Charge>(std::move(paid.mapped().charge))
                      : co_await charge(file->inode, std::nullopt, bytes.size() + known_rest, call, source);
  auto done = charged ? co_await writes_.append(file, expected, std::move(bytes), rest, call, source) : charged.error();
  if (done && known_rest > 0 && is_open(handle)) prepaid_.try_emplace(handle, std::move(*charged), known_rest);
  // The kernel sends no further part. After an abandoned call, the next write(2) may have begun.
  if (!done && !core_.abandoned.contains(call)) file->inode->appending.part_came();
  if (charged) coherence_.cover(*file->inode);
  co_return done;
}

bool Files::try_write(Handle handle, std::uint64_t offset, const Bytes& bytes, Placing placing, CallNumber call) {
  const auto found = handles_.find(handle);
  if (found == handles_.end() || found->second->is_of_nfs_server || has_write_limits()) return false;
  const auto& file = *found->second;
  auto& inode = *file.inode;
  if (!file.usable() || inode.read_only || !inode.locks.none() || core_.lacks_attr(inode)) return false;
  if (!writes_.try_write(file, offset, bytes, placing, call)) return false;
  const WriteInProgress writing(core_.runtime(), inode.writer);
  coherence_.cover(inode);
  return true;
}

awaitable<Result<void>> Files::flush(Handle handle, WriteBehind::After after) {
  CO_TRY(auto file, find(handle));
  if (!file->is_stateless()) CO_TRY_VOID(file->usable());
  const WriteInProgress writing(core_.runtime(), file->inode->writer);
  auto done = co_await writes_.commit(file->inode, after);
  // After this commit the mount may no longer be the file's writer: then another lease has to cover the kernel's pages.
  coherence_.cover(*file->inode);
  if (!file->is_stateless()) CO_TRY_VOID(file->usable());
  if (done) co_return file->take_error();
  file->reported = file->inode->failures.mark();
  co_return done;
}

awaitable<Result<void>> Files::sync(Ino ino, std::optional<Handle> handle, CallNumber call) {
  std::shared_ptr<OpenFile> file;
  Result<void> done;
  if (handle) {
    CO_TRY(file, find(*handle));
    done = co_await flush(*handle);
  }
  const auto cursor = core_.errors.cursor();
  if (done && !planted(Defect::fsync_without_names)) done = co_await core_.delegations.flush(ino);
  if (done) done = co_await core_.client.sync(core_.client.arc_of_ino(ino));
  if (done) {
    const Ino dir = file ? file->inode->attr.parent() : ino;
    co_await core_.attrs.partition_times().flush(dir, core_.tasks);
  }
  // Nobody would hear the report.
  CO_TRY_VOID(core_.abandoned.check(co_await asio::this_coro::cancellation_state));
  CO_TRY_VOID(core_.errors.check(ino, file.get(), cursor, call));
  co_return done;
}

awaitable<Result<void>> Files::allocate(Handle handle, std::uint64_t offset, std::uint64_t length, Allocate how,
                                        CallNumber call) {
  const ChangesInProgress::Change counted(core_.changes);
  CO_TRY(auto file, co_await usable(handle));
  CO_TRY_VOID(co_await core_.ancestors.check_writable(file->inode->attr));
  co_return co_await holes_.allocate(file->inode, offset, length, how, call);
}

awaitable<Result<std::optional<std::uint64_t>>> Files::seek(Handle handle, std::uint64_t offset, Seek what) {
  CO_TRY(auto file, co_await usable(handle));
  CO_TRY_VOID(co_await coherence_.refresh(file->inode));
  CO_TRY(const auto found, co_await holes_.seek(file->inode, offset, what));
  CO_TRY_VOID(co_await usable(handle));
  co_return found;
}

awaitable<Result<std::uint64_t>> Files::copy(Handle from, std::uint64_t from_offset, Handle to, std::uint64_t to_offset,
                                             std::uint64_t length, CallNumber call) {
  const ChangesInProgress::Change counted(core_.changes);
  CO_TRY(auto source, co_await usable(from));
  CO_TRY(auto target, co_await usable(to));
  CO_TRY_VOID(co_await core_.ancestors.check_writable(target->inode->attr));
  CO_TRY_VOID(writes_.take_error(*target));
  CO_TRY_VOID(co_await coherence_.refresh(source->inode));
  CO_TRY_VOID(co_await usable(from));
  CO_TRY_VOID(target->usable());
  co_return co_await copying_.copy(source->inode, from_offset, target->inode, to_offset, length, call);
}

// ---- Closing ----

awaitable<void> Files::release(Handle handle) {
  auto found = handles_.find(handle);
  if (found == handles_.end()) co_return;
  auto file = found->second;
  auto inode = file->inode;
  handles_.erase(found);
  prepaid_.erase(handle);
  std::optional<PendingReleases::Release> pending;
  if (!inode->locks.none()) pending.emplace(locks_.releases(), inode->ino);
  auto closing = locks_.begin_close(*file);
  if (!file->is_read_only) --inode->write_handles;
  if (file->is_nfs_holder) inode->failures.remove_nfs_holder(file->epoch);
  reader_.note_closed(handle);
  const auto is_last = [&] { return inode->handles - inode->closing_handles == 1; };
  // An unmount clears the timeout, but must find the data for its final flush.
  const bool may_wait = core_.client.timeout() > 0s;
  // Also without a name: another host may have the file open, or restore it from the trash.
  auto done = co_await writes_.commit(inode, WriteBehind::After::done);
  // The data was acknowledged, and no program waits for a release.
  if (done.code() == Errc::unavailable && releases_waiting_ < kReleasesWaitingMax) {
    ++releases_waiting_;
    const AtEnd waited([this] { --releases_waiting_; });
    while (done.code() == Errc::unavailable && is_last() && may_wait && !has_final_flush_ended_) {
      REACHED("dirty data of a closed file outlasts the timeout");
      co_await core_.runtime().sleep(kClientCallTimeout);
      done = co_await writes_.commit(inode, WriteBehind::After::done);
    }
  }
  if (!done && is_last()) {
    ++unsaved_;
    core_.errors.record(*inode, {Errc::io_error, done.error().context});
    spdlog::error("inode {:x} was closed with data that could not be saved: {}", inode->ino, done.error().text());
  }
  // Attributes that a program sets from here on must go to the arc at once: no later commit would take them along.
  if (is_last()) inode->writer.stop_keeping();
  {
    ++inode->closing_handles;
    const AtEnd closed([&] { --inode->closing_handles; });
    co_await locks_.closed(inode, std::move(closing));
  }
  core_.client.released(inode->ino);
  let_go(inode);
  inode->check_invariants();
  file->memo = {};
}

awaitable<Result<void>> Files::flush_finally(std::shared_ptr<InodeState> inode, Time until) {
  // A file whose turn comes late may first get the old error of an upload in the background.
  until = std::max(until, core_.runtime().now() + kClientDeadline);
  auto dirty_before = core_.dirty.bytes();
  auto done = co_await writes_.commit(inode, WriteBehind::After::done);
  while (done.code() == Errc::unavailable) {
    if (core_.runtime().now() >= until && core_.dirty.bytes() >= dirty_before) co_return done;
    dirty_before = core_.dirty.bytes();
    co_await core_.runtime().sleep(kFinalFlushPause);
    done = co_await writes_.commit(inode, WriteBehind::After::done);
  }
  if (!done) give_up(*inode, done.error());
  co_return Result<void>();
}

/// Otherwise each release would wait for the ring again, and one that was cancelled would report nothing.
void Files::give_up(InodeState& inode, const Error& why) {
  if (inode.writing.unsent().empty()) return;
  ++unsaved_;
  core_.errors.fence(inode, why.text());
}

awaitable<Result<void>> Files::close_all(Time until) {
  const auto before = unsaved_;
  std::map<ArcNumber, std::vector<std::shared_ptr<InodeState>>> dirty;
  for (const auto& [ino, inode] : core_.inodes.all())
    if (!inode->writing.unsent().empty()) dirty[core_.client.arc_of_ino(ino)].push_back(inode);
  // An arc that stays down holds up no other, and is waited for only once.
  const auto flush_arc = [&](std::size_t arc) -> awaitable<Result<void>> {
    const auto& inodes = std::next(dirty.begin(), static_cast<std::ptrdiff_t>(arc))->second;
    const auto done = co_await at_once(core_.runtime(), inodes.size(), 1 + kFinalFlushesAtOnce / dirty.size(),
                                       [&](std::size_t i) { return flush_finally(inodes[i], until); });
    for (const auto& inode : inodes)
      if (!done) give_up(*inode, done.error());
    co_return Result<void>();
  };
  std::ignore = co_await at_once(core_.runtime(), dirty.size(), dirty.size() + 1, flush_arc);
  has_final_flush_ended_ = true;
  while (!handles_.empty()) co_await release(handles_.begin()->first);
  if (unsaved_ == before) co_return Result<void>();
  co_return Error{Errc::io_error,
                  fmt::format("{} open files have lost data, because no node accepted it", unsaved_ - before)};
}

}  // namespace chordfs::fs
