#include "proto/rpc/tcp/outgoing.h"

#include <fmt/format.h>

#include <boost/asio/this_coro.hpp>

#include "proto/base/at_end.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/tcp/local_drops.h"
#include "proto/rpc/tcp/send_queue.h"
#include "proto/wire/requests/request_words.h"

namespace chordfs {

namespace {
constexpr Duration kLookAgainAfter = 100ms;
/// Less than this passes any link at once, so its progress is not worth a system call.
constexpr std::size_t kWatchedBytesMin = 8192;
constexpr std::size_t kOvertakenByMax = 32;

long long milliseconds(Duration duration) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}

}  // namespace

Outgoing::Outgoing(Shared& shared, Endpoint to, Lane lane)
    : shared_(shared),
      runtime_(shared.runtime),
      guard_(shared.guard),
      to_(std::move(to)),
      lane_(lane),
      connector_(runtime_) {}

auto Outgoing::end_unless(const std::shared_ptr<Outgoing>& self, Duration limit, bool (*is_done)(const Outgoing&)) {
  return self->runtime_.schedule(self->runtime_.now() + limit, [weak = std::weak_ptr(self), limit, is_done] {
    if (auto late = weak.lock(); late && !is_done(*late))
      late->end({Errc::unreachable,
                 fmt::format("cannot connect to {}: no answer within {} ms", late->to_.text(), milliseconds(limit))});
  });
}

awaitable<void> Outgoing::run(std::shared_ptr<Outgoing> self, TaskGroup& tasks, Greeting greeting) {
  auto addresses = co_await self->shared_.resolver.resolve(self->to_);
  if (!addresses) self->end(addresses.error());
  if (self->has_ended()) co_return;
  self->state_ = State::opening;
  self->settled_.notify_all();
  const auto connecting =
      end_unless(self, kConnectTimeMax, [](const Outgoing& late) { return late.link_.has_value(); });
  const auto greeting_ends = end_unless(self, kGreetingTimeMax, [](const Outgoing& late) { return late.is_open(); });
  auto result = co_await self->open(tasks, *std::move(addresses), std::move(greeting));
  self->runtime_.cancel(connecting);
  self->runtime_.cancel(greeting_ends);
  // The key may have been revoked since it was checked. From here on TcpTransport::cut() finds this connection.
  if (result && self->guard_ && !self->guard_->counts(self->link_->other()))
    result = Error{Errc::unreachable, self->peer() + ": its key was revoked"};
  if (result && !self->has_ended()) {
    if (self->lane_ == Lane::bulk) {
      self->link_->use_io_thread(self->runtime_);
      tasks.spawn("retry local drops",
                  retry_local_drops(self->runtime_, std::shared_ptr<Link>(self, &*self->link_), self->descriptor_));
    }
    self->state_ = State::open;
    self->settled_.notify_all();
    tasks.spawn("send calls", write(self));
    result = co_await self->read_replies();
  }
  if (!result) self->end(std::move(result).error());
}

awaitable<Result<void>> Outgoing::open(TaskGroup& tasks, Addresses addresses, Greeting greeting) {
  auto socket = co_await connector_.connect(tasks, std::move(addresses));
  if (has_ended()) co_return Error{why_};
  if (!socket)
    co_return Error{socket.code(), fmt::format("cannot connect to {}: {}", to_.text(), socket.error().context)};
  is_local_ = ends_on_this_machine(*socket);
  descriptor_ = socket->native_handle();
  auto stream = tcp_stream(*std::move(socket));
  if (guard_) stream = guard_->outgoing(std::move(stream), peer());
  if (lane_ == Lane::bulk) tolerate_pauses(descriptor_);
  link_.emplace(std::move(stream), to_.text(), &shared_.send_queues);
  if (!is_local_ && lane_ != Lane::link_test) link_->count_in(shared_.traffic);
  co_return co_await link_->greet(std::move(greeting));
}

awaitable<void> Outgoing::resolved() {
  if (state_ != State::resolving) co_return;
  const auto lookup =
      waits_for(runtime_, co_await asio::this_coro::cancellation_state, [this] { return "the address of " + peer(); });
  while (state_ == State::resolving) co_await settled_.wait();
}

awaitable<Result<void>> Outgoing::opened(Duration limit) {
  const Time deadline = runtime_.now() + limit;
  const auto connection =
      waits_for(runtime_, co_await asio::this_coro::cancellation_state, [this] { return "a connection to " + peer(); });
  while (state_ < State::open) {
    const bool has_settled = co_await settled_.wait_for(runtime_, deadline - runtime_.now());
    if (!has_settled && state_ < State::open)
      co_return Error{Errc::unreachable,
                      fmt::format("cannot connect to {}: no answer within {} ms", to_.text(), milliseconds(limit))};
  }
  if (has_ended()) co_return Error{why_};
  co_return Result<void>();
}

std::string Outgoing::peer() const {
  return printable(to_.text());
}

