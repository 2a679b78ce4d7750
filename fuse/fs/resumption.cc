#include "fuse/fs/resumption.h"

#include <algorithm>

#include "fuse/fs/handoff/contents.h"
#include "proto/state/defects.h"

namespace chordfs::fs {

namespace {
bool may_have_happened(Errc code) {
  return code == Errc::unavailable || code == Errc::timed_out || code == Errc::session_closed ||
         code == Errc::cancelled || code == Errc::disk_full || code == Errc::busy;
}
}  // namespace

awaitable<void> Resumption::resume(std::string name, std::set<CallNumber> waiting) {
  if (!planted(Defect::outcomes_forgotten)) core_.outcomes.inherit(waiting);
  inherit_files(waiting);
  inherit_locks();
  auto unanswered = core_.memos.inherit(memo::Head::kSent);
  for (const auto& memo : unanswered)
    if (const auto sent = memo.head().sent(); sent.session() == core_.client.last_session())
      core_.client.expect_again(sent.seq());
  core_.resume(std::move(name));
  files_.skip_earlier_losses();
  TaskGroup sending(core_.runtime());
  for (auto& memo : unanswered) sending.spawn("send a transaction again", send_again(std::move(memo)));
  co_await sending.join();
  // Only now it is known which writes are committed.
  for (const auto& [ino, inode] : core_.inodes.all()) writes_.take_again(inode, waiting);
}

void Resumption::inherit_files(const std::set<CallNumber>& waiting) {
  // A program that still waits for its handle gets another one.
  for (auto& memo : core_.memos.inherit(memo::Head::kHandle))
    if (!waiting.contains(memo.head().call())) files_.inherit(std::move(memo));
  for (auto& memo : core_.memos.inherit(memo::Head::kWritten))
    if (auto inode = core_.inodes.find(memo.head().written().ino())) inode->written.add(std::move(memo));
  for (auto& memo : core_.memos.inherit(memo::Head::kAppend))
    if (auto inode = core_.inodes.find(memo.head().append().ino())) inode->appending.inherit(std::move(memo));
  for (auto& memo : core_.memos.inherit(memo::Head::kDrain))
    if (auto inode = core_.inodes.find(memo.head().drain().ino())) inode->drain.inherit(std::move(memo));
}

void Resumption::inherit_locks() {
  auto memos = core_.memos.inherit(memo::Head::kLockOwner);
  std::ranges::partition(memos, [](const Memo& memo) { return memo.head().lock_owner().kind() == kKeeper.kind; });
  for (auto& memo : memos) {
    const auto owner = memo.head().lock_owner();
    std::set<Handle> through(owner.handles().begin(), owner.handles().end());
    std::erase_if(through, [this](Handle handle) { return !files_.is_open(handle); });
    auto inode = core_.inodes.find(owner.ino());
    if (!inode) inode = core_.inodes.make_unlisted(owner.ino());
    inode->locks.inherit(std::move(memo), through);
    // The earlier process has closed these handles, and could not tell the arc.
    if (through.empty())
      core_.tasks.spawn("give up a lock", locks_.give_up_later(inode, {owner.kind(), owner.number()}));
  }
}

awaitable<void> Resumption::send_again(Memo memo) {
  const auto head = memo.head();
  const auto& sent = head.sent();
  const auto transaction = transaction_in(memo);
  Result<wire::Answer> answer = Error{Errc::session_closed, "the request was sent in a session that has since ended"};
  // Under its old number, an arc that has done it answers from memory.
  const auto seq = planted(Defect::sent_under_new_number) ? 0 : sent.seq();
  const auto check = [&] { return core_.errors.check_after_rollback(transaction); };
  if (sent.session() == core_.client.last_session())
    answer = co_await core_.client.send(transaction, {.opened = sent.opened(), .seq = seq, .check = std::ref(check)});
  const Memos::Together together(core_.memos);
  memo = {};
  if (answer && answer->error() == 0)
    core_.dirty.settle({head.call(), sent.ino(), sent.written(), sent.copied()}, memo::Outcome::DONE);
  if (!may_have_happened(answer.code()) && answer.code() != Errc::io_error) co_return;
  core_.outcomes.note(head.call(), memo::Outcome::UNKNOWN);
  if (auto inode = core_.inodes.find(sent.ino())) inode->appending.unanswered(transaction.parts(0).steps(0).commit());
}

// ---- Calls that come again ----

awaitable<Result<void>> Resumption::answer(CallNumber call) {
  const auto kind = core_.outcomes.of(call).kind();
  if (kind == memo::Outcome::UNKNOWN)
    co_return Error{Errc::io_error, "no node can confirm whether the call took effect"};
  if (kind == memo::Outcome::IN_JOURNAL) co_return co_await core_.delegations.inherited_committed(call);
  co_return Result<void>();
}

awaitable<Result<wire::Attr>> Resumption::answer_with_attr(CallNumber call) {
  CO_TRY_VOID(co_await answer(call));
  CO_TRY(const auto attr, co_await core_.metadata.get_attr(core_.outcomes.of(call).ino()));
  co_return core_.attrs.with_dirty_data(attr);
}

awaitable<Result<Opened>> Resumption::answer_with_handle(CallNumber call) {
  CO_TRY_VOID(co_await answer(call));
  co_return co_await files_.open(core_.outcomes.of(call).ino(), call);
}

awaitable<Result<std::uint64_t>> Resumption::answer_with_length(CallNumber call) {
  CO_TRY_VOID(co_await answer(call));
  co_return core_.outcomes.of(call).copied();
}

}  // namespace chordfs::fs
