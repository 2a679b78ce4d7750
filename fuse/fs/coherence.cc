#include "fuse/fs/coherence.h"

#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/client/leases.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// How often the mount looks for leases that have run out. It must drop the kernel's pages in time: a lease ends here
/// after kLeaseFor, and soon after that (kLeaseHold) the arc's leader lets another mount change the file.
constexpr Duration kLapseEvery = 100ms;
constexpr Duration kCommitAgainAfter = 200ms;
constexpr int kEndAttempts = 5;
/// A file that has not changed for so long is unlikely to change during an outage.
TUNABLE(std::int64_t, kIdleFileSeconds, 60, 0);
/// If the arc answers but grants no lease, the file may be changing. After an outage a lost renewal may delay the
/// lease for 0.75 s.
constexpr int kRevalidationsMax = 10;
constexpr std::size_t kRevalidationsAtOnce = 16;
/// The arc keeps others out until it has the locks, so the lease need not wait long for them.
constexpr Duration kRecallHandOverMax = 200ms;
/// A read under a lease needs only immutable blocks, so a recall can wait for it without a deadlock.
constexpr Duration kRecallReadsMax = 50ms;
}  // namespace

void Coherence::start() {
  started_ = true;
  starts_.notify_all();
  core_.tasks.spawn("watch over leases", watch());
  writes_.on_contended([this](std::shared_ptr<InodeState> inode) {
    if (watched_.insert(inode->ino).second) core_.tasks.spawn("release an idle delegation", release_when_idle(inode));
  });
  // If a file's end of writing is in one log entry with its creation, the arc writes the inode once.
  core_.delegations.before_each_batch([this] {
    if (!stopping_) say_what_ended();
  });
}

awaitable<void> Coherence::stop() {
  stopping_ = true;
  say_what_ended();
  co_await saying_.join();
}

awaitable<Result<void>> Coherence::refresh(std::shared_ptr<InodeState> inode) {
  if (!core_.client.leases() || core_.writers.may_write_behind(*inode) || inode->read_only) co_return Result<void>();
  // Other mounts cannot see yet what was written here, and it may never be committed. So it is committed before a
  // program here reads it: otherwise the program could act on contents that the file never had.
  if (!inode->writing.unsent().empty()) CO_TRY_VOID(co_await writes_.commit(inode));
  if (const auto known = core_.answers.about(inode->ino)) {
    // It may have come with a listing, of which the open file has not heard.
    inode->saw(known->inode().attr());
    co_return Result<void>();
  }
  CO_TRY_VOID(co_await core_.metadata.get_attr(inode->ino));
  co_return Result<void>();
}

// ---- The kernel's pages ----

void Coherence::uncover(InodeState& inode) {
  if (inode.pages.lease() == 0) return inode.pages.keep_under(0);
  if (auto same = covered_.find(lease_of(inode)); same != covered_.end()) {
    same->second.erase(inode.ino);
    if (same->second.empty()) covered_.erase(same);
  }
  inode.pages.keep_under(0);
}

std::uint64_t Coherence::stamp_of(const InodeState& inode) {
  if (core_.writers.may_write_behind(inode)) return inode.writer.lease();
  const auto kept = core_.answers.about(inode.ino);
  return kept && kept->inode().attr().version() <= inode.attr.version() ? kept->lease() : 0;
}

bool Coherence::is_leased(const InodeState& inode) {
  return !core_.inodes.has_kernel() || inode.read_only || stamp_of(inode) != 0 ||
         core_.client.lease_stamp(core_.client.arc_of_ino(inode.ino)) == 0;
}

bool Coherence::cover(InodeState& inode) {
  if (!core_.inodes.has_kernel() || inode.read_only) return true;
  const auto stamp = stamp_of(inode);
  if (stamp == inode.pages.lease() && stamp != 0) return true;
  const auto [arc, before] = lease_of(inode);
  const auto retained = inode.pages.retained();
  const bool gap = retained != 0 ? retained != inode.attr.version() : before != 0 && !core_.client.holds(arc, before);
  uncover(inode);
  if (stamp == 0 || gap) core_.inodes.invalidate_pages(inode.ino);
  if (stamp == 0) return false;
  inode.pages.keep_under(stamp);
  covered_[lease_of(inode)].insert(inode.ino);
  return !gap;
}

bool Coherence::may_retain_pages(const InodeState& inode) {
  constexpr std::int64_t kSecond = 1'000'000'000;
  const bool is_idle = inode.attr.ctime() <= core_.runtime().wall_now() - kIdleFileSeconds * kSecond;
  return inode.write_handles == 0 && inode.locks.none() && (inode.is_executed || is_idle) &&
         inode.attr.version() != 0 && inode.pages.version() == inode.attr.version();
}

