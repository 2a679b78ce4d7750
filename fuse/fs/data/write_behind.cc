#include "fuse/fs/data/write_behind.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <boost/asio/this_coro.hpp>
#include <map>
#include <ranges>
#include <tuple>

#include "fuse/fs/data/put_retry.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/rpc/os/io_threads.h"
#include "proto/state/defects.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::fs {

namespace {
constexpr Duration kLookEvery = 100ms;
constexpr Duration kClosesWaitFor = 30s;
/// If a part of a synchronous append is not stored by then, other mounts may append before its rest.
constexpr Duration kStoringPartMax = 30s;
/// A put that has timed out gets so long to succeed under another identifier.
constexpr Duration kLastPutWithin = 4 * kClientDeadline;
/// Behind a longer queue a block might not be stored within kPendingWaitMax.
constexpr std::size_t kQueuedBeforePendingMax = 4 * kBlocksInFlight * kPlacesPerLargePut;

/// The simulator has no I/O threads, and takes their path by lowering this.
TUNABLE(std::size_t, kIoThreadsForStreamsMin, 1, 0);
TUNABLE(std::size_t, kLentBytesMin, 64U << 10, 512);

std::pair<Rope, std::uint32_t> joined_with_crc(const Rope& contents) {
  auto bytes = contents.join();
  const auto crc = crc32c(bytes.view());
  return {Rope(std::move(bytes)), crc};
}

std::size_t places_for(const Upload& upload) {
  return std::min(upload.contents.size() / kPutPlaceBytes + 1, kPlacesPerLargePut);
}

/// A put may need so many round trips to find its holders before its first byte leaves.
constexpr int kLookupRoundTrips = 4;

awaitable<void> probe_link(Client& client, std::shared_ptr<InodeState> inode, std::shared_ptr<Time> ends_by) {
  for (int left = kLookupRoundTrips; left > 0; --left)
    if (!co_await client.level_of(client.arc_of_ino(inode->ino))) break;
  *ends_by = client.runtime().now();
  inode->stored.notify_all();
}

Result<void> check_end(std::uint64_t offset, const Bytes& bytes) {
  if (offset <= kFileBytesMax && bytes.size() <= kFileBytesMax - offset) return {};
  return Error{Errc::file_too_large, "the write ends beyond 2^63 bytes"};
}

/// Returns true if after this part only the commit of an unfinished append can make room.
bool appends_fill_cache(Core& core, const InodeState& appended, std::size_t bytes) {
  if (core.dirty.bytes() + bytes < core.sizes.dirty_bytes) return false;
  for (const auto& [ino, inode] : core.inodes.all())
    if (ino == appended.ino || inode->appending.expects_rest(core.runtime().now()))
      bytes += inode->writing.unsent().bytes();
  return bytes >= core.sizes.dirty_bytes;
}
}  // namespace

// ---- Writing ----

awaitable<Result<void>> WriteBehind::write(std::shared_ptr<OpenFile> file, std::uint64_t offset, Bytes bytes,
                                           CallNumber call, Source source, const PageChanges* changes) {
  CO_TRY_VOID(check_end(offset, bytes));
  if (source != Source::mapping) CO_TRY_VOID(take_error(*file));
  std::uint64_t first = 0;
  if (!bytes.empty()) {
    CO_TRY_VOID(co_await wait_for_room(*file->inode, source));
    CO_TRY_VOID(co_await commit_earlier_calls(file->inode, source));
    CO_TRY_VOID(co_await make_uniform(file->inode, false));
    CO_TRY_VOID(file->usable());
    if (core_.abandoned.contains(call)) co_return withdrawn();
    first = file->inode->writing.last_change() + 1;
    if (changes != nullptr)
      take_changes(file->inode, offset, bytes, *changes, call);
    else
      take(file->inode, offset, bytes, call);
  }
  if (source == Source::mapping) co_return co_await end_mapped_write(file->inode);
  co_return co_await end_write(file->inode, {first, offset, bytes.size(), source}, call);
}

/// The kernel never sends a page again. So it stays dirty here, and the next flush reports it if it cannot be stored.
awaitable<Result<void>> WriteBehind::end_mapped_write(std::shared_ptr<InodeState> inode) {
  auto version = inode->attr.version();
  const bool was_leased = inode->pages.lease() != 0 || inode->pages.recalled_lease() != 0;
  const auto committed = co_await keep_or_commit(inode, Source::mapping);
  if (committed.code() == Errc::disk_full && inode->writing.refused_at() == 0) {
    // Without a lease, the cached version may predate writes of others that are no conflict.
    if (!was_leased)
      if (const auto attr = co_await core_.metadata.get_attr(inode->ino)) version = attr->version();
    inode->writing.note_refusal(version);
  }
  REACHED_IF(!committed, "mapped pages stay dirty after a failed commit");
  co_return Result<void>();
}

