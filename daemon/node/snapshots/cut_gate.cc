#include "daemon/node/snapshots/cut_gate.h"

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr Duration kQuietLookEvery = 1ms;
/// A node that stops asks only once, and a taker before version 0.5 begins anew after `busy`. For these a stuck mount
/// must be given up within one request.
constexpr Duration kOneRequestStallMax = kFlushTimeMax - 1s;
}  // namespace

awaitable<Result<void>> CutGate::take_step(wire::CutRequest request) {
  if (request.step() == wire::CutRequest::QUIET) co_return co_await quiet(std::move(request));
  if (request.step() == wire::CutRequest::CUT) co_return co_await cut(request.number());
  if (request.step() == wire::CutRequest::RELEASE) co_return co_await release(request.number());
  co_return co_await flush(std::move(request));
}

awaitable<Result<void>> CutGate::flush(wire::CutRequest request) {
  // A new leader does not know yet which mounts have dirty data.
  auto known_from = Time::min();
  for (const auto arc : request.arcs()) known_from = std::max(known_from, leases_.mounts_known_from(arc));
  REACHED_IF(known_from > runtime_.now(), "snapshot waits for the mounts of a previous leader");
  // A mount whose link to this node has just broken needs longer than its lease to find a relay.
  RecallDeadline deadline{.silence = kRelayFoundWithin - kLeaseHold, .stall = kOneRequestStallMax};
  // A mount may need that long to get around a sick node.
  if (request.repeats()) deadline.stall = kFlushStallMax;
  // A node that stops sends no number.
  const auto id = request.number() != 0 ? request.number() : runtime_.random();
  CO_TRY(const auto outcome, co_await flushes_.wait(id, known_from, deadline, kFlushTimeMax));
  // Numbers may repeat after `chordfs recover`.
  flushes_.forget(id);
  if (outcome == Recalled::pending) co_return Error{Errc::timed_out, "a mount is still writing back its changes"};
  co_return Result<void>();
}

awaitable<void> CutGate::wait() {
  co_await opened_.wait_for(runtime_, until_ - runtime_.now());
}

void CutGate::open() {
  until_ = Time::min();
  cut_ = false;
  opened_.notify_all();
}

Result<void> CutGate::check_closed(std::uint64_t number) const {
  if (number != number_ || !holds_transactions())
    return Error{Errc::stale, "the snapshot timed out before all arcs were ready"};
  return {};
}

awaitable<Result<void>> CutGate::quiet(wire::CutRequest request) {
  if (request.number() <= number_) co_return Error{Errc::stale, "a newer snapshot has superseded this one"};
  number_ = request.number();
  open();
  terms_.clear();
  for (const auto arc : request.arcs()) {
    const auto term = leases_.term_of(arc);
    if (term == 0) co_return arcs_.not_owner(arc);
    terms_.emplace_back(arc, term);
  }
  const auto patience = std::min(wire::from_milliseconds(request.milliseconds()), kGateClosedMax);
  const auto given_up = runtime_.now() + patience;
  until_ = runtime_.now() + std::min(10 * patience, kGateClosedMax);
  if (planted(Defect::cut_without_quiet)) co_return Result<void>();
  while (!std::ranges::all_of(request.arcs(), [this](ArcNumber arc) { return transactions_.is_quiet(arc); })) {
    if (runtime_.now() >= given_up && number_ == request.number()) open();
    if (!check_closed(request.number()))
      co_return Error{Errc::busy, "the snapshot must wait for metadata changes in progress"};
    co_await runtime_.sleep(kQuietLookEvery);
  }
  co_return check_closed(request.number());
}

awaitable<Result<void>> CutGate::cut(std::uint64_t number) {
  CO_TRY_VOID(check_closed(number));
  if (std::exchange(cut_, true)) co_return Error{Errc::stale, "the same snapshot was requested twice"};
  const auto within = until_ - runtime_.now();
  const auto terms = terms_;
  co_return co_await at_once(runtime_, terms.size(), terms.size(), [&](std::size_t i) -> awaitable<Result<void>> {
    wire::Operation operation;
    operation.mutable_cut()->set_number(number);
    CO_TRY_VOID(accepted(co_await propose_(terms[i].first, std::move(operation), within)));
    co_return Result<void>();
  });
}

awaitable<Result<void>> CutGate::release(std::uint64_t number) {
  auto held = check_closed(number);
  if (held && !cut_) held = Error{Errc::stale, "the arc did not record the snapshot"};
  // A QUIET that comes after its RELEASE must close nothing.
  if (number >= number_) open();
  number_ = std::max(number_, number);
  if (planted(Defect::terms_not_compared)) co_return Result<void>();
  CO_TRY_VOID(std::move(held));
  const auto terms = terms_;
  co_return co_await at_once(runtime_, terms.size(), terms.size(), [&](std::size_t i) -> awaitable<Result<void>> {
    const auto [arc, term] = terms[i];
    wire::Query query;
    query.mutable_find_leader();
    CO_TRY_VOID(co_await ask(arcs_, arc, std::move(query), kGateClosedMax));
    co_return leases_.term_of(arc) == term ? Result<void>() : arcs_.not_owner(arc);
  });
}

}  // namespace chordfs
