#include "fuse/fs/core/journal.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "daemon/state/defects.h"
#include "proto/base/at_end.h"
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
  if (batch.arc() != next.arc() || batch.steps_size() + next.steps_size() > kStepsPerPartMax) return false;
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

void Journal::add(wire::Transaction change) {
  const auto bytes = change.ByteSizeLong();
  changes_.push_back({std::move(change), bytes, client_.runtime().now()});
  if (planted(Defect::names_swapped) && changes_.size() > 2) std::swap(changes_.back(), *std::prev(changes_.end(), 2));
  bytes_ += bytes;
  ++end_;
  note(changes_.back().transaction.parts(0));
  if (bytes_ >= kBatchBytesMax) wanted_.notify_all();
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

std::size_t Journal::take(wire::Transaction& batch) {
  std::size_t count = 1;
  std::size_t bytes = changes_.front().bytes;
  batch = std::move(changes_.front().transaction);
  auto& part = *batch.mutable_parts(0);
  for (; count < changes_.size() && bytes + changes_[count].bytes <= kBatchBytesMax; ++count) {
    if (!merge(part, *changes_[count].transaction.mutable_parts(0))) break;
    bytes += changes_[count].bytes;
  }
  return count;
}

awaitable<void> Journal::gather() {
  if (sent_ < gathered_to_) co_return;
  auto& runtime = client_.runtime();
  const auto until = gathered_ + kTogether;
  while (waiting_ == 0 && bytes_ < kBatchBytesMax && runtime.now() < until)
    co_await wanted_.wait_for(runtime, until - runtime.now());
  gathered_ = runtime.now();
  gathered_to_ = end_;
}

awaitable<void> Journal::send() {
  const AtEnd end([this] {
    sending_ = false;
    progress_.notify_all();
  });
  while (!changes_.empty()) {
    co_await gather();
    wire::Transaction batch;
    const auto count = take(batch);
    const auto in_vain = [this] {
      ++in_vain_;
      progress_.notify_all();
    };
    auto answer = co_await client_.transact_for_certain(batch, in_vain);
    // Refused for now: nothing of it has happened.
    for (auto since = client_.runtime().now(); answer.code() == Errc::disk_full || answer.code() == Errc::busy;) {
      co_await client_.runtime().sleep(kAgainAfter);
      if (client_.runtime().now() >= since + kClientDeadline) {
        since = client_.runtime().now();
        in_vain();
      }
      answer = co_await client_.transact_for_certain(batch, in_vain);
    }
    if (answer && answer->error() != 0) answer = Error{static_cast<Errc>(answer->error()), answer->context()};
    if (!answer) co_return lose(answer.error());
    for (std::size_t i = 0; i < count; ++i) {
      bytes_ -= changes_.front().bytes;
      changes_.pop_front();
    }
    sent_ += count;
    progress_.notify_all();
    if (answer->no_room()) hooks_.no_room();
  }
}

void Journal::lose(const Error& error) {
  changes_.clear();
  bytes_ = 0;
  sent_ = lost_until_ = end_;
  told_of_loss_.clear();
  why_lost_ = error;
  hooks_.lost(error);
}

}  // namespace chordfs::fs