awaitable<Result<Reply>> Outgoing::exchange(Request request, Duration wait, const Transport::KeepWaiting& keep) {
  const auto call = next_call_++;
  last_used_ = runtime_.now();
  const auto queued_before = link_->queued_bytes();
  CO_TRY(const auto frame_end, link_->send(call, request.header, std::move(request.payload)));
  OneShot<Result<Reply>> answer;
  pending_.emplace_hint(pending_.end(), call, Pending{answer, frame_end});
  const AtEnd forget([&] { pending_.erase(call); });
  const auto node = waits_for(runtime_, co_await asio::this_coro::cancellation_state,
                              [&] { return fmt::format("node {} to answer: {}", peer(), words_of(request.header)); });
  const bool is_large = link_->queued_bytes() - queued_before >= kBulkBytesMin;
  Seen seen{frame_end, fills_};
  if (keep && link_->queued_bytes() >= kWatchedBytesMin) look(seen);
  // If so many later calls have their replies, this one does not wait for the link.
  const auto is_overtaken = [&] { return next_call_ - call > pending_.size() + kOvertakenByMax; };
  while (wait > 0s) {
    if (auto reply = co_await answer.wait_for(runtime_, wait)) co_return std::move(*reply);
    auto state = look(seen);
    if (state == CallState::receiving && is_overtaken()) state = CallState::held;
    wait = keep ? keep(state) : 0s;
  }
  Error late{Errc::timed_out,
             fmt::format("{} did not answer within {} ms", to_.text(), milliseconds(runtime_.now() - node.begun()))};
  // TCP cannot take one frame back. A retry must not queue behind its original, nor on a connection that is stuck.
  const bool is_stuck = lane_ >= Lane::link_test
                            ? seen.is_unsent || (link_->midway() && !is_overtaken()) || pending_.size() == 1
                            : seen.is_unsent && is_large;
  if (is_stuck && !link_->closed()) {
    discard_on_close(descriptor_);
    end({Errc::unreachable, fmt::format("the connection to {} stalled", to_.text())});
  }
  co_return late;
}

CallState Outgoing::look(Seen& seen) const {
  if (link_->closed()) return CallState::unknown;
  const auto queue = send_queue_of(descriptor_);
  const auto before = std::exchange(seen.acknowledged, queue.acknowledged).value_or(queue.acknowledged);
  const bool has_received = std::exchange(seen.fills, fills_) != fills_;
  seen.is_unsent = seen.frame_end + queue.unacknowledged > link_->written();
  // The kernel of a frozen peer acknowledges bytes too, until its window closes.
  if (seen.is_unsent && queue.is_window_open && queue.acknowledged != before) return CallState::sending;
  return has_received && link_->midway() ? CallState::receiving : CallState::held;
}

void Outgoing::post(Request request) {
  last_used_ = runtime_.now();
  std::ignore = link_->send(kOneWay, request.header, std::move(request.payload));
}

awaitable<Result<void>> Outgoing::read_replies() {
  for (;;) {
    CO_TRY(auto frame, link_->next());
    if (frame) {
      CO_TRY_VOID(deliver(std::move(*frame)));
    } else {
      CO_TRY_VOID(co_await link_->fill());
      ++fills_;
    }
  }
}

Result<void> Outgoing::deliver(Frame frame) {
  if (!frame.header.has_reply()) return {Errc::bad_message, to_.text() + " sent a message that is not a reply"};
  // A reply that came too late, when its call had ended, is dropped.
  if (auto waiting = pending_.find(frame.header.call()); waiting != pending_.end())
    waiting->second.answer.set(Reply{std::move(*frame.header.mutable_reply()), std::move(frame.payload)});
  return {};
}

awaitable<void> Outgoing::write(std::shared_ptr<Outgoing> self) {
  auto result = co_await self->link_->write_loop();
  if (!result) self->end(std::move(result).error());
}

awaitable<void> Outgoing::retire(std::shared_ptr<Outgoing> self) {
  const AtEnd ended(
      [&] { self->end({Errc::unreachable, self->peer() + ": an encrypted connection has replaced this one"}); });
  do {
    // Also the first time: callers that waited for the connection may be about to use it.
    co_await self->runtime_.sleep(kLookAgainAfter);
  } while (!self->has_ended() && !(self->pending_.empty() && self->link_->queued_bytes() == 0));
}

void Outgoing::end(Error why) {
  if (has_ended()) return;
  shared_.log.ended(why);
  state_ = State::ended;
  why_ = std::move(why);
  connector_.cancel();
  if (link_) link_->close();
  settled_.notify_all();
  for (auto& [call, pending] : pending_) pending.answer.set(ending_of(pending));
}

Error Outgoing::ending_of(const Pending& pending) const {
  if (why_.code == Errc::cancelled) return why_;
  if (!link_->may_have_sent(pending.frame_end)) return {Errc::unreachable, why_.context + " before the call was sent"};
  return {Errc::timed_out, why_.context + " before it answered"};
}

}  // namespace chordfs
