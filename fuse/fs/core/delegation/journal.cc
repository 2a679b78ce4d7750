// This part of the Journal takes changes, and lets callers wait for them.

#include "fuse/fs/core/delegation/journal.h"

#include <algorithm>

#include "fuse/fs/cache/no_change.h"
#include "fuse/fs/core/transactions.h"
#include "fuse/fs/handoff/contents.h"
#include "proto/base/activity_report.h"
#include "proto/base/at_end.h"
#include "proto/state/defects.h"
#include "proto/wire/block_id.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {
namespace {

/// The journal remembers the last change of about so many inodes.
constexpr std::size_t kAboutMax = 20'000;
/// A read waits for so long behind access times and returned delegations, so that its answer can be cached. A change
/// waits for so long before it suspects an outage.
constexpr Duration kHeldUpAfter = 1s;

Error not_written_back() {
  return {Errc::unavailable, "earlier changes cannot be written back: no node accepts them"};
}

bool would_be_missed(const wire::Transaction& change) {
  return std::ranges::any_of(change.parts(0).steps(), [](const auto& step) { return changed_inode(step) != 0; });
}

}  // namespace

void Journal::note(const wire::Part& change) {
  if (about_.size() > kAboutMax)
    std::erase_if(about_, [this](const auto& one) {
      if (one.second > sent(client_.arc_of_ino(one.first))) return false;
      about_from_ = std::max(about_from_, one.second);
      return true;
    });
  for (const auto& step : change.steps()) about_[touched_inode(step)] = end_;
}

Journal::Position Journal::last_about(Ino ino) const {
  const auto found = about_.find(ino);
  return found == about_.end() ? about_from_ : found->second;
}

Journal::Position Journal::sent(ArcNumber arc) const {
  const auto queue = queues_.find(arc);
  return queue == queues_.end() || queue->second.changes.empty() ? end_ : queue->second.changes.front().first() - 1;
}

std::uint64_t Journal::lowest_block() const {
  auto lowest = ~std::uint64_t{0};
  for (const auto& [arc, queue] : queues_)
    for (const auto& change : queue.changes)
      for (const auto& step : change.transaction.parts(0).steps())
        for (const auto& extent : step.commit().extents())
          if (!extent.block().empty()) lowest = std::min(lowest, number_in_block(extent.block()));
  return lowest;
}

bool Journal::has_pending_blocks(Ino ino) const {
  const auto queue = queues_.find(client_.arc_of_ino(ino));
  if (queue == queues_.end() || !is_dirty(ino)) return false;
  return std::ranges::any_of(queue->second.changes, [ino](const Change& change) {
    return change.pending && !change.pending->are_stored() &&
           change.transaction.parts(0).steps(0).commit().ino() == ino;
  });
}

Journal::ArcSet Journal::dirty_arcs() const {
  ArcSet arcs;
  for (const auto& [arc, queue] : queues_) arcs.insert(arc);
  return arcs;
}

std::size_t Journal::dirty_changes() const {
  std::size_t count = 0;
  for (const auto& [arc, queue] : queues_)
    for (const auto& change : queue.changes)
      if (would_be_missed(change.transaction)) count += std::max<std::size_t>(change.members.size(), 1);
  return count;
}

void Journal::check_invariants(ArcNumber arc) const {
  const auto& queue = queues_.at(arc);
  const auto& changes = queue.changes;
  CHECK(changes.empty() ? queue.bytes == 0 : changes.front().bytes <= queue.bytes && changes.back().position <= end_,
        "arc {}: {} changes with {} bytes", arc, changes.size(), queue.bytes);
  if (!kExpensiveChecks) return;
  std::size_t bytes = 0;
  Position last = 0;
  for (const auto& change : changes) {
    CHECK(change.first() > last, "change {} follows {}", change.first(), last);
    CHECK(last == 0 || (change.seq == 0 && change.members.empty()), "change {} was sent out of turn", change.position);
    CHECK(is_alone(change.transaction) && change.transaction.parts(0).arc() == arc, "change {}", change.position);
    last = change.position;
    bytes += change.bytes;
  }
  CHECK(bytes == queue.bytes, "arc {}: {} bytes are counted as {}", arc, bytes, queue.bytes);
}

void Journal::write_memo(Change& change) {
  memo::Head head;
  head.mutable_change()->set_position(change.position);
  head.mutable_change()->set_seq(change.seq);
  for (const auto& member : change.members) {
    auto& noted = *head.mutable_change()->add_members();
    noted.set_steps(static_cast<std::uint32_t>(member.steps));
    noted.set_position(member.position);
  }
  if (change.pending && !planted(Defect::commit_before_blocks))
    memos_.replace(change.memo, head, change.pending->without_blocks(change.transaction));
  else
    memos_.replace(change.memo, head, change.transaction);
}

