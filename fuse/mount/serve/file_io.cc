// This part of Operations reads and changes contents, and keeps the kernel's pages in step with them.
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <functional>
#include <tuple>

#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/kernel/private_device.h"
#include "fuse/mount/kernel/threads.h"
#include "fuse/mount/kernel/whole_write.h"
#include "fuse/mount/serve/operations.h"
#include "fuse/mount/serve/work.h"
#include "proto/base/at_end.h"
#include "proto/rpc/os/io_threads.h"

namespace chordfs::mount {

/// How many times a read is done at most, if programs go on writing past the pages that it is to fill (Locked::is_old).
static constexpr int kReadAttempts = 40;
/// So often a read corrects the kernel's size of a file that other hosts go on resizing.
static constexpr int kCorrectionsMax = 8;
static constexpr Duration kLookAtWriteBackEvery = 50ms;

awaitable<void> Operations::read(Request request, Ino ino, fuse_file_info info, std::uint64_t offset,
                                 std::size_t size) {
  // Only a direct read names its owner. A page fault goes through the page cache with any handle.
  const auto to = info.lock_owner != 0 ? Destination::program : Destination::page_cache;
  auto locked = to == Destination::program ? Invalidator::Locked() : invalidator_.reading(ino, offset, size);
  const auto generation = files_.open_state(ino).value_or(FileSystem::OpenState()).generation;
  std::optional<StalledReadAhead::Waiting> read_ahead;
  // Only read-ahead asks for several pages.
  if (to == Destination::page_cache && std::cmp_greater(size, getpagesize())) {
    read_ahead.emplace(stalled_reads_, [&request, &locked] {
      locked.release();
      request.finish(EAGAIN);
    });
  }
  auto bytes = co_await files_.read(info.fh, offset, size, to);
  if (read_ahead && read_ahead->has_failed()) co_return;
  read_ahead.reset();
  const auto may_be_padded = [&] {
    return bytes && bytes->size() < size && to == Destination::page_cache && sizes_.may_be_too_large(ino);
  };
  std::uint64_t raised_to = 0;
  const auto may_exceed_size = [&] {
    if (!bytes || bytes->empty() || to != Destination::page_cache || may_be_padded()) return false;
    return offset + bytes->size() > raised_to && sizes_.may_be_too_small(ino, offset + bytes->size());
  };
  for (int corrections = 0; corrections < kCorrectionsMax && (may_be_padded() || may_exceed_size()); ++corrections) {
    bool is_corrected = false;
    if (may_be_padded()) {
      raised_to = 0;
      is_corrected = co_await sizes_.lower_for_read(ino, request.process());
    } else {
      raised_to = co_await sizes_.raise_for_read(ino);
      is_corrected = raised_to > 0;
    }
    // A recall during the wait has left these pages out.
    bytes = co_await files_.read(info.fh, offset, size);
    if (!is_corrected) break;
  }
  if (may_exceed_size()) invalidator_.drop_pages_later(ino);
  for (int attempt = 1; bytes && locked.is_old(); ++attempt) {
    if (attempt == kReadAttempts) invalidator_.drop_pages_later(ino);
    if (attempt == kReadAttempts) break;
    bytes = co_await files_.read(info.fh, offset, size);
  }
  if (!bytes) co_return request.fail(bytes.error());
  if (may_be_padded()) {
    if (const auto safe = sizes_.check_short_read(ino); !safe) co_return request.fail(safe.error());
    // Failed read-ahead lets a write get at its pages, and does not cross the read of the real end.
    if (!co_await locked.prepare_short_reply()) co_return request.finish(EAGAIN);
  }
  // It is not known whether the kernel would still take these bytes, and the twins have to match its pages.
  if (files_.is_abandoned(request.number())) co_return request.finish(EINTR);
  if (!files_.is_writable(ino))
    twins_.forget(ino);
  else if (to == Destination::page_cache)
    twins_.filled(ino, {offset, offset + size}, bytes->view(), generation);
  if (!(info.flags & O_NOATIME)) files_.accessed(ino);
  files_.client().runtime().counts().of(kBytesRead) += bytes->size();
  constexpr std::size_t kWorthAThreadBytes = 128U << 10;
  auto* threads = bytes->size() < kWorthAThreadBytes ? nullptr : &IoThreads::of(files_.client().runtime());
  if (threads == nullptr || threads->count() == 0) co_return request.contents(bytes->view());
  // The bytes are final, so a recall must not leave their pages out any more. It waits for the reply in the kernel.
  locked.release();
  co_await request.data_from(threads->next(), *std::move(bytes));
}

std::uint64_t Operations::rest_of_call(const Request& request, Handle handle, std::uint64_t offset, std::size_t size) {
  const auto page = static_cast<std::size_t>(getpagesize());
  // Through the page cache, a request also ends with a partial page that is not cached (fuse_fill_write_pages).
  const bool may_go_on =
      size > whole_bytes_max(page) || (!past_pages_.contains(handle) && size < page && (offset + size) % page == 0);
  auto known = rests_.find(handle);
  // Does this request continue the write(2) of the last one? If not, that call ended early (a signal), and this is the
  // first request of another.
  const bool goes_on = known != rests_.end() && known->second.offset == offset &&
                       (known->second.bytes == size || (may_go_on && known->second.bytes > size));
  std::uint64_t bytes = size;
  if (goes_on) {
    bytes = known->second.bytes;
  } else if (may_go_on) {
    const auto of_call = request.bytes_of_call();
    if (of_call == 0) return kRestUnknown;
    bytes = std::max<std::uint64_t>(size, of_call);
  }
  if (bytes == size)
    rests_.erase(handle);
  else
    rests_[handle] = {offset + size, bytes - size};
  return bytes - size;
}

awaitable<std::optional<bool>> Operations::will_send_rest(pid_t thread, std::uint64_t end, std::uint64_t rest) {
  std::optional<bool> goes_on;
  co_await apart(files_.client().runtime(), [&] {
    close_inherited_descriptors();
    goes_on = write_goes_on(thread, end, rest);
  });
  co_return goes_on;
}

Operations::Tried Operations::try_write(Request& request, Ino ino, const fuse_file_info& info, std::uint64_t offset,
                                        const Bytes& bytes, CallNumber call) {
  const bool is_whole_call = bytes.size() <= whole_bytes_max(static_cast<std::size_t>(getpagesize())) &&
                             !rests_.contains(info.fh) && !((info.flags & O_APPEND) && append_parts_.has_part(info.fh));
  if (!is_whole_call || !past_pages_.contains(info.fh) || info.writepage || (info.flags & O_DSYNC) ||
      !invalidator_.is_settled_from(ino, offset))
    return Tried::refused;
  const auto mode = files_.cached_mode_without(ino, kCapability);
  if (!mode || (*mode & (S_ISUID | S_ISGID)) ||
      !files_.try_write(info.fh, offset, bytes, info.flags & O_APPEND ? Placing::at_end : Placing::at_offset, call))
    return Tried::refused;
  sizes_.note_write(ino, offset + bytes.size());
  failed_writes_.note_written(info.fh, offset, bytes.size());
  // The write may have found the kernel's pages outdated.
  if (!invalidator_.is_settled_from(ino, offset)) return Tried::unanswered;
  reply_written(request, bytes.size());
  files_.answered(call);
  return Tried::answered;
}

awaitable<void> Operations::write_back(Request request, Ino ino, Handle handle, std::uint64_t offset, Bytes pages) {
  auto locked = invalidator_.writing(ino, offset, pages.size(), true);
  const auto changes = twins_.changes_in(ino, offset, pages.view());
  bool is_answered = false;
  const auto answer = [&](const Result<void>& done) {
    if (std::exchange(is_answered, true)) return;
    if (locked.is_old()) invalidator_.drop_pages_later(ino);
    locked.release();
    if (!done) return request.fail(done.error());
    for (const auto& range : changes.ranges)
      twins_.written(ino, range.from, pages.view().substr(range.from - offset, range.length()));
    reply_written(request, pages.size());
  };
  // After an early answer the bytes stay dirty here, where msync(2) waits for them.
  auto& runtime = files_.client().runtime();
  std::function<void()> look;
  auto timer = runtime.schedule(runtime.now(), [&] { look(); });
  look = [&] {
    if (files_.has_happened(request.number()) && files_.has_stalled_drop()) return answer({});
    timer = runtime.schedule(runtime.now() + kLookAtWriteBackEvery, [&] { look(); });
  };
  const AtEnd end([&] { runtime.cancel(timer); });
  answer(co_await files_.write(handle, offset, direct_writes_.applied_to(ino, {offset, pages}), request.number(),
                               Source::mapping, &changes));
}

awaitable<void> Operations::write(Request request, Ino ino, fuse_file_info info, std::uint64_t offset, Bytes bytes) {
  if (info.writepage) co_return co_await write_back(std::move(request), ino, info.fh, offset, std::move(bytes));
  const auto writing = sizes_.writing(ino);
  bool has_succeeded = false;
  const auto size = bytes.size();
  auto& runtime = files_.client().runtime();
  std::optional<AppendParts::Part> before, part;
  if (info.flags & O_APPEND) {
    before = append_parts_.before(info.fh, offset, runtime.now());
    part = append_parts_.begin(info.fh, {request.number(), offset + size});
  }
  failed_writes_.begin(info.fh);
  const AtEnd note_result([&] {
    failed_writes_.end(info.fh, has_succeeded);
    if (!part) return;
    const bool is_full = size > whole_bytes_max(static_cast<std::size_t>(getpagesize()));
    const bool fails_next = !has_succeeded && is_full && !files_.is_abandoned(part->call);
    append_parts_.end(info.fh, *part, has_succeeded, fails_next, runtime.now());
  });
  // The kernel has ended an abandoned call, so this is another one. After a failure it reports the first error.
  if (before && !files_.is_abandoned(before->call))
    if (!co_await before->has_succeeded.wait()) co_return request.finish(EIO);
  const bool past_pages = past_pages_.contains(info.fh), is_buffered = !past_pages && !(info.flags & O_DIRECT);
  auto locked = is_buffered ? invalidator_.writing(ino, offset, size, false) : Invalidator::Locked();
  if (is_buffered) twins_.written(ino, offset, bytes.view());
  std::optional<DirectWrites::Id> direct;
  if (past_pages && !(info.flags & O_APPEND)) {
    // Pages that are dirty already must not get the bytes of a write that may fail.
    co_await invalidator_.drop_pages_from(ino, offset);
    direct = direct_writes_.begin(ino, {offset, bytes});
  }
  const AtEnd end([&] {
    if (direct) direct_writes_.end(*direct);
  });
  if (past_pages) co_await invalidator_.drop_pages_from(ino, offset);
  // A write takes set-id bits and capabilities from the file. If it goes past the kernel's pages, all that is left to
  // the mount. Otherwise the kernel does it, except for set-id bits that another mount has set, of which it does not
  // know.
  Result<void> taken;
  if (!files_.has_happened(request.number())) {
    if (past_pages) {
      taken = co_await take_privileges(request, ino);
    } else {
      taken = co_await clear_set_id(request, ino);
    }
  }
  if (!taken) co_return request.fail(taken.error());
  // O_APPEND counts as it is set now: fcntl(F_SETFL) may have changed it since the file was opened.
  auto rest = info.flags & O_APPEND ? rest_of_call(request, info.fh, offset, size) : 0;
  // The next fsync would wait for a rest that may not come, which is worth it only where hosts share the file.
  if (rest == kRestUnknown && is_buffered && !sizes_.has_changed(ino)) rest = 0;
  // Any part may be the last, which must be durable when it is acknowledged.
  if (rest == kRestUnknown && (info.flags & O_DSYNC)) rest = 0;
  // The kernel sends a request to sync after a buffered write, but not after every other (fuse_aio_complete).
  const bool needs_sync = (info.flags & O_DSYNC) && !is_buffered;
  if (needs_sync && rest > 0) {
    const auto goes_on = co_await will_send_rest(request.process(), offset + size, rest);
    if (!goes_on.value_or(false)) rest = 0;
    // In doubt the entry stays, or the next part would pass for the first of its call.
    if (!goes_on.value_or(true)) rests_.erase(info.fh);
  }
  // The sync that follows could fail as well, but not drop the bytes: a program that repeats the write would double
  // them.
  const bool commits = needs_sync || ((info.flags & O_DSYNC) && (info.flags & O_APPEND));
  const auto source = commits ? Source::synchronous_call : Source::call;
  auto done = info.flags & O_APPEND
                  ? co_await files_.append(info.fh, offset, std::move(bytes), rest, request.number(), source)
                  : co_await files_.write(info.fh, offset, std::move(bytes), request.number(), source);
  if (past_pages) co_await invalidator_.drop_pages_from(ino, offset);
  if (done && needs_sync && rest == 0) done = co_await files_.sync(info.fh, ino, request.number());
  if (!done) co_return request.fail(done.error());
  co_await invalidator_.settle(ino);
  sizes_.note_write(ino, offset + size);
  failed_writes_.note_written(info.fh, offset, size);
  has_succeeded = true;
  reply_written(request, size);
}

awaitable<void> Operations::prepare_truncation(const Request& request, Ino ino) {
  if (!files_.is_writable(ino) || !sizes_.has_changed(ino) || !calling_process(request).is_io_worker) co_return;
  const auto attr = co_await files_.get_attributes(ino);
  if (attr && inodes_.size_max(ino) < attr->size()) co_await sizes_.raise(ino, false);
  if (attr && sizes_.may_be_too_large(ino)) std::ignore = co_await sizes_.lower_for_read(ino, request.process());
}

awaitable<Result<void>> Operations::check_truncation(const Request& request, Ino ino, Handle handle,
                                                     std::uint64_t size) {
  const bool has_failed = failed_writes_.take(handle);
  const auto call = system_call_of(request.process());
  // A write from a bad buffer fails before the mount hears of it, so every other call is suspect.
  if (call ? call->is_ftruncate() : !has_failed) co_return Result<void>();
  CO_TRY(const auto attr, co_await files_.get_attributes(ino));
  if (attr.size() == size || failed_writes_.has_written(handle, size, attr.size()) || !sizes_.has_changed(ino))
    co_return Result<void>();
  if (call && !has_failed && !call->is_write()) {
    // io_uring both writes and truncates. The kernel's own truncation is to the size that it has cached.
    const auto cached = co_await sizes_.measure(ino, request.process());
    if (cached.value_or(size) != size) co_return Result<void>();
  }
  // The kernel ignores this error. A program that /proc does not show can repeat its call.
  co_return Error{Errc::io_error, "a file that other mounts have changed is not truncated after a failed write"};
}

awaitable<void> Operations::finish_write(Request request, Ino ino, std::size_t size) {
  co_await invalidator_.settle(ino);
  reply_written(request, size);
}

void Operations::reply_written(Request& request, std::size_t size) {
  request.written(size);
  files_.client().runtime().counts().of(kBytesWritten) += size;
}

awaitable<void> Operations::allocate(Request request, Ino ino, Handle handle, std::uint64_t offset,
                                     std::uint64_t length, Allocate how) {
  auto taken = co_await take_privileges(request, ino);
  if (!taken) co_return request.fail(taken.error());
  auto done = co_await files_.allocate(handle, offset, length, how, request.number());
  if (done && how != Allocate::extend && how != Allocate::keep) twins_.zeroed(ino, {offset, offset + length});
  if (done && (how == Allocate::extend || how == Allocate::zero)) sizes_.note_write(ino, offset + length);
  if (done && is_synchronous(handle)) done = co_await files_.sync(handle, ino, request.number());
  co_await finish(std::move(request), ino, std::move(done));
}

awaitable<void> Operations::seek(Request request, Ino ino, Handle handle, std::uint64_t offset, Seek what) {
  // The kernel may still have data that programs wrote through mapped memory. Dropping its pages makes it write them
  // back first.
  co_await invalidator_.drop_pages(ino);
  auto found = co_await files_.seek(handle, offset, what);
  if (!found) co_return request.fail(found.error());
  if (!*found) co_return request.finish(ENXIO);
  request.offset(**found);
}

awaitable<void> Operations::copy(Request request, Handle from, std::uint64_t from_offset, Ino to_ino, Handle to,
                                 std::uint64_t to_offset, std::uint64_t length) {
  auto taken = co_await take_privileges(request, to_ino);
  if (!taken) co_return request.fail(taken.error());
  auto copied = co_await files_.copy(from, from_offset, to, to_offset, length, request.number());
  // If the error is not_supported, the kernel copies by reading and writing, and still asks the mount the next time.
  if (!copied) co_return request.fail(copied.error());
  co_await invalidator_.settle(to_ino);
  if (*copied > 0) sizes_.note_write(to_ino, to_offset + *copied);
  if (is_synchronous(to))
    if (const auto synced = co_await files_.sync(to, to_ino, request.number()); !synced)
      co_return request.fail(synced.error());
  request.written(*copied);
}

}  // namespace chordfs::mount