awaitable<Result<void>> WriteBehind::append(std::shared_ptr<OpenFile> file, std::uint64_t expected, Bytes bytes,
                                            std::uint64_t rest, CallNumber call, Source source) {
  auto inode = file->inode;
  CO_TRY_VOID(take_error(*file));
  // Of bytes that meet the end of a session it may not be known whether they were appended.
  if (!core_.writers.may_write_behind(*inode)) CO_TRY_VOID(co_await core_.session.confirm());
  CO_TRY_VOID(co_await wait_for_room(*inode, source));
  CO_TRY_VOID(co_await commit_earlier_calls(inode, source));
  CO_TRY_VOID(co_await make_uniform(inode, true));
  // This part may be the last, and is then acknowledged without a commit. Only the writer is asked for such data.
  if (rest == kRestUnknown && !inode->appending.expects_rest(core_.runtime().now()) &&
      !core_.writers.may_write_behind(*inode))
    co_await become_writer(inode);
  CO_TRY_VOID(file->usable());
  if (core_.abandoned.contains(call)) co_return withdrawn();
  const auto first = inode->writing.last_change() + 1;
  CO_TRY(const auto end, take_append(*file, expected, bytes, rest, call));
  if (rest == kRestUnknown) inode->writing.acknowledged();
  // If a later part of a synchronous call finds no space, this one counts as a short write, and must be durable.
  const bool is_synchronous = source == Source::synchronous_call;
  if (rest > 0) {
    if (!is_synchronous || fits_commit(inode->writing.unsent().bytes())) co_return Result<void>();
    const auto pieces = inode->writing.unsent().sealed(inode->writing.seal_all());
    // The kernel sends the next part only after the answer, so the wait for it begins then.
    inode->appending.part_came(core_.runtime().now() + kStoringPartMax);
    const auto is_stored = co_await stored(inode, uploads_of(pieces), core_.runtime().now());
    inode->appending.part_came(is_stored ? core_.runtime().now() + kRestWaitMax : Time());
    if (is_stored) co_return Result<void>();
  }
  const auto done = co_await end_write(inode, {first, end, bytes.size(), source}, call);
  if (is_synchronous && done.code() == Errc::disk_full && !inode->writing.unsent().empty())
    std::ignore = co_await commit(inode);
  co_return done;
}

Result<std::uint64_t> WriteBehind::take_append(const OpenFile& file, std::uint64_t expected, const Bytes& bytes,
                                               std::uint64_t rest, CallNumber call) {
  const auto& inode = file.inode;
  if (inode->writing.unsent().bytes() == 0) inode->appending.committed();
  const auto end = inode->writing.unsent().bytes() == 0 ? inode->attr.size() : inode->writing.unsent().end();
  TRY_VOID(check_end(end, bytes));
  const bool fits = rest > 0 && rest != kRestUnknown && !appends_fill_cache(core_, *inode, bytes.size());
  const auto wait = fits ? kRestWaitMax : kDoubtfulRestWaitMax;
  // All at once: what one call appends is not torn apart.
  inode->appending.part_came(rest > 0 ? core_.runtime().now() + wait : Time{});
  take(inode, end, bytes, call);
  // A direct write has put nothing into the page cache, and its caller drops the pages from `expected` on.
  if (file.is_direct ? end < expected : end != expected) core_.inodes.invalidate_pages(inode->ino);
  return end;
}

bool WriteBehind::try_write(const OpenFile& file, std::uint64_t offset, const Bytes& bytes, Placing placing,
                            CallNumber call) {
  auto& inode = *file.inode;
  const bool appends = placing == Placing::at_end;
  const bool is_plain = !core_.outcomes.has(call) && !(inode.attr.flags() & kFlagImmutable) &&
                        inode.failures.since(file.reported) == nullptr && !bytes.empty() &&
                        bytes.size() <= kWriteBlockBytes && check_end(offset, bytes);
  if (!is_plain || !may_keep(inode, Source::call) || full(inode) || !queue_of(inode).waiting_pages.empty() ||
      inode.appending.is_on() != appends)
    return false;
  if (!appends)
    take(file.inode, offset, bytes, call);
  else if (!take_append(file, offset, bytes, 0, call))
    return false;
  REACHED("write is cached without a task");
  keep(inode);
  return true;
}