void Journal::inherit() {
  auto memos = memos_.inherit(memo::Head::kChange);
  std::ranges::sort(memos, {}, [](const Memo& memo) { return memo.head().change().position(); });
  for (auto& memo : memos) {
    const auto noted = memo.head().change();
    Change change{transaction_in(memo), memo.body().size(), client_.runtime().now(), noted.position(), noted.seq()};
    for (const auto& member : noted.members())
      change.members.push_back({static_cast<int>(member.steps()), change.transaction.parts(0).owned(),
                                member.position(), change.members.empty() ? change.bytes : 0});
    change.memo = std::move(memo);
    if (change.seq != 0) client_.expect_again(change.seq);
    inherited_end_ = end_ = change.position;
    auto& queue = queues_[change.transaction.parts(0).arc()];
    queue.bytes += change.bytes;
    note(queue.changes.emplace_back(std::move(change)).transaction.parts(0));
  }
  // Outcomes of calls name positions, so these must not repeat.
  end_ = std::max(end_, first_number(memos_.generation()));
  dispatch();
}

bool Journal::has_inherited() const {
  return std::ranges::any_of(queues_, [this](const auto& one) { return sent(one.first) < inherited_end_; });
}

Journal::Position Journal::add(wire::Transaction change, const std::function<void()>& with_it,
                               std::shared_ptr<PendingBlocks> pending, bool is_awaited) {
  if (waiting_ == 0) lost_changes_.clear();
  auto& queue = queues_[change.parts(0).arc()];
  auto& changes = queue.changes;
  const auto entry_bytes = change.ByteSizeLong();
  const auto bytes = entry_bytes + (pending ? pending->bytes() : 0);
  const auto position = ++end_;
  changes.push_back({std::move(change), bytes, client_.runtime().now(), position});
  changes.back().pending = std::move(pending);
  changes.back().is_awaited = is_awaited;
  {
    const Memos::Together together(memos_);
    write_memo(changes.back());
    if (with_it) with_it();
  }
  if (planted(Defect::names_swapped) && changes.size() > 2)
    std::swap(changes.back().transaction, std::prev(changes.end(), 2)->transaction);
  queue.bytes += bytes;
  const auto& part = changes.back().transaction.parts(0);
  note(part);
  if (!queue.stalled) backlog_.add(part.arc(), position, {part.steps_size(), entry_bytes});
  if (!queue.sending) dispatch();
  return position;
}

/// The change keeps its place and its number, with steps that do nothing. If an earlier attempt of its batch was
/// applied, the arc answers the next one from memory.
Time Journal::withdraw(ArcNumber arc, Position position) {
  if (sent(arc) >= position) return Time::min();
  auto& queue = queues_.at(arc);
  const auto found = std::ranges::lower_bound(queue.changes, position, {}, &Change::position);
  if (found == queue.changes.end() || found->first() > position) return Time::min();
  auto& change = *found;
  auto& steps = *change.transaction.mutable_parts(0)->mutable_steps();
  int from = 0, count = change.members.empty() ? steps.size() : 0;
  for (const auto& member : change.members) {
    if (member.position < position) from += member.steps;
    if (member.position == position) count = member.steps;
  }
  for (int i = from; i < from + count; ++i) steps[i] = no_change(touched_inode(steps[i]));
  change.pending = nullptr;
  change.has_withdrawn_steps = true;
  write_memo(change);
  return change.seq != 0 ? queue.attempts.live_until : Time::min();
}

// ---- Waiting ----

awaitable<Result<void>> Journal::wait_until(const ArcSet& needed, std::function<bool()> done,
                                            std::optional<Duration> poll) {
  ++waiting_;
  const AtEnd waited([this] { --waiting_; });
  const auto timeouts = [&] {
    std::uint64_t sum = 0;
    for (const auto arc : needed)
      if (const auto queue = queues_.find(arc); queue != queues_.end()) sum += queue->second.timeouts;
    return sum;
  };
  auto& runtime = client_.runtime();
  const auto sender = waits_for(runtime, co_await asio::this_coro::cancellation_state, [&runtime] {
    return "the journal" + waits_of_task(runtime.activities(), kSenderTask, runtime.now());
  });
  const auto since = runtime.now();
  while (!done()) {
    const auto before = timeouts();
    auto wake = poll ? runtime.now() + *poll : Time::max();
    // With a timeout the caller gives up at a time of its own, and otherwise with the sender's next attempt.
    for (const auto arc : needed) {
      const auto queue = queues_.find(arc);
      if (client_.timeout() == 0s || queue == queues_.end() || !queue->second.stalled) continue;
      const auto until = co_await client_.give_up_at(arc, since);
      if (runtime.now() >= until) co_return not_written_back();
      wake = std::min(wake, until);
    }
    awaited_.notify_all();
    if (wake != Time::max())
      co_await progress_.wait_for(runtime, wake - runtime.now());
    else
      co_await progress_.wait();
    if (timeouts() > before && !done() && client_.timeout() == 0s) co_return not_written_back();
  }
  co_return Result<void>();
}