bool Coherence::lapse(InodeState& inode) {
  if (may_retain_pages(inode)) {
    inode.pages.retain(inode.attr.version());
    return true;
  }
  core_.inodes.invalidate_pages(inode.ino);
  inode.pages.keep_under(0);
  return false;
}

awaitable<void> Coherence::revalidate(std::vector<std::shared_ptr<InodeState>> retained) {
  const auto revalidate_one = [&](std::size_t i) -> awaitable<Result<void>> {
    auto& inode = *retained[i];
    for (int answers = 0; inode.pages.retained() != 0;) {
      const auto attr = co_await core_.metadata.get_attr(inode.ino);
      if (inode.pages.retained() == 0) break;
      const bool is_unchanged = attr && inode.attr.version() == inode.pages.retained();
      if (attr.code() == Errc::unavailable || (is_unchanged && stamp_of(inode) == 0 && ++answers < kRevalidationsMax)) {
        co_await core_.runtime().sleep(kLapseEvery);
        continue;
      }
      const bool is_kept = cover(inode);
      REACHED_IF(is_kept, "pages outlast the end of their lease");
    }
    co_return Result<void>();
  };
  std::ignore = co_await at_once(core_.runtime(), retained.size(), kRevalidationsAtOnce, revalidate_one);
}

awaitable<void> Coherence::watch() {
  for (;;) {
    co_await core_.runtime().sleep(kLapseEvery);
    for (auto one = covered_.begin(); one != covered_.end();) {
      const auto& [lease, inos] = *one;
      if (core_.client.holds(lease.first, lease.second)) {
        ++one;
        continue;
      }
      std::vector<std::shared_ptr<InodeState>> retained;
      for (auto ino : inos)
        if (auto inode = core_.inodes.find(ino); !inode)
          core_.inodes.invalidate_pages(ino);
        else if (lapse(*inode))
          retained.push_back(std::move(inode));
      if (!retained.empty()) core_.tasks.spawn("revalidate pages", revalidate(std::move(retained)));
      one = covered_.erase(one);
    }
    update_flushing();
    core_.kernel_cache.tidy();
    locks_.look_after_kept();
    for (const auto& [ino, inode] : core_.inodes.all())
      // The arc still takes this mount for the file's writer, but without a lease the mount may not hear that it is
      // asked for the file: other mounts would wait for it in vain.
      if (!inode->writing.unsent().owes() && !core_.writers.may_write_behind(*inode) && !inode->writer.is_recalled()) {
        if (inode->writer.since() != 0 && inode->pages.lease() != 0) cover(*inode);
        end_writing(*inode);
      }
    if (!stopping_) say_what_ended();
  }
}

// ---- What is recalled ----

bool Coherence::makes_progress(WriteBack& flush, Time now) {
  const auto& journal = core_.delegations.journal();
  const auto advances = [&](const auto& file) {
    const auto inode = core_.inodes.find(file.first);
    return inode && !inode->writing.unsent().empty() && inode->writing.first_unsent() <= file.second &&
           writes_.makes_progress(*inode, now);
  };
  if (std::ranges::any_of(flush.files, advances)) {
    // Their commits may go through the journal.
    flush.journal_end = journal.end();
    return true;
  }
  Journal::Position left = 0;
  for (const auto arc : journal.dirty_arcs())
    left += flush.journal_end - std::min(flush.journal_end, journal.sent(arc));
  if (std::exchange(flush.journal_left, left) != left) flush.advanced = now;
  if (left > 0) flush.advanced = std::max(flush.advanced, writes_.pending_moved_at());
  return now < flush.advanced + kProgressReportedFor;
}

void Coherence::update_flushing() {
  const auto now = core_.runtime().now();
  flushing_.clear();
  for (auto& flush : writing_back_)
    if (makes_progress(flush, now)) flushing_.insert(flush.recall);
  // On a full link the replies to renewals may come too late, and then the mount hears of no recall.
  if (now < writes_.pending_moved_at() + kProgressReportedFor) {
    flushing_.insert({RecallKind::all_dirty});
    for (const auto dir : core_.delegations.journal().dirty_directories()) flushing_.insert({RecallKind::writes, dir});
  }
  if (core_.dirty.bytes() == 0) return;
  for (const auto& [ino, inode] : core_.inodes.all()) {
    const bool hands_over = locks_.is_handing_over(ino);
    if ((inode->writing.unsent().empty() && !hands_over) || !writes_.makes_progress(*inode, now)) continue;
    const bool has_lapsed = inode->writing.unsent().owes() && !core_.writers.may_write_behind(*inode);
    if (has_lapsed) flushing_.insert({RecallKind::all_dirty});
    if (has_lapsed || hands_over || inode->writer.is_recalled()) flushing_.insert({RecallKind::writes, ino});
  }
}