bool WriteBehind::set(const std::shared_ptr<InodeState>& inode, const wire::SetAttr& attributes) {
  const auto& known = inode->attr;
  const bool plain = known.type() == wire::FILE_REGULAR && !known.acl() && known.flags() == 0;
  const bool fits = !attributes.has_size() && !attributes.has_flags();
  if (!plain || !fits || !core_.client.leases() || !core_.writers.may_write_behind(*inode)) return false;
  const Writing::Moment moment{core_.runtime().now(), core_.runtime().wall_now()};
  auto set = attributes;
  set.set_cached_at(core_.delegations.base_version(inode->ino).value_or(known.version()));
  if (set.atime_now()) set.set_atime(moment.wall);
  if (set.mtime_now()) set.set_mtime(moment.wall);
  auto head = head_of(*inode, moment.wall);
  *head.mutable_written()->mutable_attributes() = set;
  inode->written.add(core_.memos.put(head));
  inode->writing.set(set, moment);
  core_.dirty.recount(*inode);
  unsent_.notify_all();
  return true;
}

awaitable<Result<void>> WriteBehind::settle(Ino ino) {
  auto inode = core_.inodes.find(ino);
  if (inode && inode->writing.unsent().attributes()) co_return co_await commit(std::move(inode));
  co_return Result<void>();
}

bool WriteBehind::may_keep(const InodeState& inode, Source source) {
  return source != Source::synchronous_call && core_.writers.may_write_behind(inode);
}

awaitable<Result<void>> WriteBehind::keep_or_commit(std::shared_ptr<InodeState> inode, Source source) {
  if (!may_keep(*inode, source)) co_return co_await commit(std::move(inode));
  keep(*inode);
  co_return Result<void>();
}

void WriteBehind::keep(InodeState& inode) {
  if (core_.client.leases()) inode.writing.acknowledged();
  inode.writer.note_cached_write();
}

awaitable<Result<void>> WriteBehind::end_repeated_write(std::shared_ptr<InodeState> inode, CallNumber call,
                                                        Source source) {
  REACHED("write was taken by an earlier worker");
  if (source == Source::mapping) co_return co_await end_mapped_write(std::move(inode));
  if (core_.outcomes.of(call).kind() == memo::Outcome::UNKNOWN)
    co_return Error{Errc::io_error, "the write failed before the mount process restarted"};
  Taken taken{.first_change = inode->writing.last_change() + 1, .source = source};
  for (const auto& memo : std::views::reverse(inode->written.all())) {
    const auto head = memo.head();
    if (head.call() != call) break;
    taken = {taken.first_change - 1, head.written().offset(), taken.bytes + memo.body().size(), source};
  }
  co_return co_await end_write(std::move(inode), taken, call);
}

awaitable<Result<void>> WriteBehind::make_uniform(std::shared_ptr<InodeState> inode, bool appending) {
  while (inode->appending.is_on() != appending) {
    if (inode->writing.unsent().empty())
      inode->appending.turn(appending);
    else
      CO_TRY_VOID(co_await commit(inode));
  }
  co_return Result<void>();
}

Result<void> WriteBehind::take_error(OpenFile& file) {
  // The data of a commit that has timed out is still dirty. This write waits for the ring itself if it has to.
  const auto* error = file.inode->failures.since(file.reported);
  if (error && error->code == Errc::unavailable && core_.client.timeout() > 0s) return {};
  return file.take_error();
}

awaitable<void> WriteBehind::become_writer(std::shared_ptr<InodeState> inode) {
  wire::Step step;
  step.mutable_reserve()->set_ino(inode->ino);
  // A commit beside this request could end the delegation after its answer has come.
  const auto turn = co_await inode->committing.acquire();
  const auto asked = core_.writers.begin_request(*inode);
  const auto answer = co_await core_.metadata.transact_step(std::move(step), inode->ino);
  if (!answer) co_return;
  core_.attrs.note_change(*answer);
  if (const auto* attr = attr_in(*answer, inode->ino)) core_.writers.note_writer(*inode, *attr, asked);
}

WriteBehind::UploadQueue& WriteBehind::queue_of(ClassNumber number) const {
  return queues_.try_emplace(number, core_.sizes.puts * kPlacesPerLargePut).first->second;
}

