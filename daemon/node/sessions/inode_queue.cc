#include "daemon/node/sessions/inode_queue.h"

#include <algorithm>
#include <utility>

#include "proto/base/reached.h"
#include "proto/client/leases.h"

namespace chordfs {

namespace {
constexpr std::size_t kCrowd = 4;
constexpr Duration kCrowdRound = 2400ms;
constexpr Duration kPlaceKeptFor = 1s;

Duration hold_time(Duration handover) {
  return std::clamp(4 * handover, kWriterHoldMin, kWriterHoldMax);
}

/// Among many writers each begins its turn with cold caches, so turns are longer, as far as kCrowdRound allows.
Duration extended_hold_time(Duration handover, std::size_t waiters) {
  const auto wanted = waiters <= kCrowd
                          ? std::min(12 * handover, 2 * kWriterHoldMax)
                          : std::min({16 * handover, kExtendedHoldMax, kCrowdRound / static_cast<int>(waiters)});
  return std::max(wanted, hold_time(handover));
}
}  // namespace

InodeQueue::Ticket::Ticket(InodeQueue& owner, std::uint64_t ino, Session session, Mode mode)
    : owner_(owner), ino_(ino), queue_(owner.queues_[ino]) {
  auto& waiters = queue_.waiters;
  place_ = std::ranges::find_if(waiters, [&](const auto& one) { return one.absent_since && one.session == session; });
  REACHED_IF(place_ != waiters.end(), "retry gets its place in the inode's queue");
  if (place_ == waiters.end()) place_ = waiters.emplace(place_for(queue_, mode));
  *place_ = {.session = session, .mode = mode};
  if (const auto last = std::exchange(queue_.last_joined, session); last != 0 && last != session)
    queue_.contended_until = owner_.runtime_.now() + kContendedFor;
  // A brief request shortens the hold time that others are waiting out.
  if (mode != Mode::delegation && session != queue_.holder) queue_.changed.notify_all();
}

InodeQueue::Ticket::~Ticket() {
  // Brief changes that follow are no part of the handover.
  if (place_->mode == Mode::change && place_->has_turn && writer() == nullptr) end_handover();
  if (!place_->absent_since) queue_.waiters.erase(place_);
  queue_.changed.notify_all();
  if (owner_.is_idle(queue_)) owner_.queues_.erase(ino_);
}

bool InodeQueue::Ticket::take_turn() {
  if (place_->has_turn) return true;
  bool is_ahead = true;
  for (const auto& other : queue_.waiters) {
    is_ahead = is_ahead && &other != &*place_;
    const bool conflicts = other.session != place_->session && (other.mode != Mode::read || place_->mode != Mode::read);
    if (conflicts && !other.absent_since && (is_ahead || other.has_turn)) return false;
  }
  return place_->has_turn = true;
}

bool InodeQueue::Ticket::has_turn() const {
  return place_->has_turn;
}

bool InodeQueue::Ticket::is_writer() const {
  return queue_.file.writer() == place_->session;
}

const wire::Attr* InodeQueue::Ticket::writer() const {
  return queue_.file.writer() != 0 ? &queue_.file : nullptr;
}

Time InodeQueue::Ticket::held_until() const {
  const bool conflicts = queue_.holder != place_->session && (writer() != nullptr || place_->mode != Mode::read);
  if (!conflicts) return {};
  const auto is_brief = [this](const Waiter& one) {
    return one.mode != Mode::delegation && one.session != queue_.holder;
  };
  return std::ranges::any_of(queue_.waiters, is_brief) ? queue_.held_until : queue_.extended_until;
}

bool InodeQueue::Ticket::is_contended() const {
  return owner_.runtime_.now() < queue_.contended_until || owner_.has_waiters(ino_, place_->session);
}

awaitable<bool> InodeQueue::Ticket::wait_until(Time until) {
  return queue_.changed.wait_for(owner_.runtime_, until - owner_.runtime_.now());
}

void InodeQueue::Ticket::note_recall() {
  const auto now = owner_.runtime_.now();
  queue_.recalled_at = queue_.recalled_at.value_or(now);
  queue_.contended_until = now + kContendedFor;
}

void InodeQueue::Ticket::end_handover() {
  if (const auto since = std::exchange(queue_.recalled_at, {})) queue_.handover = owner_.runtime_.now() - *since;
}

void InodeQueue::Ticket::hold() {
  if (!place_->has_turn) return;
  const auto now = owner_.runtime_.now();
  if (place_->mode == Mode::read) {
    const auto is_change = [](const auto& one) { return one.mode != Mode::read; };
    if (is_writer() || std::ranges::none_of(queue_.waiters, is_change)) return;
    queue_.held_until = queue_.extended_until = now + kReaderHold;
  } else {
    end_handover();
    if (!is_contended()) return;
    queue_.held_until = now + hold_time(queue_.handover);
    queue_.extended_until = now + extended_hold_time(queue_.handover, queue_.waiters.size());
  }
  queue_.holder = place_->session;
}

void InodeQueue::Ticket::keep_place() {
  place_->absent_since = owner_.runtime_.now();
}

bool InodeQueue::has_waiters(std::uint64_t ino, Session other_than) const {
  const auto queue = queues_.find(ino);
  return queue != queues_.end() && std::ranges::any_of(queue->second.waiters, [other_than](const auto& one) {
           return one.session != other_than && !one.absent_since;
         });
}

std::list<InodeQueue::Waiter>::iterator InodeQueue::place_for(Queue& queue, Mode mode) {
  const auto end = queue.waiters.end();
  const auto is_long = [](const Waiter& one) { return one.mode == Mode::delegation && !one.absent_since; };
  const auto first = std::find_if(queue.waiters.begin(), end, is_long);
  if (mode == Mode::delegation || first == end) return end;
  const auto second = std::find_if(std::next(first), end, is_long);
  REACHED_IF(second != end, "brief request passes a waiting writer");
  return second;
}

bool InodeQueue::set_file(Queue& queue, const wire::Attr& file) {
  const auto before = queue.file.writer();
  queue.file = file;
  if (before == file.writer()) return false;
  if (before != 0) queue.held_until = queue.extended_until = {};
  queue.changed.notify_all();
  return before != 0 && queue.recalled_at;
}

bool InodeQueue::note(const wire::Attr& file) {
  const auto queue = queues_.find(file.ino());
  if (queue == queues_.end() || file.type() != wire::FILE_REGULAR) return false;
  return file.version() >= queue->second.file.version() && set_file(queue->second, file);
}

bool InodeQueue::note(const wire::EndWriting& end) {
  const auto queue = queues_.find(end.ino());
  if (queue == queues_.end()) return false;
  auto file = queue->second.file;
  if (file.writer() != end.writer() || file.written_as() != end.written_as()) return false;
  file.clear_writer();
  return set_file(queue->second, file);
}

void InodeQueue::forget_writers(const std::function<bool(std::uint64_t)>& is_affected) {
  for (auto& [ino, queue] : queues_)
    if (is_affected(ino)) set_file(queue, {});
}

void InodeQueue::expire() {
  const auto before = runtime_.now() - kPlaceKeptFor;
  for (auto& [ino, queue] : queues_)
    std::erase_if(queue.waiters, [before](const auto& one) { return one.absent_since && *one.absent_since < before; });
  std::erase_if(queues_, [this](const auto& one) { return is_idle(one.second); });
}

}  // namespace chordfs