bool Coherence::recalled(Recall recall) {
  if (recall.kind == RecallKind::all_dirty || recall.kind == RecallKind::releases) return false;
  if (recall.kind == RecallKind::quota_grants) {
    quotas_.recalled();
    return true;
  }
  const auto ino = recall.ino;
  const bool writing = recall.flushes();
  core_.answers.forget(ino);
  const bool has_expired = core_.kernel_cache.recalled(ino);
  // The mount may have dropped the delegation a moment ago, with changes still in the journal.
  const auto& journal = core_.delegations.journal();
  const bool owned = core_.delegations.recall(ino) || journal.has_inherited() || (writing && journal.is_dirty(ino));
  auto inode = core_.inodes.find(ino);
  if (!inode) return has_expired && !owned;
  inode->contents.forget_xattrs();
  if (core_.inodes.has_kernel()) inode->pages.recalled(core_.runtime().now() + kRecallReadsMax);
  if (writing)
    inode->writer.recalled();
  else if (!core_.inodes.has_kernel() && !owned && has_expired)
    return true;
  inode->pages.recall_begins();
  asked_back_.emplace(ino, std::move(inode));
  return false;
}

awaitable<void> Coherence::give_back(Recall recall) {
  while (!started_) co_await starts_.wait();
  if (recall.kind == RecallKind::releases) co_return co_await locks_.releases().drain();
  co_await write_back(recall);
  if (recall.kind != RecallKind::all_dirty) co_await give_back_inode(recall.ino, recall.flushes());
}

awaitable<Result<void>> Coherence::drain() {
  while (!started_) co_await starts_.wait();
  // This comes first, so that no file counts as drained for a demotion that began after its pages were dropped.
  CO_TRY(const auto settings, co_await read_settings(core_.client));
  core_.ancestors.forget();
  // A create that has passed its check may still add a handle.
  co_await core_.changes.wait_for_earlier();
  std::vector<std::shared_ptr<InodeState>> written;
  for (const auto& [ino, inode] : core_.inodes.all())
    if (inode->write_handles > 0) written.push_back(inode);
  for (const auto& inode : written) {
    if (core_.lacks_attr(*inode))
      if (const auto attr = co_await core_.metadata.get_attr(inode->ino); attr.code() != Errc::bad_handle)
        CO_TRY_VOID(attr);
    CO_TRY(const auto dirs, co_await core_.ancestors.find_read_only(inode->attr));
    if (dirs.empty()) continue;
    if (!inode->drain.refuses(settings, dirs)) {
      inode->drain.begin_drain();
      co_await core_.write_back_pages(inode->ino);
    }
    inode->drain.set_drained(core_.memos, inode->ino, settings, dirs);
  }
  co_await core_.changes.wait_for_earlier();
  co_return co_await sync_all();
}

awaitable<Result<void>> Coherence::check_mapped_write(const InodeState& inode) {
  // No drain writes back the pages of a deleted volume, so they are refused at once.
  CO_TRY_VOID(co_await core_.ancestors.check_unsealed(inode.ino));
  if (!inode.drain.may_be_drained()) co_return Result<void>();
  CO_TRY(const auto dirs, co_await core_.ancestors.find_read_only(inode.attr));
  if (dirs.empty()) co_return Result<void>();
  CO_TRY(const auto settings, co_await read_settings(core_.client));
  if (inode.drain.refuses(settings, dirs)) co_return in_read_only_directory();
  co_return Result<void>();
}

awaitable<Result<void>> Coherence::sync_all() {
  auto done = co_await writes_.send_all();
  if (auto flushed = co_await core_.delegations.flush_all(); done) done = std::move(flushed);
  if (auto synced = co_await core_.client.sync_changes(); done) done = std::move(synced);
  co_return done;
}

awaitable<void> Coherence::write_back(Recall recall) {
  const auto entry = writing_back_.insert(writing_back_.end(), {recall, core_.delegations.journal().end()});
  if (recall.kind == RecallKind::all_dirty)
    for (const auto& [ino, inode] : core_.inodes.all())
      if (!inode->writing.unsent().empty()) entry->files[ino] = inode->writing.last_change();
  const AtEnd end([&] { writing_back_.erase(entry); });
  // Nobody has to wait for what was lost. A snapshot lacks what cannot be sent now, as after a loss of power.
  if (recall.kind == RecallKind::all_dirty) {
    std::ignore = co_await writes_.send_all();
  } else {
    std::ignore = co_await core_.delegations.flush(recall.ino);
  }
}