Time WriteBehind::progress_for(const InodeState& inode) const {
  const auto& own = queue_of(inode);
  auto latest = own.progress_at;
  if (own.disks_full || own.under_way > 0) return latest;
  for (const auto& [number, queue] : queues_) latest = std::max(latest, queue.progress_at);
  return latest;
}

bool WriteBehind::is_cache_full() const {
  return core_.dirty.bytes() + core_.dirty.handoff_bytes() >= core_.sizes.dirty_bytes;
}

bool WriteBehind::is_stuck(const InodeState& inode) const {
  constexpr Duration kStuckAfter = 2s;
  const auto& queue = queue_of(inode);
  return queue.has_failed ||
         (queue.under_way > 0 && core_.runtime().now() >= std::max(queue.busy_since, queue.progress_at) + kStuckAfter);
}

std::uint64_t WriteBehind::dirty_limit_for(const InodeState& inode) const {
  const auto limit = core_.sizes.dirty_bytes;
  if (!core_.attrs.has_seen_classes()) return limit;
  const auto& own = core_.dirty.of_class(class_of(inode.attr));
  const auto others = core_.dirty.bytes() + core_.dirty.handoff_bytes() - own.bytes - own.handoff_bytes;
  return (limit - std::min(limit, others)) / 3 * 2;
}

bool WriteBehind::full(const InodeState& inode) const {
  const auto now = core_.runtime().now();
  return needs_commit(inode, now) || (queue_of(inode).window.is_full() && !inode.appending.expects_rest(now));
}

bool WriteBehind::needs_commit(const InodeState& inode, Time now) const {
  const auto& queue = queue_of(inode);
  if (core_.dirty.bytes() >= core_.sizes.dirty_bytes || queue.under_way >= core_.sizes.blocks_queued) return true;
  // Neither memos nor the upload rate count against the rest of a write(2) that appends: a wait would tear it apart.
  if (inode.appending.expects_rest(now)) return false;
  const auto& own = core_.dirty.of_class(class_of(inode.attr));
  return own.bytes + own.handoff_bytes >= dirty_limit_for(inode) || !queue.window.allows_dirty(own.bytes, now);
}

awaitable<Result<void>> WriteBehind::wait_for_room(const InodeState& inode, Source source) {
  auto& pages = queue_of(inode).waiting_pages;
  if (!full(inode) && pages.empty()) co_return Result<void>();
  auto least = core_.dirty.bytes();
  auto since = core_.runtime().now();
  const auto page = source == Source::mapping ? pages.emplace(since, inode.ino) : pages.end();
  const AtEnd dequeue([&] {
    if (page == pages.end()) return;
    pages.erase(page);
    core_.dirty.changed().notify_all();
  });
  // Other hosts' locks wait for mapped pages, so a later write must not take the room that these wait for.
  const auto is_behind_page = [&, came = since] {
    return source != Source::mapping && !pages.empty() && pages.begin()->first <= came &&
           !inode.appending.expects_rest(core_.runtime().now());
  };
  while (full(inode) || is_behind_page()) {
    const auto now = core_.runtime().now();
    const auto& queue = queue_of(inode);
    const bool has_reserve =
        !queue.window.is_full() && std::max(core_.dirty.bytes(), core_.dirty.handoff_bytes()) < core_.sizes.dirty_bytes;
    if (source == Source::mapping && core_.mapped.has_stalled_drop() && has_reserve) break;
    const auto until = since + (queue.disks_full ? kRoomWaitMax : std::max(kRoomWaitMax, core_.client.timeout()));
    if (now >= until)
      co_return Error{queue.disks_full ? Errc::disk_full : Errc::unavailable,
                      fmt::format("{} bytes of cached writes cannot be stored in the ring", least)};
    // The queue of blocks empties without a commit, which would cut the blocks of other writers short.
    if (needs_commit(inode, now)) {
      hurried_.set(class_of(inode.attr));
      hurry_.notify_all();
    }
    const auto waiting = waits_for(core_.runtime(), co_await asio::this_coro::cancellation_state,
                                   [] { return "dirty data to be written back"; });
    co_await core_.dirty.changed().wait_for(
        core_.runtime(), std::min(until - now, source == Source::mapping ? kLookEvery : kRoomWaitMax));
    if (core_.dirty.bytes() >= least && progress_for(inode) <= since) continue;
    least = std::min(least, core_.dirty.bytes());
    since = core_.runtime().now();
  }
  co_return Result<void>();
}