std::set<Ino> Journal::dirty_directories() const {
  std::set<Ino> dirs;
  for (const auto& [arc, queue] : queues_)
    for (const auto& change : queue.changes)
      for (const auto& dir : change.transaction.parts(0).owned()) dirs.insert(dir.ino());
  return dirs;
}

bool Journal::is_flushed(const ArcSet& needed, Position position) const {
  return std::ranges::all_of(queues_, [&](const auto& one) {
    return sent(one.first) >= position || (one.second.stalled && !needed.contains(one.first));
  });
}

bool Journal::is_full(ArcNumber arc) const {
  std::size_t bytes = 0;
  for (const auto& [number, queue] : queues_) {
    if (queue.changes.empty() || (queue.stalled && number != arc)) continue;
    if (client_.runtime().now() - queue.changes.front().since >= kJournalAgeMax) return true;
    bytes += queue.bytes;
  }
  return backlog_.is_full(arc, bytes);
}

awaitable<Result<void>> Journal::wait_for_room(ArcNumber arc) {
  if (!is_full(arc) && scheduler_.try_admit(arc)) co_return Result<void>();
  CO_TRY(const bool is_admitted, co_await wait_in_line(arc, client_.runtime().now() + kHeldUpAfter));
  if (is_admitted) co_return Result<void>();
  // The sender finds the arcs of an outage one after the other. So each caller waits for its own arc first, until its
  // own timeout, and adds no change that would hold up the others again.
  if (!is_stalled(arc))
    if (const auto level = co_await client_.level_of(arc); level.code() == Errc::unavailable) co_return level.error();
  CO_TRY_VOID(co_await wait_in_line(arc, Time::max()));
  co_return Result<void>();
}

awaitable<Result<bool>> Journal::wait_in_line(ArcNumber arc, Time until) {
  const auto queued = scheduler_.enqueue(arc);
  const auto is_late = [&] { return client_.runtime().now() >= until; };
  const auto poll = until != Time::max() ? std::optional(kHeldUpAfter) : std::nullopt;
  while (!scheduler_.has_turn(arc) || is_full(arc)) {
    if (is_late()) co_return false;
    if (scheduler_.has_turn(arc))
      CO_TRY_VOID(co_await wait_until({arc}, [&] { return !is_full(arc) || is_late(); }, poll));
    co_await scheduler_.wait_for_turn(arc, kHeldUpAfter);
  }
  co_return true;
}

awaitable<Result<void>> Journal::flush(ArcSet needed) {
  co_return co_await wait_until(needed, [&, position = end_] { return is_flushed(needed, position); });
}

bool Journal::is_held_up(ArcNumber arc) const {
  const auto queue = queues_.find(arc);
  if (queue == queues_.end()) return false;
  const auto& changes = queue->second.changes;
  return !changes.empty() && client_.runtime().now() >= changes.front().since + kHeldUpAfter &&
         std::ranges::none_of(changes, would_be_missed, &Change::transaction);
}

awaitable<Result<void>> Journal::flush_for_read(ArcNumber arc) {
  co_return co_await wait_until(
      {arc}, [&, position = end_] { return sent(arc) >= position || is_held_up(arc); }, kHeldUpAfter);
}

awaitable<Result<void>> Journal::committed(ArcNumber arc, Position position) {
  ++waiting_;
  const AtEnd waited([this] { --waiting_; });
  CO_TRY_VOID(co_await wait_until({arc}, [&] { return sent(arc) >= position; }));
  if (const auto lost = lost_changes_.find(position); lost != lost_changes_.end()) co_return lost->second;
  co_return Result<void>();
}

awaitable<Result<void>> Journal::flush_inherited() {
  co_return co_await wait_until(dirty_arcs(), [this] { return !has_inherited(); });
}

}  // namespace chordfs::fs
