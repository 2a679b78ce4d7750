#include "proto/rpc/tcp/outgoing.h"

#include <fmt/format.h>
#include <linux/sockios.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>

#include <boost/asio/this_coro.hpp>

#include "proto/base/at_end.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/slow_uploads.h"
#include "proto/wire/request_words.h"

namespace chordfs {

namespace {
constexpr Duration kLookAgainAfter = 100ms, kAskAgainAfter = 500ms, kBulkTimeMax = 20s;
constexpr Duration kAcknowledgedWithin = 1s;
/// A saturated link drops packets, also of pings, and TCP pauses until it retransmits.
constexpr Duration kUploadPauseMax = 3s;

long long milliseconds(Duration duration) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}

/// Linux connects to one of its own addresses from that same address.
bool ends_on_this_machine(const asio::ip::tcp::socket& socket) {
  boost::system::error_code error;
  const auto remote = socket.remote_endpoint(error).address();
  return !error && (remote.is_loopback() || remote == socket.local_endpoint(error).address());
}
}  // namespace

Outgoing::Outgoing(Runtime& runtime, ConnectionLog& log, Guard* guard, Endpoint to, bool is_bulk)
    : runtime_(runtime),
      log_(log),
      guard_(guard),
      to_(std::move(to)),
      is_bulk_(is_bulk),
      resolver_(runtime.executor()),
      connector_(runtime) {}

auto Outgoing::end_unless(const std::shared_ptr<Outgoing>& self, Duration limit, bool (*is_done)(const Outgoing&)) {
  return self->runtime_.schedule(self->runtime_.now() + limit, [weak = std::weak_ptr(self), limit, is_done] {
    if (auto late = weak.lock(); late && !is_done(*late))
      late->end({Errc::unreachable,
                 fmt::format("cannot connect to {}: no answer within {} ms", late->to_.text(), milliseconds(limit))});
  });
}

awaitable<void> Outgoing::run(std::shared_ptr<Outgoing> self, TaskGroup& tasks, Greeting greeting) {
  // Timed from outside: a resolver at work cannot be interrupted.
  const auto connecting =
      end_unless(self, kConnectTimeMax, [](const Outgoing& late) { return late.link_.has_value(); });
  const auto greeting_ends = end_unless(self, kGreetingTimeMax, [](const Outgoing& late) { return late.is_open(); });
  auto result = co_await self->open(tasks, std::move(greeting));
  self->runtime_.cancel(connecting);
  self->runtime_.cancel(greeting_ends);
  // The key may have been revoked since it was checked. From here on TcpTransport::cut() finds this connection.
  if (result && self->guard_ && !self->guard_->counts(self->link_->other()))
    result = Error{Errc::unreachable, self->peer() + ": its key was revoked"};
  if (result && !self->has_ended()) {
    if (self->is_bulk_) self->link_->use_io_thread(self->runtime_);
    self->state_ = State::open;
    self->settled_.notify_all();
    tasks.spawn("send calls", write(self));
    result = co_await self->read_replies();
  }
  if (!result) self->end(std::move(result).error());
}

awaitable<Result<void>> Outgoing::open(TaskGroup& tasks, Greeting greeting) {
  CO_TRY(auto addresses, co_await resolve());
  if (has_ended()) co_return Error{why_};
  auto socket = co_await connector_.connect(tasks, std::move(addresses));
  if (has_ended()) co_return Error{why_};
  if (!socket)
    co_return Error{socket.code(), fmt::format("cannot connect to {}: {}", to_.text(), socket.error().context)};
  is_local_ = ends_on_this_machine(*socket);
  descriptor_ = socket->native_handle();
  auto stream = tcp_stream(*std::move(socket));
  if (guard_) stream = guard_->outgoing(std::move(stream), peer());
  link_.emplace(std::move(stream), to_.text());
  co_return co_await link_->greet(std::move(greeting));
}

awaitable<Result<Addresses>> Outgoing::resolve() {
  boost::system::error_code not_numeric;
  const auto address = asio::ip::make_address(to_.host, not_numeric);
  if (!not_numeric) co_return Addresses{{address, to_.port}};
  auto [error, found] = co_await resolver_.async_resolve(to_.host, std::to_string(to_.port), kNoThrow);
  if (error) co_return Error{Errc::unreachable, fmt::format("cannot resolve host {}: {}", to_.host, error.message())};
  Addresses addresses;
  for (const auto& one : found) addresses.push_back(one.endpoint());
  if (addresses.empty()) co_return Error{Errc::unreachable, fmt::format("host {} has no address", to_.host)};
  co_return addresses;
}