bool WriteBehind::makes_progress(const InodeState& inode, Time now) const {
  const auto progress_at = progress_for(inode);
  return inode.progress.is_advancing(progress_at, now) || inode.appending.expects_rest(now) ||
         (now < progress_at + kUploadStallMax &&
          std::ranges::count(std::views::values(queue_of(inode).waiting_pages), inode.ino) > 0);
}

memo::Head WriteBehind::head_of(const InodeState& inode, std::int64_t at) const {
  memo::Head head;
  auto& written = *head.mutable_written();
  written.set_ino(inode.ino);
  written.set_appended(inode.appending.is_on());
  written.set_at(at);
  written.set_session(core_.client.last_session());
  return head;
}

void WriteBehind::take(const std::shared_ptr<InodeState>& inode, std::uint64_t offset, const Bytes& bytes,
                       CallNumber call) {
  const Writing::Moment moment{core_.runtime().now(), core_.runtime().wall_now()};
  auto head = head_of(*inode, moment.wall);
  head.set_call(call);
  head.mutable_written()->set_is_undelegated(!inode->appending.is_on() && !core_.writers.may_write_behind(*inode));
  const bool is_coded = core_.client.is_erasure_coded(class_of(inode->attr));
  auto block_bytes = is_coded ? kCodedStreamBlockBytes : kStreamBlockBytes;
  // Only a slow link gets smaller blocks. A slow disk would have more to sync.
  if (moving_at_ > Time() && core_.runtime().now() < moving_at_ + kSlowLinkRememberedFor)
    block_bytes = std::min(block_bytes,
                           std::max(queue_of(*inode).window.block_bytes_max(), kWriteBlockBytes / (is_coded ? 1 : 4)));
  inode->writing.set_stream_block_bytes(block_bytes);
  const auto part_bytes = std::min(block_bytes, kWriteBlockBytes);
  std::vector<std::shared_ptr<Upload>> full_blocks;
  {
    const Memos::Together together(core_.memos);
    for (std::size_t done = 0; done < bytes.size(); done += part_bytes) {
      const auto part = bytes.view().substr(done, part_bytes);
      head.mutable_written()->set_offset(offset + done);
      auto memo = core_.memos.put(head, part);
      auto lent = memo && part.size() >= kLentBytesMin && has_io_threads() ? memo.lend() : Bytes();
      inode->written.add(std::move(memo));
      inode->writing.write(offset + done, part, moment, std::move(lent));
      std::ranges::move(inode->writing.seal_full(), std::back_inserter(full_blocks));
    }
    core_.outcomes.note(call);
  }
  for (const auto& upload : full_blocks) store(inode, upload);
  taken(inode);
}

void WriteBehind::take_changes(const std::shared_ptr<InodeState>& inode, std::uint64_t offset, const Bytes& pages,
                               const PageChanges& changes, CallNumber call) {
  // The other bytes are current, and stay so until the commit. Whole pages make fewer extents.
  if (changes.generation == inode->generation && may_keep(*inode, Source::mapping))
    return take(inode, offset, pages, call);
  REACHED("only the changed bytes of pages are written");
  const Memos::Together together(core_.memos);
  if (changes.ranges.empty()) core_.outcomes.note(call);
  for (const auto& range : changes.ranges)
    take(inode, range.from, pages.slice(range.from - offset, range.length()), call);
}

void WriteBehind::take_again(const std::shared_ptr<InodeState>& inode, const std::set<CallNumber>& waiting) {
  for (const auto& memo : inode->written.all()) {
    const auto head = memo.head();
    const auto& written = head.written();
    const Writing::Moment moment{core_.runtime().now(), written.at()};
    inode->appending.turn(written.appended());
    if (written.session() != core_.client.last_session()) inode->writer.written_in(written.session());
    if (written.has_attributes())
      inode->writing.set(written.attributes(), moment);
    else
      inode->writing.write(written.offset(), memo.text(), moment);
    // A mapped page stays dirty after a failed commit. As write-back it would conflict with earlier writes of others.
    if (!waiting.contains(head.call()) && !written.is_undelegated()) inode->writing.acknowledged();
    for (const auto& upload : inode->writing.seal_full()) store(inode, upload);
    if (inode->writing.unsent().end() == inode->appending.unanswered_end()) inode->writing.seal_all();
  }
  taken(inode);
}

void WriteBehind::taken(const std::shared_ptr<InodeState>& inode) {
  core_.dirty.recount(*inode);
  unsent_.notify_all();
  if (inode->writing.unsent().bytes() + inode->written.bytes() >=
      std::min(core_.sizes.commit_bytes, dirty_limit_for(*inode) / 2))
    commit_later(inode);
}

