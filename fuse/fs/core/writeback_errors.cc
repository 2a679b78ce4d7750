#include "fuse/fs/core/writeback_errors.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <utility>

#include "fuse/fs/handoff/contents.h"
#include "proto/state/defects.h"

namespace chordfs::fs {

namespace {
/// Callers retry a timeout.
Error as_final(const Error& why) {
  return why.code == Errc::unavailable ? Error{Errc::io_error, why.context} : why;
}
}  // namespace

void WritebackErrors::inherit() {
  for (const auto& memo : memos_.inherit(memo::Head::kMountLoss)) set_for_mount(error_in(memo.head().mount_loss()));
  for (const auto& memo : memos_.inherit(memo::Head::kIncomplete)) set_incomplete(memo.head().incomplete());
  for (const auto& memo : memos_.inherit(memo::Head::kLostInode))
    set_for_inode(memo.head().lost_inode().ino(), error_in(memo.head().lost_inode()));
  for (auto& memo : memos_.inherit(memo::Head::kJournalLoss)) {
    inherited_ = error_in(memo.head().journal_loss());
    if (!memo.head().journal_loss().has_inode_memos()) unattributed_.emplace();
    journal_memo_ = std::move(memo);
  }
  for (auto& memo : memos_.inherit(memo::Head::kLoss)) {
    const auto loss = memo.head().loss();
    const auto inode = inodes_.find(loss.ino());
    if (!inode) continue;
    inode->failures.lose_data();
    inode->failures.fence(loss.epoch(), error_in(loss));
    inode->loss = std::move(memo);
  }
}

// ---- Recording ----

void WritebackErrors::record(InodeState& inode, const Error& why) {
  const Memos::Together together(memos_);
  set_for_handles(inode, why, cause_of(why));
  set_for_contents(inode.ino, why);
}

void WritebackErrors::fence(InodeState& inode, std::string_view why, LossCause cause) {
  const Error error{Errc::io_error, fmt::format("inode {:x}: {}", inode.ino, why)};
  const Memos::Together together(memos_);
  inode.failures.fence(epoch_++, error);
  publish(inode, error, cause);
  if (!inode.writing.unsent().empty()) set_for_contents(inode.ino, error);
  inode.writing.clear();
  dirty_.recount(inode);
}

void WritebackErrors::record_conflict(InodeState& inode) {
  const Error why{Errc::io_error, "another mount changed the file while this one was silent"};
  const Memos::Together together(memos_);
  fence(inode, why.context, LossCause::conflict);
  set_for_contents(inode.ino, why);
}

void WritebackErrors::record(const JournalLoss& loss) {
  if (loss.changed.empty()) return;
  const Memos::Together together(memos_);
  spdlog::error("changes in {} directories and files were lost: {}", loss.changed.size(), loss.error.text());
  log({loss.changed, loss.cause, loss.error}, loss.names);
  set_for_mount(loss.error);
  for (const auto ino : loss.written) set_incomplete(ino);
  for (const auto ino : loss.directories) set_for_inode(ino, loss.error);
  for (const auto ino : loss.changed) {
    set_for_inode(ino, loss.error);
    inodes_.forget_version(ino);
    const auto inode = inodes_.find(ino);
    if (inode && loss.cause == LossCause::rollback)
      set_for_handles(*inode, loss.error, loss.cause);
    else if (inode && !loss.is_attribute)
      fence(*inode, loss.error.text(), loss.cause);
  }
  if (loss.is_inherited) inherited_ = loss.error;
  if (!loss.arc) {
    ++journals_lost_;
    last_journal_lost_ = loss.error;
  }
  memo::Head head;
  *head.mutable_journal_loss() = loss_of(loss.error);
  head.mutable_journal_loss()->set_has_inode_memos(!unattributed_);
  journal_memo_ = memos_.put(head);
}

void WritebackErrors::note_new_change() {
  unattributed_.reset();
  journal_memo_ = {};
}

void WritebackErrors::log(const Loss& loss, const std::vector<LostName>& names) {
  log_.add(loss.inodes, names, loss.error);
  if (observer_) observer_(loss);
}

void WritebackErrors::publish(InodeState& inode, const Error& why, LossCause cause) {
  memo::Head head;
  auto& loss = *head.mutable_loss() = loss_of(why);
  loss.set_ino(inode.ino);
  loss.set_epoch(inode.failures.fenced_epoch());
  memos_.replace(inode.loss, head);
  set_for_mount(why);
  log({{inode.ino}, cause, why}, {});
  if (inode.attr.parent() != 0) set_for_inode(inode.attr.parent(), as_final(why));
  inodes_.discard_pages(inode.ino);
}

void WritebackErrors::set_for_handles(InodeState& inode, const Error& why, LossCause cause) {
  inode.failures.lose_data();
  inode.failures.add(as_final(why));
  publish(inode, why, cause);
}

void WritebackErrors::set_for_contents(Ino ino, const Error& why) {
  // Any close of a handle takes that handle's error, also the close in a child process that ignores it.
  set_for_inode(ino, as_final(why));
  set_incomplete(ino);
}

void WritebackErrors::set_for_inode(Ino ino, const Error& why) {
  memo::Head head;
  *head.mutable_lost_inode() = loss_of(why);
  head.mutable_lost_inode()->set_ino(ino);
  of_inodes_.put(ino, {why, memos_.put(head)});
}

void WritebackErrors::set_for_mount(const Error& why) {
  memo::Head head;
  *head.mutable_mount_loss() = loss_of(why);
  of_mount_ = Unreported{why, memos_.put(head)};
}

void WritebackErrors::set_incomplete(Ino ino) {
  memo::Head head;
  head.set_incomplete(ino);
  incomplete_.put(ino, memos_.put(head));
}

// ---- Reporting ----

Error WritebackErrors::report(Unreported& loss, CallNumber call) {
  if (call != 0) being_reported_.emplace(call, std::move(loss.memo));
  return loss.error;
}

Result<void> WritebackErrors::check(Ino ino, OpenFile* file, Cursor since, CallNumber call) {
  // One loss is recorded for several observers. This call consumes all of its own, so that the next one can succeed.
  auto outcome = file != nullptr ? file->take_error() : Result<void>();
  if (since != cursor()) outcome = last_journal_lost_;
  if (unattributed_ && unattributed_->insert(ino).second) outcome = inherited_;
  if (auto* lost = of_inodes_.find(ino)) outcome = report(*lost, call);
  of_inodes_.erase(ino);
  return outcome;
}

Result<void> WritebackErrors::check_mount(CallNumber call) {
  auto lost = std::exchange(of_mount_, std::nullopt);
  return lost ? report(*lost, call) : Result<void>();
}

Result<void> WritebackErrors::check_after_rollback(const wire::Transaction& transaction, CallNumber call) {
  for (const auto& step : transaction.parts(0).steps())
    if (const auto inode = step.has_commit() ? inodes_.find(step.commit().ino()) : nullptr;
        inode && inode->appending.is_placed_by_forgotten_end(step.commit()))
      return Error{Errc::stale, "the file's size changed during the append"};
  return check_replacing(transaction, call);
}

Result<void> WritebackErrors::check_replacing(const wire::Transaction& transaction, CallNumber call) {
  if (planted(Defect::lost_contents_forgotten)) return {};
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto ino = step.insert().ino();
      if (step.insert().expected() == 0 || !incomplete_.contains(ino)) continue;
      if (call != 0) being_reported_.emplace(call, std::move(*incomplete_.find(ino)));
      incomplete_.erase(ino);
      return Error{
          Errc::io_error,
          fmt::format("inode {:x} has lost unsaved data: write it again before you rename it over another file", ino)};
    }
  return {};
}

}  // namespace chordfs::fs