awaitable<Result<void>> Outgoing::opened(Duration limit) {
  const Time deadline = runtime_.now() + limit;
  const auto connection =
      waits_for(runtime_, co_await asio::this_coro::cancellation_state, [this] { return "a connection to " + peer(); });
  while (state_ == State::opening) {
    if (!co_await settled_.wait_for(runtime_, deadline - runtime_.now()) && state_ == State::opening)
      co_return Error{Errc::unreachable,
                      fmt::format("cannot connect to {}: no answer within {} ms", to_.text(), milliseconds(limit))};
  }
  if (has_ended()) co_return Error{why_};
  co_return Result<void>();
}

std::string Outgoing::peer() const {
  return printable(to_.text());
}

awaitable<Result<Reply>> Outgoing::exchange(Request request, Duration timeout, StillThere still_there) {
  const auto call = next_call_++;
  last_used_ = runtime_.now();
  const bool has_payload = !request.payload.empty();
  CO_TRY(const auto frame_end, link_->send(call, request.header, std::move(request.payload)));
  OneShot<Result<Reply>> answer;
  pending_.emplace_hint(pending_.end(), call, Pending{answer, frame_end});
  const AtEnd forget([&] { pending_.erase(call); });
  const auto node = waits_for(runtime_, co_await asio::this_coro::cancellation_state,
                              [&] { return fmt::format("node {} to answer: {}", peer(), words_of(request.header)); });
  const bool is_upload = has_payload && still_there;
  const auto begun = runtime_.now(), deadline = begun + timeout;
  auto reply = co_await answer.wait_for(runtime_, is_upload ? std::min(timeout, kUploadSlowAfter) : timeout);
  auto patience_ends = std::max(deadline, runtime_.now()) + kBulkTimeMax, uploads_until = Time::min();
  while (!reply && still_there && runtime_.now() < patience_ends) {
    const auto now = runtime_.now();
    // A retry would queue behind this request, and time out in its turn.
    if (is_upload && is_uploading(frame_end, now - begun)) {
      ++runtime_.counts().of(kSlowUploadWaits);
      patience_ends = std::max(deadline, now) + kBulkTimeMax;
      if (now >= deadline) uploads_until = now + kUploadPauseMax;
    }
    if (now < deadline) {
      reply = co_await answer.wait_for(runtime_, std::min(deadline - now, kLookAgainAfter));
      continue;
    }
    // The time is over. The call still goes on while answers come in over a slow network, or `still_there` finds the
    // node at work.
    if (runtime_.now() >= uploads_until && !answers_come() && !co_await still_there()) break;
    reply = co_await answer.wait_for(runtime_, kAskAgainAfter);
  }
  if (reply) co_return std::move(*reply);
  co_return Error{Errc::timed_out, fmt::format("{} did not answer within {} ms", to_.text(), milliseconds(timeout))};
}

bool Outgoing::is_uploading(std::uint64_t place, Duration age) const {
  tcp_info info{};
  socklen_t size = sizeof info;
  int unacknowledged = 0;
  if (link_->closed() || getsockopt(descriptor_, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 ||
      ioctl(descriptor_, SIOCOUTQ, &unacknowledged) != 0)
    return false;
  const auto silence = info.tcpi_last_ack_recv * 1ms;
  // A traffic shaper passes a burst and drops what follows, so TCP retransmits. A dead peer has not acknowledged even
  // the burst.
  const bool is_heard = info.tcpi_retransmits == 0 || silence < age;
  // A peer that has stopped reading answers window probes, but then no segment is in flight.
  return place + static_cast<std::uint64_t>(unacknowledged) > link_->written() && info.tcpi_unacked > 0 && is_heard &&
         silence < kAcknowledgedWithin;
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
      last_filled_ = runtime_.now();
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
  log_.ended(why);
  state_ = State::ended;
  why_ = std::move(why);
  resolver_.cancel();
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