// ---- Blocks ----

void WriteBehind::store(const std::shared_ptr<InodeState>& inode, const std::shared_ptr<Upload>& upload,
                        bool may_wait) {
  if (upload->state == Upload::State::storing) return;
  if (!upload->block.empty() && !core_.client.may_name(upload->block)) {
    upload->state = Upload::State::kept;
    upload->block.clear();
  }
  if (upload->state == Upload::State::stored) return;
  if (upload->block.empty()) {
    upload->hold = core_.client.hold_blocks();
    upload->block = core_.client.new_block(inode->ino, class_of(inode->attr));
    upload->unnamed = inode->writing.unnamed();
  }
  // A commit may name a small block at once.
  if (!upload->crc && (upload->contents.size() <= kPendingBytesMax || !has_io_threads()))
    std::tie(upload->contents, upload->crc) = joined_with_crc(upload->contents);
  if (core_.tasks.stopping()) return;
  upload->state = Upload::State::storing;
  upload->error.reset();
  note_slow_uploads();
  auto& queue = queue_of(class_of_block(upload->block));
  if (queue.under_way++ == 0) queue.busy_since = core_.runtime().now();
  queue.places_wanted += places_for(*upload);
  core_.tasks.spawn("store a block", store_block(inode, upload, may_wait));
}

bool WriteBehind::has_io_threads() const {
  return IoThreads::count_for(core_.runtime().executor()) >= kIoThreadsForStreamsMin;
}

awaitable<Result<void>> WriteBehind::put(const InodeState& inode, Upload& upload) {
  for (PutRetry retry(core_.client, inode.ino);;) {
    const auto done = co_await core_.client.put_block(upload.block, upload.contents.join(), upload.crc);
    if (done || upload.is_pending) co_return done;
    // Writers that wait meanwhile must not get ENOSPC for an earlier shortage.
    if (done.code() == Errc::unavailable) queue_of(class_of_block(upload.block)).disks_full = false;
    auto next = co_await retry.next(upload.block, class_of(inode.attr), done.code());
    if (!next) co_return done;
    if (*next != upload.block) upload.unnamed->push_back(std::exchange(upload.block, *std::move(next)));
  }
}

awaitable<void> WriteBehind::store_block(std::shared_ptr<InodeState> inode, std::shared_ptr<Upload> upload,
                                         bool may_wait) {
  const auto number = class_of_block(upload->block);
  auto& queue = queue_of(number);
  const auto ticket = queue.window.begin(upload->contents.size(), core_.runtime().now());
  inode->progress.upload_begins(ticket.queued);
  const auto places = places_for(*upload);
  // Commits that wait for the upload must hear of its end, also if this task is cancelled.
  const AtEnd end([&] {
    --queue.under_way;
    queue.places_wanted -= places;
    queue.window.end(ticket);
    inode->progress.upload_ends();
    core_.dirty.changed().notify_all();
    if (upload->state == Upload::State::storing) {
      upload->state = Upload::State::kept;
      if (!upload->error) upload->error = Error{Errc::cancelled, "the mount is stopping"};
    }
    inode->stored.notify_all();
  });
  if (!upload->crc) {
    std::pair<Rope, std::uint32_t> joined;
    co_await IoThreads::compute(upload->contents.size(), [&] { joined = joined_with_crc(upload->contents); });
    std::tie(upload->contents, upload->crc) = std::move(joined);
  }
  if (may_wait && places < kPlacesPerLargePut) co_await plug_.wait(core_.runtime());
  auto place = co_await queue.places.acquire(places);
  // The bytes were written over meanwhile: only this task still has the upload.
  if (upload.use_count() == 1) co_return;
  auto done = co_await put(*inode, *upload);
  for (const auto since = core_.runtime().now(); done.code() == Errc::disk_full;) {
    if (!co_await core_.trash.wait(number, since)) break;
    REACHED("put waits for the trash");
    queue.progress_at = core_.runtime().now();
    core_.dirty.changed().notify_all();
    done = co_await put(*inode, *upload);
  }
  queue.has_failed = !done;
  queue.disks_full = done.code() == Errc::disk_full;
  if (done) {
    upload->state = Upload::State::stored;
    if (!upload->sent) inode->progress.note_new_bytes();
    queue.progress_at = core_.runtime().now();
    slow_since_ = Time::max();
    queue.window.note_stored(ticket, queue.progress_at);
    inode->progress.note_stored(queue.progress_at);
    co_return;
  }
  if (done.code() != Errc::unavailable) inode->progress.note_refusal();
  // Stale: the arc has deleted the block before any commit named it, as it does when the session has ended.
  upload->error = done.code() == Errc::stale ? Error{Errc::session_closed, done.error().context} : done.error();
  if (done.code() != Errc::stale && !upload->is_pending) inode->failures.add(*upload->error);
}