awaitable<bool> Coherence::await_flush(Ino ino, OneShot<bool> flushed) {
  auto& runtime = core_.runtime();
  for (auto progressed = runtime.now(); runtime.now() < progressed + kFlushAbandonedAfter;) {
    if (co_await flushed.wait_for(runtime, kLapseEvery)) co_return true;
    if (flushing_.contains({RecallKind::writes, ino})) progressed = runtime.now();
  }
  co_return false;
}

/// Waits only for what programs were told is written. A write that is not acknowledged yet may itself wait for the
/// mount that asks for the file: waiting for it here would deadlock.
awaitable<void> Coherence::give_back_inode(Ino ino, bool writing) {
  co_await core_.kernel_cache.wait_for(ino);
  auto found = asked_back_.find(ino);
  if (found == asked_back_.end()) co_return;
  auto inode = std::move(found->second);
  asked_back_.erase(found);
  const AtEnd answered([&] { inode->pages.recall_ends(); });
  // The recall lasts until both this coroutine and the flush have ended.
  const std::shared_ptr<void> recall(nullptr, [inode, writing](void*) {
    if (writing) inode->writer.given_back();
  });
  if (writing && !core_.tasks.stopping()) {
    // Two mounts may have dirty data, after the leader has given up on one. Each commit then waits for the other's
    // lease.
    const OneShot<bool> flushed;
    const OneShot<bool> handed_over;
    core_.tasks.spawn("flush for a recall", flush_recalled(inode, recall, flushed, handed_over));
    // Handing the locks over commits unacknowledged writes too, which may wait for the mount that asks.
    const bool has_flushed = co_await await_flush(ino, flushed);
    const bool in_time = has_flushed && co_await handed_over.wait_for(core_.runtime(), kRecallHandOverMax);
    REACHED_IF(!in_time, "lease is returned before its flush has ended");
  }
  if (!core_.inodes.has_kernel()) co_return;
  auto& pages = inode->pages;
  while (pages.has_leased_reads() && core_.runtime().now() < pages.recall_waits_until()) {
    REACHED("recall waits for a read");
    co_await pages.reads_ended().wait_for(core_.runtime(), pages.recall_waits_until() - core_.runtime().now());
  }
  pages.stop_waiting();
  // Also if the kernel has no pages of the file: it remembers an open file's size, which may be about to change.
  uncover(*inode);
  if (core_.tasks.stopping()) co_return co_await core_.drop_pages(ino);
  const OneShot<bool> dropped;
  core_.tasks.spawn("drop pages for a recall", drop_recalled(ino, dropped));
  const auto stuck_at = core_.runtime().now() + MappedWrites::kStuckAfter;
  while (!co_await dropped.wait_for(core_.runtime(), MappedWrites::kDropStalledAfter)) {
    // A truncation holds up the drop of dirty pages, and may itself wait for the mount that asks.
    const bool is_truncating = core_.mapped.is_truncating(ino);
    if (is_truncating && (inode->locks.is_mapped() || locks_.mappings().is_drop_blocked(ino))) break;
    if (core_.runtime().now() >= stuck_at && (is_truncating || core_.mapped.is_stuck())) break;
  }
}

awaitable<void> Coherence::drop_recalled(Ino ino, OneShot<bool> dropped) {
  const AtEnd end([&] { dropped.set(true); });
  co_await core_.drop_pages(ino);
}

awaitable<void> Coherence::flush_recalled(std::shared_ptr<InodeState> inode, std::shared_ptr<void> /*recall*/,
                                          OneShot<bool> flushed, OneShot<bool> handed_over) {
  const AtEnd end([&] {
    flushed.set(true);
    handed_over.set(true);
  });
  // The commit may have to wait behind that of an unacknowledged write, which in turn waits for this recall to end.
  if (inode->writing.unsent().owes()) core_.tasks.spawn("commit for a recall", commit_acknowledged(inode));
  while (inode->writing.unsent().owes() && !core_.tasks.stopping())
    co_await core_.dirty.changed().wait_for(core_.runtime(), kCommitAgainAfter);
  co_await write_back({RecallKind::writes, inode->ino});
  flushed.set(true);
  co_await locks_.asked_back(inode);
}

