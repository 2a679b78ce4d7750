// Commits: stores the blocks that a commit names, sends it, and goes on until nothing is left. What a commit says is
// decided in commit_plan.h.
#include <fmt/format.h>

#include <boost/asio/this_coro.hpp>

#include "fuse/fs/data/write_behind.h"
#include "proto/base/at_end.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"

namespace chordfs::fs {

namespace {
/// After so many commits in a row by one session, no other one is likely to write next.
constexpr std::uint64_t kCommitsAlone = 8;

awaitable<Semaphore::Hold> queue_for_commit(Runtime& runtime, InodeState& inode) {
  const auto waiting =
      waits_for(runtime, co_await asio::this_coro::cancellation_state, [] { return "an earlier commit of the file"; });
  co_return co_await inode.committing.acquire();
}
}  // namespace

awaitable<Result<void>> WriteBehind::commit(std::shared_ptr<InodeState> inode, After after, Unlock* unlock) {
  co_await compactor_.keep_pace(inode->ino, after != After::goes_on);
  const auto at_first = inode->failures.mark();
  const auto since = core_.runtime().now();
  const auto last_change = inode->writing.last_change();
  auto turn = inode->committing.is_free() ? co_await inode->committing.acquire()
                                          : co_await queue_for_commit(core_.runtime(), *inode);
  // The commit before this one has done its work, and a stream of appends could hold it up for long.
  if (after == After::goes_on && unlock == nullptr && inode->writing.first_unsent() > last_change &&
      inode->appending.expects_rest(core_.runtime().now()))
    co_return Result<void>();
  // Not earlier, because another write(2) may have begun while this commit was queued.
  co_await inode->appending.wait_for_rest(core_.runtime());
  if (after == After::recall ? !inode->writing.unsent().owes() : inode->writing.unsent().empty())
    co_return Result<void>();
  // While this commit waited for its turn, the one before it got no answer, for as long as a call may take. Another
  // attempt would keep the program waiting for as long again.
  const auto* error = inode->failures.since(at_first);
  if (error && error->code == Errc::unavailable)
    if (auto earlier = *error; !co_await keeps_waiting(inode->ino, since)) co_return earlier;
  auto begun = inode->failures.mark();
  inode->check_invariants();
  inode->writing.begin_flush();
  Result<void> done;
  // A write that replaces dirty bytes before they are sent must be committed in their place.
  do {
    const Goal goal{inode->writing.seal_all(), inode->written.last(), after, core_.errors.epoch(), unlock, since};
    done = co_await commit_until_timeout(inode, goal, begun);
    REACHED_IF(done && inode->writing.unsent().was_superseded(), "flush is superseded by an overwrite");
  } while (done && inode->writing.unsent().was_superseded());
  if (done) inode->writing.end_flush();
  inode->failures.commit_ended(begun, done);
  co_return done;
}

awaitable<Result<void>> WriteBehind::commit_until_timeout(std::shared_ptr<InodeState> inode, Goal goal,
                                                          Failures::Mark& begun) {
  auto done = co_await commit_up_to(inode, goal);
  // An upload that began in the background has timed out before this call does.
  while (done.code() == Errc::unavailable) {
    if (!co_await keeps_waiting(inode->ino, goal.since)) break;
    if (const auto* last = inode->failures.since(begun); last && last->code == Errc::unavailable)
      begun = inode->failures.mark();
    co_await core_.runtime().sleep(kClientCallTimeout);
    done = co_await commit_up_to(inode, goal);
  }
  const bool has_new_session = done.code() == Errc::session_closed && co_await core_.session.confirm();
  if (has_new_session && !inode->writing.unsent().empty()) done = co_await commit_up_to(inode, goal);
  co_return done;
}

awaitable<bool> WriteBehind::keeps_waiting(Ino ino, Time since) {
  co_return core_.runtime().now() < co_await core_.client.give_up_at(core_.client.arc_of_ino(ino), since);
}

awaitable<Result<void>> WriteBehind::send_all(const std::set<Ino>* files) {
  return send_files(files, nullptr);
}

awaitable<Result<WriteBehind::StuckFiles>> WriteBehind::send_unless_stuck(const std::set<Ino>* files) {
  StuckFiles stuck;
  auto* const passed_over = core_.attrs.has_seen_classes() ? &stuck : nullptr;
  CO_TRY_VOID(co_await send_files(files, passed_over));
  co_return stuck;
}

awaitable<void> WriteBehind::commit_and_tell(std::shared_ptr<InodeState> inode, OneShot<Result<void>> done) {
  done.set(co_await commit(std::move(inode)));
}

awaitable<Result<void>> WriteBehind::commit_unless_stuck(std::shared_ptr<InodeState> inode, StuckFiles& stuck) {
  constexpr Duration kCheckStuckEvery = 100ms;
  if (core_.tasks.stopping()) co_return co_await commit(std::move(inode));
  const OneShot<Result<void>> done;
  if (!is_stuck(*inode)) core_.tasks.spawn("commit unless stuck", commit_and_tell(inode, done));
  while (!is_stuck(*inode) && !core_.tasks.stopping())
    if (auto ended = co_await done.wait_for(core_.runtime(), kCheckStuckEvery); ended && (*ended || !is_stuck(*inode)))
      co_return *std::move(ended);
  stuck[inode->ino] = inode->writing.unsent().bytes();
  co_return Result<void>();
}

awaitable<Result<void>> WriteBehind::send_files(const std::set<Ino>* files, StuckFiles* stuck) {
  std::vector<std::shared_ptr<InodeState>> unsent;
  for (const auto& [ino, inode] : core_.inodes.all())
    if (!inode->writing.unsent().empty() && (!files || files->contains(ino))) unsent.push_back(inode);
  Result<void> all;
  const auto commit_one = [&](std::size_t i) -> awaitable<Result<void>> {
    auto done = stuck != nullptr ? co_await commit_unless_stuck(unsent[i], *stuck) : co_await commit(unsent[i]);
    if (!done && !unsent[i]->writing.unsent().empty()) all = std::move(done);
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(core_.runtime(), unsent.size(), kBlocksInFlight, commit_one));
  CO_TRY_VOID(co_await core_.delegations.flush());
  co_return all;
}

awaitable<Result<void>> WriteBehind::commit_up_to(std::shared_ptr<InodeState> inode, Goal goal) {
  if (core_.lacks_attr(*inode))
    if (const auto attr = co_await core_.metadata.get_attr(inode->ino); !attr && attr.code() != Errc::bad_handle)
      co_return attr.error();
  // If a split commit fails half-way, the rest of a block is left. Before the next attempt, compaction or an overwrite
  // may replace the part that is committed, and the arc then deletes the block. Only an arc with
  // feature::kFinalBlockDeath would refuse it afterwards.
  const AtEnd end([&] { inode->writing.upload_again(&Upload::named); });
  // Loose extents are packed at most once: programs that write meanwhile may make more of them, and this commit must
  // end.
  bool packs = true;
  const auto& unsent = inode->writing.unsent();
  bool attributes = unsent.attributes().has_value();
  for (int plan = 0; plan < kPlansMax;) {
    auto pieces = unsent.sealed(goal.sealed);
    if (pieces.empty() && !(std::exchange(attributes, false) && unsent.attributes())) co_return Result<void>();
    auto part = goal;
    part.withdrawals = inode->waiting_writes.withdrawals;
    part.dropped = inode->writing.last_dropped();
    if (const auto to = inode->appending.unanswered_end(); to && !pieces.empty() && pieces.front().end() <= *to) {
      std::erase_if(pieces, [&](const auto& piece) { return piece.end() > *to; });
      part.written = std::min(goal.written, inode->written.last_before(*to));
    }
    Result<Progress> progress = Progress::made;
    if (fits_record(*inode, pieces)) {
      auto commit = commit_in_record(pieces);
      progress = co_await send(inode, std::move(commit), std::move(pieces), part);
    } else {
      progress = co_await commit_extents(inode, std::move(pieces), std::exchange(packs, false), part);
    }
    if (!progress) co_return progress.error();
    if (*progress == Progress::plan_again) ++plan;
  }
  co_return Error{Errc::io_error, fmt::format("cannot write to inode {:x}: other mounts keep changing it", inode->ino)};
}

awaitable<Result<WriteBehind::Progress>> WriteBehind::commit_extents(std::shared_ptr<InodeState> inode, Pieces pieces,
                                                                     bool packs, Goal goal) {
  if (pieces.size() > kExtentsPerCommit) {
    REACHED("commit is split");
    pieces.resize(kExtentsPerCommit);
    // Only appended bytes do harm if the next process commits them once more.
    goal.written =
        inode->appending.is_on() ? std::min(goal.written, inode->written.last_before(pieces.back().end())) : 0;
  }
  // Loose extents are packed only while no other mount may write: otherwise the copy would be old at once.
  const auto& attr = inode->attr;
  const bool alone = inode->writer.since() != 0 || !core_.client.leases() ||
                     (attr.alone_since() != 0 && attr.version() >= attr.alone_since() + kCommitsAlone);
  LooseCopy copy;
  if (packs && alone && inode->attr.loose() > kLooseMax) {
    CO_TRY(copy, co_await copy_loose(inode));
  }
  auto all = copy.pieces;
  all.insert(all.end(), pieces.begin(), pieces.end());
  std::shared_ptr<PendingBlocks> pending;
  const bool is_logged = goal.after == After::goes_on && alone && copy.pieces.empty() && is_small_write(*inode, all);
  REACHED_IF(is_logged && !may_be_loose(all), "write is logged as several loose extents");
  if (!is_logged && !may_be_loose(all)) {
    if (goal.after == After::done && copy.pieces.empty()) pending = store_behind(inode, uploads_of(all));
    if (!pending) CO_TRY_VOID(co_await stored(inode, uploads_of(all), goal.since));
  }
  auto commit = commit_in_extents(copy, pieces);
  // The copy's block must not count as unnamed, or closing the file would delete it. Only a stale commit is certain not
  // to have named it.
  const auto packed = uploads_of(copy.pieces);
  REACHED_IF(!packed.empty(), "loose extents are packed");
  const bool is_sent = !planted(Defect::packed_block_dropped);
  for (const auto& upload : packed) upload->sent = is_sent;
  const auto progress = co_await send(std::move(inode), std::move(commit), std::move(pieces), goal, std::move(pending));
  for (const auto& upload : packed) upload->sent = is_sent && (!progress || *progress != Progress::plan_again);
  co_return progress;
}

awaitable<Result<LooseCopy>> WriteBehind::copy_loose(std::shared_ptr<InodeState> inode) {
  wire::Query query;
  auto& read = *query.mutable_read_map();
  read.set_ino(inode->ino);
  read.set_loose(true);
  CO_TRY(auto answer, co_await core_.metadata.ask(inode->ino, std::move(query)));
  auto upload = std::make_shared<Upload>();
  LooseCopy copy;
  std::string contents;
  for (const auto& extent : answer.extents()) {
    copy.pieces.push_back({extent.offset(), extent.length(), upload, static_cast<std::uint32_t>(contents.size())});
    contents += extent.data();
  }
  if (contents.empty()) co_return LooseCopy{};
  upload->contents = Rope(Bytes::take(std::move(contents)));
  copy.version = answer.inode().attr().version();
  co_return copy;
}

awaitable<Result<WriteBehind::Progress>> WriteBehind::send(std::shared_ptr<InodeState> inode, wire::Commit commit,
                                                           Pieces pieces, Goal goal,
                                                           std::shared_ptr<PendingBlocks> pending) {
  const auto is_withdrawn = [&] { return inode->waiting_writes.withdrawals != goal.withdrawals; };
  if (is_withdrawn()) co_return Progress::plan_again;
  Purpose purpose{.ino = inode->ino, .written = goal.written, .pending = pending, .epoch = goal.epoch};
  purpose.is_write_back = inode->waiting_writes.all.empty();
  if (!purpose.is_write_back) purpose.is_withdrawn = is_withdrawn;
  // From the journal it would be replayed after the sync of its call has failed.
  purpose.write_through = std::ranges::any_of(inode->waiting_writes.all, &WaitingWrites::Write::is_synchronous);
  const bool was_delegated = core_.writers.may_write_behind(*inode);
  auto sent = complete(commit, *inode, std::move(pieces), goal.after == After::goes_on && core_.client.leases());
  // Without a lease, the next change of another mount would recall nothing, and it may precede this commit's answer.
  if (was_delegated && !core_.writers.may_write_behind(*inode) && inode->pages.lease() != 0 &&
      !core_.answers.about(inode->ino)) {
    REACHED("pages end with their write delegation");
    core_.inodes.invalidate_pages(inode->ino);
  }
  if (sent.appended) inode->appending.identify(commit, core_.runtime().random(), inode->attr, core_.memos);
  wire::Step step;
  *step.mutable_commit() = commit;
  auto transaction = transaction_of(core_.client, inode->ino, std::move(step));
  const bool unlocks = goal.unlock != nullptr && !goal.unlock->is_done && !commit.goes_on() && !pending &&
                       inode->writing.unsent().has_only(sent.pieces) && !core_.delegations.covers_contents(inode->ino);
  if (unlocks) *transaction.mutable_parts(0)->add_steps()->mutable_set_lock() = goal.unlock->step;
  const auto allocated_before = inode->attr.allocated();
  const auto asked = core_.writers.begin_request(*inode);
  const auto present = core_.session.number(), sent_in = core_.client.last_session();
  const auto answer = co_await core_.metadata.transact_data(std::move(transaction), std::move(purpose));
  const auto outcome = outcome_of(answer);
  if (outcome != CommitOutcome::done) {
    inode->progress.note_refusal();
    // The uploads are used again, so their state must be final.
    if (pending) co_await abandon_pending(inode, uploads_of(sent.pieces));
    if (is_withdrawn()) inode->distrust_attributes();
    // What is dirty now was written after the bytes of this commit were dropped.
    if (is_withdrawn() && inode->writing.last_dropped() != goal.dropped) co_return Progress::plan_again;
    const bool is_conflict = answer.code() == Errc::overtaken && !sent.appended;
    commit_failed(*inode, std::move(sent), outcome);
    if (outcome == CommitOutcome::unknown) inode->appending.unanswered(commit);
    REACHED_IF(outcome == CommitOutcome::unknown, "outcome of a commit is unknown");
    REACHED_IF(outcome == CommitOutcome::stale, "commit is planned again");
    if (answer && answer->dead_block()) inode->writing.upload_again(&Upload::sent);
    if (outcome == CommitOutcome::stale || (outcome == CommitOutcome::unknown && is_withdrawn()))
      co_return Progress::plan_again;
    if (outcome != CommitOutcome::impossible) co_return answer.error();
    if (is_conflict || inode->writer.former() != 0) {
      core_.errors.record_conflict(*inode);
    } else {
      core_.errors.record(*inode, answer.error());
      core_.dirty.recount(*inode);
    }
    co_return answer.error();
  }
  inode->progress.note_committed(core_.runtime().now());
  REACHED_IF(unlocks, "commit and unlock share a log entry");
  if (unlocks) goal.unlock->is_done = true;
  if (sent.in_extents)
    core_.attrs.note_commit(*inode, commit, *answer);
  else
    core_.attrs.note_change(*answer);
  const auto* attr = attr_in(*answer, inode->ino);
  if (attr) core_.writers.note_writer(*inode, *attr, asked);
  inode->writing.note_contention(answer->contended());
  if (answer->contended() && on_contended_) on_contended_(inode);
  const bool as_shown = commit_done(*inode, sent, attr, core_.runtime().now());
  // The bytes may lie where an earlier attempt has put them.
  if (commit.append().is_repeated()) inode->contents.are(Layout::unknown);
  // The arc took the commit before it heard of the session's end: that session is still the last that wrote the file.
  if (core_.session.has_expired(present)) inode->writer.written_in(sent_in);
  core_.dirty.recount(*inode);
  if (!as_shown) core_.inodes.invalidate_pages(inode->ino);
  if (attr && sent.in_extents) compactor_.note_commit(*attr, allocated_before, sent.pieces);
  co_return Progress::made;
}

}  // namespace chordfs::fs