std::shared_ptr<PendingBlocks> WriteBehind::store_behind(const std::shared_ptr<InodeState>& inode,
                                                         const std::vector<std::shared_ptr<Upload>>& uploads) {
  std::size_t bytes = 0;
  for (const auto& upload : uploads) bytes += upload->state == Upload::State::stored ? 0 : upload->contents.size();
  const auto& queue = queue_of(*inode);
  if (bytes == 0 || bytes > kPendingBytesMax || queue.disks_full || queue.places_wanted >= kQueuedBeforePendingMax ||
      core_.runtime().now() < closes_wait_until_ || core_.tasks.stopping() ||
      !core_.delegations.covers_contents(inode->ino))
    return nullptr;
  REACHED("close does not wait for its blocks");
  auto pending = std::make_shared<PendingBlocks>();
  // More files are likely to follow, and no sync has come between the last two.
  const bool is_burst = core_.delegations.journal().is_dirty(std::exchange(last_pending_, inode->ino));
  for (const auto& upload : uploads) {
    store(inode, upload, is_burst);
    if (upload->state == Upload::State::stored) continue;
    upload->is_pending = true;
    pending->add(upload->block, upload->contents.join());
  }
  core_.tasks.spawn("watch pending blocks", watch_pending(inode, uploads, pending));
  return pending;
}

/// A block that has failed here may still be stored later. Garbage collection deletes it then.
awaitable<void> WriteBehind::watch_pending(std::shared_ptr<InodeState> inode,
                                           std::vector<std::shared_ptr<Upload>> uploads,
                                           std::shared_ptr<PendingBlocks> pending) {
  const AtEnd end([&] { pending->end(false); });
  auto& runtime = core_.runtime();
  const auto begun = runtime.now();
  auto until = begun + kPendingWaitMax;
  const auto is_in = [](Upload::State state) { return [state](const auto& upload) { return upload->state == state; }; };
  for (std::shared_ptr<Time> probe_ends_by; std::ranges::any_of(uploads, is_in(Upload::State::storing));) {
    if (runtime.now() >= until && !probe_ends_by && !core_.tasks.stopping()) {
      // The probe takes no time if only a holder hangs, and as long as a lookup if the link is slow.
      probe_ends_by = std::make_shared<Time>(runtime.now() + kClientDeadline);
      core_.tasks.spawn("probe the link", probe_link(core_.client, inode, probe_ends_by));
    }
    const auto left = (probe_ends_by ? std::max(until, *probe_ends_by) : until) - runtime.now();
    if (left <= 0s) break;
    co_await inode->stored.wait_for(runtime, std::min(left, kPendingWaitMax));
    note_slow_uploads();
    if (moving_at_ <= begun) continue;
    // In the commit the same bytes would be no faster, and would hold up the renewals of the leases.
    until = moving_at_ + std::min(kProgressReportedFor + (moving_at_ - begun), kUploadStallMax);
    pending_moved_at_ = runtime.now();
  }
  if (std::ranges::all_of(uploads, is_in(Upload::State::stored)))
    pending->end(true);
  else
    closes_wait_until_ = runtime.now() + kClosesWaitFor;
}

awaitable<Result<void>> WriteBehind::stored(std::shared_ptr<InodeState> inode,
                                            std::vector<std::shared_ptr<Upload>> uploads, Time since) {
  auto& runtime = core_.runtime();
  for (const auto& upload : uploads) store(inode, upload);
  for (const auto& upload : uploads) {
    // Each upload ahead in the queue, and each identifier that one tries, may take a whole timeout of its own.
    while (upload->state == Upload::State::storing) {
      const auto until = std::max(since, progress_for(*inode)) + core_.client.timeout() + kLastPutWithin;
      if (runtime.now() >= until && core_.client.has_outage())
        co_return Error{Errc::unavailable, "no node has accepted a block within the timeout"};
      const auto waiting =
          waits_for(runtime, co_await asio::this_coro::cancellation_state, [] { return "its blocks to be stored"; });
      co_await inode->stored.wait_for(runtime, std::clamp<Duration>(until - runtime.now(), kLookEvery, kLastPutWithin));
    }
    if (upload->state == Upload::State::kept)
      co_return upload->error.value_or(Error{Errc::cancelled, "the mount is stopping"});
  }
  co_return Result<void>();
}

