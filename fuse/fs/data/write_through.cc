// This part of WriteBehind lets a write wait for its commit, and withdraws it if that fails or its program is killed.
#include "fuse/fs/data/write_behind.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
/// So many of the changes in the dirty data belong to waiting writes, and so many do not.
struct DirtyChanges {
  explicit DirtyChanges(const InodeState& inode) {
    const auto& writing = inode.writing;
    if (writing.unsent().empty()) return;
    waiting = inode.waiting_writes.changes_from(writing.first_unsent());
    others = writing.last_change() + 1 - writing.first_unsent() - waiting;
  }
  std::uint64_t waiting = 0, others = 0;
};
}  // namespace

awaitable<Result<void>> WriteBehind::commit_earlier_calls(std::shared_ptr<InodeState> inode, Source source) {
  if (source == Source::mapping) {
    // The page must not fail with those writes.
    while (!may_keep(*inode, source) && DirtyChanges(*inode).waiting > 0) co_await core_.dirty.changed().wait();
    co_return Result<void>();
  }
  while (!may_keep(*inode, source) && DirtyChanges(*inode).others > 0 &&
         !inode->appending.expects_rest(core_.runtime().now()))
    CO_TRY_VOID(co_await commit(inode));
  co_return Result<void>();
}

awaitable<Result<void>> WriteBehind::end_write(std::shared_ptr<InodeState> inode, Taken taken, CallNumber call) {
  if (taken.bytes == 0 || may_keep(*inode, taken.source)) return keep_or_commit(std::move(inode), taken.source);
  const auto last = inode->writing.last_change();
  return write_through(std::move(inode),
                       {call, taken.first_change, last, taken.offset, taken.source == Source::synchronous_call});
}

awaitable<Result<void>> WriteBehind::write_through(std::shared_ptr<InodeState> inode, WaitingWrites::Write taken) {
  auto& all = inode->waiting_writes.all;
  const auto write = all.insert(all.end(), std::move(taken));
  const AtEnd end([&] { all.erase(write); });
  const AbandonedCalls::Waiting waiting(core_.abandoned, [&] {
    if (core_.abandoned.contains(write->call)) withdraw(*inode, *write, withdrawn());
    return Time::min();
  });
  if (const auto done = co_await commit(inode); !done && !write->failure) {
    const auto turn = co_await inode->committing.acquire();
    withdraw(*inode, *write, done.error());
  }
  co_return write->failure ? *write->failure : Result<void>();
}

void WriteBehind::withdraw(InodeState& inode, WaitingWrites::Write& write, const Error& why) {
  auto& writing = inode.writing;
  const auto& unsent = writing.unsent();
  // A commit that waited behind the failed one may have stored the bytes. An error would make the program repeat them.
  if (write.failure || writing.was_flushed(write.first_change, write.last_change)) return;
  const auto first = writing.first_unsent();
  const bool is_tail =
      inode.appending.is_on() && writing.last_change() == write.last_change && unsent.end() > write.offset;
  const bool is_all =
      DirtyChanges(inode).others == 0 || (is_tail && unsent.begins_at_or_after(write.offset) && !unsent.attributes());
  const Memos::Together together(core_.memos);
  const auto fail = [&](WaitingWrites::Write& one) {
    one.failure = why;
    core_.outcomes.note(one.call, memo::Outcome::UNKNOWN);
  };
  fail(write);
  if (unsent.empty() || write.last_change < first) return;
  ++inode.waiting_writes.withdrawals;
  if (is_all) {
    REACHED("failed write is dropped");
    for (auto& other : inode.waiting_writes.all)
      if (other.first_change >= first && !other.failure) fail(other);
    writing.clear();
    inode.appending.committed();
    inode.failures.commit_ended(inode.failures.mark(), {});
  } else if (is_tail) {
    // The kernel reports the earlier parts of this write(2) as a short write.
    REACHED("last part of a failed append is dropped");
    writing.truncate(write.offset);
    writing.acknowledged();
    inode.written.forget_after(inode.written.last_before(write.offset));
  } else {
    // A later write was cached under a delegation, and these bytes with it. They cannot overwrite another mount's.
    writing.acknowledged();
  }
  inode.distrust_attributes();
  core_.dirty.recount(inode);
  // A read may have cached the bytes meanwhile.
  core_.inodes.discard_pages(inode.ino);
}

}  // namespace chordfs::fs