/// In the end this succeeds, or the arc refuses the data for good, because it has let another mount write.
awaitable<void> Coherence::commit_acknowledged(std::shared_ptr<InodeState> inode) {
  while (inode->writer.is_recalled() && inode->writing.unsent().owes() && !core_.tasks.stopping()) {
    const auto done = co_await writes_.commit(inode, WriteBehind::After::recall);
    if (done.code() == Errc::disk_full) co_await locks_.asked_back_without_space(inode);
    if (!done && inode->writing.unsent().owes()) co_await core_.runtime().sleep(kCommitAgainAfter);
  }
}

awaitable<void> Coherence::release_when_idle(std::shared_ptr<InodeState> inode) {
  auto& runtime = core_.runtime();
  {
    const AtEnd end([&] { watched_.erase(inode->ino); });
    // After the hold time the leader recalls the delegation if another mount still wants it.
    const auto until = runtime.now() + kExtendedHoldMax;
    // After a long turn of the event loop, the timer may come before a write that has been waiting. So it looks twice.
    for (int idle_looks = 0; idle_looks < 2;) {
      const auto look_after = idle_looks == 0 ? kWriterIdleAfter : kWriterIdleAfter / 4;
      co_await runtime.sleep(look_after);
      if (runtime.now() >= until || !core_.writers.may_write_behind(*inode)) co_return;
      const auto pause =
          fits_commit(inode->writing.unsent().last_write_bytes()) ? kWriterIdleAfter : kBulkWriterIdleAfter;
      const bool is_idle = inode->writer.is_idle(runtime.now(), pause) && !inode->appending.expects_rest(runtime.now());
      idle_looks = is_idle ? idle_looks + 1 : 0;
    }
  }
  REACHED("idle writer releases a contended file");
  inode->writer.note_contention();
  if (!inode->writing.unsent().empty()) {
    // If this fails, the data stays dirty for the recall.
    std::ignore = co_await writes_.commit(inode, WriteBehind::After::done);
  } else if (core_.answers.about(inode->ino)) {
    // The lease covers the kernel's pages from here on.
    inode->writer.stop_keeping();
    end_writing(*inode);
    if (!stopping_) say_what_ended();
  }
  if (inode->handles > 0) cover(*inode);
}

/// Leased answers need no care here, because they have ended with the term of the arc's former leader.
void Coherence::rolled_back(const Rollback& rollback) {
  core_.inodes.forget_closed_versions();
  for (const auto& [ino, inode] : core_.inodes.all()) {
    if (inode->read_only || core_.client.arc_of_ino(ino) != rollback.arc) continue;
    inode->forget_version();
    core_.inodes.invalidate_pages(ino);
  }
  if (rollback.is_recovery) return core_.delegations.release_arc(rollback.arc);
  if (rollback.changed.empty()) {
    REACHED("rollback of what a mount has only read");
    return;
  }
  REACHED("rollback of acknowledged changes");
  core_.delegations.roll_back(rollback);
}

bool Coherence::has_locks(Ino ino) {
  const auto inode = core_.inodes.find(ino);
  return inode && !inode->locks.none();
}

void Coherence::closed(const std::shared_ptr<InodeState>& inode) {
  uncover(*inode);
  inode->writer.stop_keeping();
  end_writing(*inode);
  // Other mounts wait for the file, and the leader would not recall it before the hold time is over.
  if (watched_.contains(inode->ino) && !stopping_) say_what_ended();
}

/// The arc is told later, with many files at once. Until then it asks this mount when another one wants the file, and
/// hears at once that there is nothing to commit.
void Coherence::end_writing(InodeState& inode) {
  const auto written_as = inode.writer.end();
  if (written_as == 0) return;
  ended_[core_.client.arc_of_ino(inode.ino)].push_back(
      end_of_writing(inode.ino, core_.client.last_session(), written_as));
}

void Coherence::say_what_ended() {
  for (auto& ends : transactions_of(std::exchange(ended_, {})))
    saying_.spawn("end writing", say_that_it_ended(std::move(ends)));
}

awaitable<void> Coherence::say_that_it_ended(wire::Transaction ends) {
  const auto session = core_.session.number();
  for (int attempt = 0; attempt < kEndAttempts && session == core_.session.number(); ++attempt) {
    auto done = co_await core_.metadata.transact_data(ends);
    if (done || stopping_ || (done.code() != Errc::unavailable && done.code() != Errc::timed_out)) co_return;
    co_await core_.runtime().sleep(kCommitAgainAfter);
  }
}

}  // namespace chordfs::fs
