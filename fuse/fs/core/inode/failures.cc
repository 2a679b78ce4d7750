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
  else if (!data_lost_)
    last_.reset();
}

void Failures::lose_session(std::uint64_t session, Error why) {
  lost_session_ = session;
  add(std::move(why));
}

}  // namespace chordfs::fs
