#include "fuse/fs/core/journal.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "daemon/state/defects.h"
#include "fuse/fs/memos/contents.h"
#include "proto/base/at_end.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// One log entry holds up its arc for as long as it takes to apply it.
constexpr std::size_t kBatchBytesMax = 1U << 20;
constexpr Duration kAgainAfter = 100ms;
/// Of so many inodes it is remembered when they changed last.
constexpr std::size_t kAboutMax = 20'000;

Ino subject_of(const wire::Step& step) {
  if (step.has_end_writing()) return step.end_writing().ino();
  return step.has_accessed() ? step.accessed().ino() : changed_inode(step);
}

/// Adds a later change of the same arc. False: it does not fit.
bool merge(wire::Part& batch, wire::Part& next) {
  // Only an arc that knows owners gets quiet parts, and only such a one takes more steps.
  const bool quiet = batch.quiet() || next.quiet();
  const auto steps_max = quiet ? kStepsBehindMax : kStepsPerPartMax;
  if (batch.arc() != next.arc() || batch.steps_size() + next.steps_size() > steps_max) return false;
  batch.set_quiet(quiet);
  auto is_made = [&](std::uint64_t dir) {
    return std::ranges::any_of(batch.steps(), [dir](const auto& step) { return step.own().dir() == dir; });
  };
  for (const auto& owned : next.owned())
    if (!std::ranges::count(batch.owned(), owned.ino(), &wire::Owned::ino) && !is_made(owned.ino()))
      *batch.add_owned() = owned;
  for (auto& step : *next.mutable_steps()) batch.mutable_steps()->Add(std::move(step));
  return true;
}
}  // namespace

void Journal::note(const wire::Part& change) {
  if (about_.size() > kAboutMax) {
    std::erase_if(about_, [this](const auto& one) { return one.second <= sent_; });
    about_from_ = sent_;
  }
  for (const auto& step : change.steps()) about_[subject_of(step)] = end_;
}

Journal::Position Journal::last_about(Ino ino) const {
  const auto found = about_.find(ino);
  return found == about_.end() ? about_from_ : found->second;
}

void Journal::write_memo(Change& change) {
  memo::Head head;
  head.mutable_change()->set_position(change.position);
  head.mutable_change()->set_seq(change.seq);
  memos_.replace(change.memo, head, change.transaction);
}

void Journal::inherit() {
  for (auto& memo : memos_.inherit(memo::Head::kJournalLoss)) {
    why_lost_ = error_in(memo.head().journal_loss());
    loss_ = std::move(memo);
  }
  for (auto& memo : memos_.inherit(memo::Head::kChange)) {
    const auto noted = memo.head().change();
    changes_.push_back(
        {transaction_in(memo), memo.body().size(), client_.runtime().now(), noted.position(), noted.seq()});
    changes_.back().memo = std::move(memo);
  }
  std::ranges::sort(changes_, {}, &Change::position);
  for (const auto& change : changes_) {
    bytes_ += change.bytes;
    end_ = change.position;
    note(change.transaction.parts(0));
    if (change.seq != 0) client_.expect_again(change.seq);
  }
  begin_to_send();
}

void Journal::add(wire::Transaction change, const std::function<void()>& with_it) {
  const auto bytes = change.ByteSizeLong();
  changes_.push_back({std::move(change), bytes, client_.runtime().now(), ++end_});
  {
    const Memos::Together together(memos_);
    write_memo(changes_.back());
    loss_ = {};
    if (with_it) with_it();
  }
  if (planted(Defect::names_swapped) && changes_.size() > 2)
    std::swap(changes_.back().transaction, std::prev(changes_.end(), 2)->transaction);
  bytes_ += bytes;
  note(changes_.back().transaction.parts(0));
  if (bytes_ >= kBatchBytesMax) wanted_.notify_all();
  begin_to_send();
}

void Journal::begin_to_send() {
  if (!std::exchange(sending_, true)) tasks_.spawn("send names", send());
}

bool Journal::full() const {
  return bytes_ >= kJournalBytesMax ||
         (!changes_.empty() && client_.runtime().now() - changes_.front().since >= kJournalAgeMax);
}

awaitable<Result<void>> Journal::wait_until(std::function<bool()> done) {
  ++waiting_;
  const AtEnd end([this] { --waiting_; });
  wanted_.notify_all();
  auto seen = sent_;
  auto in_vain = in_vain_;
  while (!done()) {
    co_await progress_.wait();
    if (std::exchange(seen, sent_) != sent_) in_vain = in_vain_;
    if (in_vain_ != in_vain && !client_.waits_for_majorities())
      co_return Error{Errc::unavailable, "no node takes what was changed before"};
  }
  co_return Result<void>();
}

