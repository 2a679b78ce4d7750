#include "fuse/fs/core/dirty_data.h"

#include <fmt/format.h>

#include "fuse/fs/handoff/contents.h"
#include "proto/state/defects.h"

namespace chordfs::fs {

void DirtyData::recount(InodeState& state) {
  if (state.writing.unsent().empty()) {
    const Memos::Together together(memos_);
    state.written.forget_up_to(state.written.last());
    state.writer.nothing_unsent();
  }
  handoff_bytes_ += static_cast<std::uint64_t>(state.written.grown());
  bytes_ += static_cast<std::uint64_t>(state.writing.grown());
  changed_.notify_all();
}

void DirtyData::settle(const Purpose& purpose, memo::Outcome::Kind how) {
  outcomes_.note(purpose.call, how, purpose.ino);
  if (auto inode = purpose.written != 0 ? inodes_.find(purpose.ino) : nullptr)
    inode->written.forget_up_to(purpose.written);
}

void DirtyData::note_loss(InodeState& state, const Error& why) {
  memo::Head head;
  auto& loss = *head.mutable_loss() = loss_of(why);
  loss.set_ino(state.ino);
  loss.set_epoch(state.failures.fenced_epoch());
  memos_.replace(state.loss, head);
  note_mount_error(why);
  on_loss_(state, why);
}

void DirtyData::note_mount_error(const Error& why) {
  mount_error_ = why;
  memo::Head head;
  *head.mutable_mount_loss() = loss_of(why);
  memos_.replace(mount_error_memo_, head);
}

Result<void> DirtyData::take_mount_error() {
  mount_error_memo_ = {};
  return std::exchange(mount_error_, {});
}

void DirtyData::report_once(InodeState& state, const Error& why) {
  state.failures.add(why);
  state.failures.lose_data();
  note_loss(state, why);
}

void DirtyData::fail_handles(InodeState& state, std::string_view why) {
  const Error error{Errc::io_error, fmt::format("inode {:x}: {}", state.ino, why)};
  const Memos::Together together(memos_);
  state.failures.fence(epoch_++, error);
  note_loss(state, error);
  if (!state.writing.unsent().empty()) note_incomplete(state.ino);
  state.writing.clear();
  recount(state);
}

void DirtyData::note_incomplete(Ino ino) {
  memo::Head head;
  head.set_incomplete(ino);
  incomplete_.put(ino, memos_.put(head));
}

Result<void> DirtyData::check_after_rollback(const wire::Transaction& transaction) {
  for (const auto& step : transaction.parts(0).steps())
    if (const auto inode = step.has_commit() ? inodes_.find(step.commit().ino()) : nullptr;
        inode && inode->appending.is_placed_by_forgotten_end(step.commit()))
      return Error{Errc::stale, "the file's size changed during the append"};
  return check_replacing(transaction);
}

Result<void> DirtyData::check_replacing(const wire::Transaction& transaction) {
  if (planted(Defect::lost_contents_forgotten)) return {};
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto ino = step.insert().ino();
      if (step.insert().expected() == 0 || !incomplete_.contains(ino)) continue;
      incomplete_.erase(ino);
      return Error{
          Errc::io_error,
          fmt::format("inode {:x} has lost unsaved data: write it again before you rename it over another file", ino)};
    }
  return {};
}

}  // namespace chordfs::fs