awaitable<void> WriteBehind::abandon_pending(std::shared_ptr<InodeState> inode,
                                             std::vector<std::shared_ptr<Upload>> uploads) {
  for (const auto& upload : uploads) {
    while (upload->state == Upload::State::storing) co_await inode->stored.wait();
    upload->is_pending = false;
  }
}

void WriteBehind::drop_unnamed(std::shared_ptr<Upload::Blocks> blocks) {
  core_.tasks.spawn("drop blocks that nothing names", drop(std::move(blocks)));
}

awaitable<void> WriteBehind::drop(std::shared_ptr<Upload::Blocks> blocks) {
  // Uploads that are still under way note their blocks in the list when they end.
  while (blocks.use_count() > 1) co_await core_.runtime().sleep(kLookEvery);
  std::map<TableId, Upload::Blocks> by_table;
  for (auto& block : *blocks) by_table[core_.client.table_of_block(block)].push_back(std::move(block));
  REACHED_IF(!by_table.empty(), "last close proposes to delete blocks");
  // If this fails, garbage collection deletes the blocks.
  for (auto& [table, some] : by_table) std::ignore = co_await core_.client.drop_blocks(table, std::move(some));
}

// ---- In the background ----

WriteBehind::~WriteBehind() {
  core_.client.report_low_water_mark(nullptr);
}

void WriteBehind::start() {
  if (!planted(Defect::block_ids_repeat)) core_.client.skip_block_numbers();
  // Not earlier: the commits that a resumed process inherits are by now answered, or in the journal.
  core_.client.report_low_water_mark(
      [this] { return std::min(core_.client.lowest_held_block(), core_.delegations.lowest_block_in_journal()); });
  core_.tasks.spawn("write behind", run());
}

awaitable<void> WriteBehind::run() {
  for (;;) {
    if (core_.dirty.bytes() == 0) {
      slow_since_ = Time::max();
      co_await unsent_.wait();
      continue;
    }
    const bool hurry = co_await hurry_.wait_for(core_.runtime(), kLookEvery);
    note_slow_uploads();
    if (hurry && is_cache_full()) hurried_.set();
    commit_due(hurry ? std::exchange(hurried_, {}) : ClassSet());
  }
}

/// Blocks that share a slow link all end late, so their bytes count as progress while the nodes acknowledge them.
void WriteBehind::note_slow_uploads() {
  const auto waits = core_.runtime().counts().of(kSlowUploadWaits);
  if (std::exchange(slow_upload_waits_, waits) == waits) return;
  const auto now = core_.runtime().now();
  for (auto& [number, queue] : queues_) {
    if (queue.under_way == 0) continue;
    slow_since_ = std::min(slow_since_, now);
    // Blocks that arrive but cannot be stored are sent again without end.
    if (now < slow_since_ + queue.window.drain_time_max()) queue.progress_at = moving_at_ = now;
  }
}

void WriteBehind::commit_due(ClassSet hurried) {
  auto now = core_.runtime().now();
  for (const auto& [ino, inode] : core_.inodes.all()) {
    if (inode->writing.unsent().empty() || inode->background_commit.rests(now)) continue;
    // Without a lease the arc cannot ask this mount for its unsent bytes, and other mounts would read old contents.
    const bool lapsed = inode->writing.unsent().owes() && !core_.writers.may_write_behind(*inode);
    if (hurried[class_of(inode->attr)] || hurried[inode->dirty_class.value_or(class_of(inode->attr))] || lapsed ||
        now - inode->writing.since() >= kCommitAge)
      commit_later(inode);
  }
}

void WriteBehind::commit_later(const std::shared_ptr<InodeState>& inode) {
  if (inode->background_commit.begin(core_.runtime().now())) core_.tasks.spawn("commit", commit_in_background(inode));
}

awaitable<void> WriteBehind::commit_in_background(std::shared_ptr<InodeState> inode) {
  auto done = co_await commit(inode);
  using Outcome = BackgroundCommit::Outcome;
  inode->background_commit.ended(done ? Outcome::committed : Outcome::failed, core_.runtime().now());
  if (!done)
    spdlog::warn("inode {:x}: cannot write its cached data back to the ring: {}", inode->ino, done.error().text());
}

}  // namespace chordfs::fs
