#include "fuse/fs/core/inode/failures.h"

#include <utility>

namespace chordfs::fs {

void Failures::add(Error why) {
  last_ = std::move(why);
  ++count_;
}

void Failures::commit_ended(Mark begun, const Result<void>& done) {
  // If something failed while the commit ran, its own error is noted already. It says more than the commit's, and stays
  // until the handles have reported it.
  if (count_ != begun) return;
  if (!done)
    add(done.error());
  else
    stored_at_ = count_;
}

void Failures::fence(std::uint64_t epoch, Error why) {
  fenced_epoch_ = epoch;
  add(std::move(why));
}

Result<void> Failures::check_not_fenced(std::uint64_t epoch) const {
  if (epoch > fenced_epoch_) return {};
  return Error{Errc::io_error, "the file has lost its locks or unsynced data: open it again"};
}

}  // namespace chordfs::fs