awaitable<Result<void>> Journal::wait_for_room() {
  return wait_until([this] { return !full(); });
}

awaitable<Result<void>> Journal::settled(Position position) {
  return wait_until([this, position] { return has_sent(position); });
}

awaitable<Result<void>> Journal::sent(Position position) {
  CO_TRY_VOID(co_await settled(position));
  // Of what came before the loss, only its end is missing; but nobody can tell which part somebody waits for.
  if (is_lost(position)) co_return *why_lost_;
  co_return Result<void>();
}

awaitable<Result<void>> Journal::synced(Ino ino) {
  const auto position = end_;
  CO_TRY_VOID(co_await settled(position));
  if (is_lost(position) && told_of_loss_.insert(ino).second) co_return *why_lost_;
  co_return Result<void>();
}

void Journal::merge_first() {
  auto& first = changes_.front();
  // What may have happened is sent again exactly as it was.
  if (first.seq != 0) return;
  auto next = changes_.begin() + 1;
  for (; next != changes_.end() && first.bytes + next->bytes <= kBatchBytesMax; ++next) {
    if (!merge(*first.transaction.mutable_parts(0), *next->transaction.mutable_parts(0))) break;
    first.bytes += next->bytes;
    first.position = next->position;
  }
  if (next == changes_.begin() + 1) return;
  const Memos::Together together(memos_);
  write_memo(first);
  changes_.erase(changes_.begin() + 1, next);
}

awaitable<void> Journal::gather() {
  if (sent_ < gathered_to_) co_return;
  auto& runtime = client_.runtime();
  const auto until = gathered_ + kTogether;
  while (waiting_ == 0 && bytes_ < kBatchBytesMax && runtime.now() < until)
    co_await wanted_.wait_for(runtime, until - runtime.now());
  if (waiting_ == 0) hooks_.last_call();
  gathered_ = runtime.now();
  gathered_to_ = end_;
}

void Journal::sent_in_vain() {
  ++in_vain_;
  progress_.notify_all();
}

awaitable<Result<wire::Answer>> Journal::send_first() {
  const auto numbered = [this](std::uint64_t seq) {
    changes_.front().seq = seq;
    write_memo(changes_.front());
  };
  for (std::optional<Time> refused_since;;) {
    Sending how{.in_vain = [this] { sent_in_vain(); }, .numbered = numbered, .seq = changes_.front().seq};
    auto answer = co_await client_.send(changes_.front().transaction, std::move(how));
    if (answer && answer->error() != 0) co_return accepted(std::move(answer));
    if (answer.code() != Errc::disk_full && answer.code() != Errc::busy) co_return answer;
    // Refused for now: nothing of it has happened.
    numbered(0);
    if (!refused_since) refused_since = client_.runtime().now();
    co_await client_.runtime().sleep(kAgainAfter);
    if (client_.runtime().now() < *refused_since + kClientDeadline) continue;
    refused_since = client_.runtime().now();
    sent_in_vain();
  }
}

awaitable<void> Journal::send() {
  const AtEnd end([this] {
    sending_ = false;
    progress_.notify_all();
  });
  while (!changes_.empty()) {
    co_await gather();
    while (client_.runtime().now() < held_until_)
      co_await client_.runtime().sleep(held_until_ - client_.runtime().now());
    merge_first();
    const auto answer = co_await send_first();
    if (!answer) co_return lose(answer.error());
    bytes_ -= changes_.front().bytes;
    sent_ = changes_.front().position;
    changes_.pop_front();
    progress_.notify_all();
    if (answer->no_room()) hooks_.no_room();
  }
}

void Journal::lose(const Error& error) {
  std::set<Ino> changed;
  for (const auto& change : changes_)
    for (const auto& step : change.transaction.parts(0).steps()) {
      if (const auto ino = changed_inode(step); ino != 0) changed.insert(ino);
      if (step.has_commit()) hooks_.lost_contents(step.commit().ino());
    }
  const Memos::Together together(memos_);
  changes_.clear();
  bytes_ = 0;
  sent_ = end_;
  // No program misses a time of access, or the end of a file's writer.
  if (!changed.empty()) {
    memo::Head head;
    *head.mutable_journal_loss() = loss_of(error);
    loss_ = memos_.put(head);
    lost_until_ = end_;
    told_of_loss_.clear();
    why_lost_ = error;
  }
  hooks_.lost(error, changed);
}

}  // namespace chordfs::fs
