#include "fuse/fs/core/dirty_data.h"

namespace chordfs::fs {

void DirtyData::recount(InodeState& state) {
  if (state.writing.unsent().empty()) {
    const Memos::Together together(memos_);
    state.written.forget_up_to(state.written.last());
    state.writer.nothing_unsent();
  }
  const Share grown{.bytes = static_cast<std::uint64_t>(state.writing.grown()),
                    .handoff_bytes = static_cast<std::uint64_t>(state.written.grown())};
  const auto number = state.dirty_class.value_or(class_of(state.attr));
  state.dirty_class = state.writing.unsent().empty() ? std::nullopt : std::optional(number);
  bytes_ += grown.bytes;
  handoff_bytes_ += grown.handoff_bytes;
  shares_.at(number).bytes += grown.bytes;
  shares_.at(number).handoff_bytes += grown.handoff_bytes;
  changed_.notify_all();
}

void DirtyData::settle(const Purpose& purpose, memo::Outcome::Kind how) {
  outcomes_.note(purpose.call, how, purpose.ino, purpose.copied);
  if (auto inode = purpose.written != 0 ? inodes_.find(purpose.ino) : nullptr)
    inode->written.forget_up_to(purpose.written);
}

}  // namespace chordfs::fs
