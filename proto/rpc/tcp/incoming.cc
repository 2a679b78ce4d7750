#include "proto/rpc/tcp/incoming.h"

#include <fmt/format.h>

#include "proto/rpc/tcp/local_drops.h"
#include "proto/wire/requests/led_arc.h"

namespace chordfs {

namespace {
/// A request with a small header counts as this many bytes, its coroutine included, because measuring it would cost
/// more than executing it.
constexpr std::size_t kSmallRequestBytes = 4096;
constexpr std::size_t kSmallHeaderBytesMax = 512;
/// A section of a frame that is larger may take huge pages of its own.
constexpr std::size_t kLargeSectionBytes = 256U << 10;
}  // namespace

Incoming::RequestAccount::RequestAccount(std::shared_ptr<Incoming> connection, std::size_t bytes)
    : connection_(std::move(connection)), bytes_(bytes) {
  ++connection_->requests_;
  connection_->bytes_ += bytes_;
  connection_->account();
}

Incoming::RequestAccount::~RequestAccount() {
  if (!connection_) return;
  const bool was_full = connection_->full();
  --connection_->requests_;
  connection_->bytes_ -= bytes_;
  connection_->account();
  if (was_full) connection_->link_.progress().notify_all();
}

Incoming::Incoming(Shared& shared, std::unique_ptr<Stream> stream, std::string peer, int descriptor, bool is_local)
    : shared_(shared),
      link_(std::move(stream), std::move(peer)),
      descriptor_(descriptor),
      is_local_(is_local),
      last_heard_(shared.runtime.now()) {
  ++shared_.connections;
  link_.ask_above(kLargeSectionBytes);
}

Incoming::~Incoming() {
  leave_room();
  shared_.budget.change(accounted_, 0);
  --shared_.connections;
}

awaitable<void> Incoming::run(std::shared_ptr<Incoming> self, TaskGroup& tasks, Greeting greeting) {
  auto& runtime = self->shared_.runtime;
  auto limit = runtime.schedule(runtime.now() + self->shared_.limits.hello_time, [weak = std::weak_ptr(self)] {
    if (auto silent = weak.lock(); silent && !silent->greeted_)
      silent->end(
          Complaint::silent,
          fmt::format("closed a connection: {} sent no handshake in time: is it a ChordFS program?", silent->peer()));
  });
  auto result = co_await self->link_.greet(greeting);
  runtime.cancel(limit);
  self->greeted_ = true;
  if (result) result = co_await self->serve(self, tasks);
  self->leave_room();
  if (!result) self->end(result.error());
}

awaitable<Result<void>> Incoming::serve(std::shared_ptr<Incoming> self, TaskGroup& tasks) {
  tasks.spawn("send replies", write(self));
  for (;;) {
    // A frame that was given room is read to its end, since others wait for that room.
    paused_ = !has_room_ && full();
    if (paused_ && !link_.closed()) {
      co_await link_.progress().wait();
      continue;
    }
    CO_TRY(auto frame, link_.next());
    if (link_.wanted() > 0) {
      co_await take_room();
      continue;
    }
    if (!frame) {
      CO_TRY_VOID(co_await fill());
      continue;
    }
    leave_room();
    progress_ = {};
    if (!frame->header.has_request())
      co_return Error{Errc::bad_message, peer() + " sent a message that is not a request"};
    // The first request tells the connection's lane.
    if (!std::exchange(has_asked_, true) && !is_stranger())
      enter(lane_of(frame->header.request(), frame->payload.size()), self, tasks);
    Request request{std::move(*frame->header.mutable_request()), std::move(frame->payload)};
    RequestAccount account(self, request_bytes(request.header, frame->header_bytes, request.payload.size()));
    tasks.spawn(
        Activity::Kind::call, "request", [self] { return "from " + self->peer(); },
        answer(self, frame->header.call(), std::move(request), std::move(account)));
  }
}

void Incoming::enter(Lane lane, const std::shared_ptr<Incoming>& self, TaskGroup& tasks) {
  if (!is_local_ && lane != Lane::link_test) link_.count_in(shared_.traffic);
  if (lane != Lane::bulk || link_.closed()) return;
  tolerate_pauses(descriptor_);
  link_.use_io_thread(shared_.runtime);
  tasks.spawn("retry local drops",
              retry_local_drops(shared_.runtime, std::shared_ptr<Link>(self, &link_), descriptor_));
}

awaitable<Result<void>> Incoming::fill() {
  const auto before = link_.half_received();
  CO_TRY_VOID(co_await link_.fill());
  progress_.came(link_.half_received() - before);
  last_heard_ = shared_.runtime.now();
  account();
  co_return Result<void>();
}

awaitable<void> Incoming::take_room() {
  while (!has_room_ && !link_.closed() && shared_.granted > 0 &&
         shared_.budget.bytes() + link_.wanted() > shared_.budget.limit())
    co_await shared_.freed.wait_for(shared_.runtime, shared_.limits.look_every);
  if (!std::exchange(has_room_, true)) ++shared_.granted;
  link_.grant();
  progress_ = {};
  account();
}

void Incoming::leave_room() {
  if (std::exchange(has_room_, false)) --shared_.granted;
}

awaitable<void> Incoming::write(std::shared_ptr<Incoming> self) {
  auto result = co_await self->link_.write_loop();
  if (!result) self->end(result.error());
}

awaitable<void> Incoming::answer(std::shared_ptr<Incoming> self, std::uint64_t call, Request request, RequestAccount) {
  const auto& handler = self->shared_.handler;
  if (call == kOneWay) {
    if (handler) std::ignore = co_await handler(std::move(request), self->link_.other());
    co_return;
  }
  if (!handler) {
    self->reply(call, error_reply(refusal_while_down(request.header, {Errc::busy, "this node is starting"})));
    co_return;
  }
  auto answer = co_await handler(std::move(request), self->link_.other());
  if (answer.header.error() == static_cast<std::uint32_t>(Errc::wrong_ring))
    self->shared_.log.complain(Complaint::ring, "refused a request: " + self->peer() + " belongs to another ring");
  self->reply(call, std::move(answer));
}

void Incoming::reply(std::uint64_t call, Reply reply) {
  auto sent = link_.send(call, reply.header, std::move(reply.payload));
  if (!sent && !link_.closed()) {
    auto refusal = error_reply(sent.error());
    if (!link_.send(call, refusal.header, {})) end(sent.error());
  }
  account();
}

bool Incoming::full() const {
  const auto& limits = shared_.limits;
  if (requests_ >= limits.requests_each || bytes_ + link_.queued_bytes() > limits.bytes_each) return true;
  return shared_.budget.over() && accounted_ > shared_.budget.share(shared_.connections);
}

void Incoming::account() {
  const auto held = bytes_ + loose_bytes();
  shared_.budget.change(accounted_, held);
  if (held < accounted_) shared_.freed.notify_all();
  accounted_ = held;
}

void Incoming::look(Duration passed) {
  account();
  if (link_.closed() || !greeted_) return;
  if (link_.wanted() > 0) progress_ = {};  // It waits for us.
  if (paused_) {
    progress_ = {};
    if (!full()) link_.progress().notify_all();
    return;
  }
  // On a full link, TCP may leave one connection of a member without a turn for a minute.
  constexpr int kPatienceWithMembers = 12;
  if (!other().key.empty() && other().role != Role::none && !shared_.budget.over()) passed /= kPatienceWithMembers;
  if (!link_.midway() || !progress_.too_slow(passed, shared_.limits)) return;
  end(Complaint::slow, fmt::format("closed a connection: {} sent only {} bytes of a message in {} s", peer(),
                                   link_.half_received(), progress_.waited() / 1s));
}

void Incoming::end(const Error& why) {
  if (link_.closed()) return;
  shared_.log.ended(why);
  close();
}

void Incoming::end(Complaint kind, std::string_view why) {
  if (link_.closed()) return;
  shared_.log.complain(kind, why);
  close();
}

void Incoming::close() {
  link_.close();
  account();
}

std::size_t request_bytes(const wire::Request& header, std::size_t header_bytes, std::size_t payload_bytes) {
  // Parsed, a message of many small parts takes twenty times its bytes on the wire.
  const auto parsed = header_bytes <= kSmallHeaderBytesMax ? kSmallRequestBytes : header.SpaceUsedLong();
  return parsed + data_bytes(header, payload_bytes);
}

}  // namespace chordfs
