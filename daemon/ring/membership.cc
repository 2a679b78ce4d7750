// How a node's positions get into a ring and out of it.

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>

#include "daemon/ring/ring.h"
#include "proto/base/check.h"

namespace chordfs {

namespace {

constexpr std::size_t kResumePeersMax = 16;
constexpr Duration kResumeFor = 3s;           // All nodes may be starting: do not wait for one another for long.
constexpr std::size_t kWalkMax = 64;          // Positions between where a lookup ended and where we belong.
constexpr std::size_t kIntroductionsMax = 8;  // More are known only in rings that are not small.
constexpr std::size_t kLeaveTellsMax = 3;     // Successors that a leaver tries to reach until one answers.

/// A node on a loaded machine gets up to so long to answer one that joins.
constexpr Duration kJoinTimeoutMax = 8s;

Error in_flux(const Id& id) {
  return {Errc::busy,
          fmt::format("cannot join at position {} yet: other nodes are joining or leaving there", id.brief())};
}

/// Whom it has after itself, but for `id`, which may be there from before a restart.
const Position& next_after(const View& view, const Id& id) {
  auto next = std::ranges::find_if(view.successors, [&](const Position& p) { return p.id != id; });
  return next == view.successors.end() ? view.self : *next;
}

}  // namespace

Error no_node_answers(const Endpoint& at, const Error& cause) {
  return {cause.code, fmt::format("no node answers at {}: check the address, and that the node is running ({})",
                                  at.text(), cause.context)};
}

bool Ring::is_alone() const {
  return std::ranges::all_of(members(), [this](const View& view) {
    return std::ranges::all_of(view.successors, [this](const Position& successor) { return is_self(successor.node); });
  });
}

awaitable<Result<void>> Ring::join(std::vector<Endpoint> via, std::function<bool()> is_interrupted) {
  Time deadline = runtime_.now() + config_.join_for;
  for (auto timeout = config_.call_timeout;; timeout *= 2) {
    auto seeds = co_await introduce(via, deadline, timeout);
    if (seeds) {
      const auto entered = co_await enter(*std::move(seeds), deadline);
      // The ring has answered, so it is only busy, unless it cannot call this node back.
      const auto code = entered.code();
      if (!is_interrupted || (code != Errc::busy && code != Errc::unavailable && code != Errc::timed_out))
        co_return entered;
      if (is_interrupted()) co_return Error{Errc::cancelled, "the node was stopped before it had joined its ring"};
      spdlog::error(
          "this node has not joined its ring yet, and keeps trying. Check that it and every other node can "
          "connect to each other ({})",
          entered.error().text());
      deadline = runtime_.now() + config_.join_for;
      timeout = config_.call_timeout / 2;
      continue;
    }
    const bool silent = seeds.code() == Errc::timed_out || seeds.code() == Errc::unreachable;
    if (!silent || timeout >= kJoinTimeoutMax) co_return std::move(seeds).error();
  }
}

awaitable<Result<void>> Ring::resume(std::vector<Endpoint> via, std::function<bool()> is_interrupted) {
  doors_ = via;
  if (!via.empty()) {
    auto named = co_await introduce(via, runtime_.now(), config_.call_timeout);
    const auto code = named.code();
    if (code == Errc::wrong_ring || code == Errc::not_permitted || code == Errc::cancelled)
      co_return std::move(named).error();
  }
  for (const auto& peer : peers_.list())
    if (via.size() < kResumePeersMax) via.push_back(peer.at);
  Time deadline = runtime_.now() + config_.join_for;
  while (!via.empty()) {
    auto seeds = co_await introduce(via, runtime_.now() + kResumeFor, config_.call_timeout);
    // Whoever is refused by all would else found a ring of his own.
    if (seeds.code() == Errc::cancelled || seeds.code() == Errc::not_permitted) co_return std::move(seeds).error();
    // In part in the ring, we are the way into it for the rest of our positions.
    if (!seeds && members().empty()) break;
    // Whoever let us in may be gone, and all others in our place: then nobody is in the ring. Ask again soon.
    auto entered = co_await enter(seeds.value_or(via), std::min(deadline, runtime_.now() + kResumeFor));
    if (entered || entered.code() == Errc::cancelled || entered.code() == Errc::invalid) co_return entered;
    if (is_interrupted && is_interrupted())
      co_return Error{Errc::cancelled, "the node was stopped before it had rejoined its ring"};
    if (runtime_.now() < deadline) continue;
    if (entered.code() != Errc::busy && entered.code() != Errc::unavailable) co_return entered;
    spdlog::error(
        "this node has not rejoined its ring yet, and keeps trying. Check that it can connect to every other node ({})",
        entered.error().text());
    deadline = runtime_.now() + config_.join_for;
  }
  create();
  start();
  co_return Result<void>();
}

// All nodes may have moved, and the one that was named may have been slower to start than this one was to wait for it.
// Nobody else knows where it is.
awaitable<void> Ring::try_doors() {
  for (const auto& door : std::vector<Endpoint>(doors_)) {
    const auto told = co_await ask_ring_info(door, config_.call_timeout);
    if (told || told.code() == Errc::wrong_ring) std::erase(doors_, door);
  }
}

awaitable<Result<std::vector<Endpoint>>> Ring::introduce(std::vector<Endpoint> via, Time deadline, Duration timeout) {
  for (;;) {
    Error first{Errc::invalid, "no node to join through"};
    bool busy = false;
    for (const Endpoint& at : via) {
      auto seeds = co_await ask_ring_info(at, timeout);
      if (seeds) co_return seeds;
      busy = busy || seeds.code() == Errc::busy;
      // Of several complaints, the one about a node that answered helps most.
      if (first.code == Errc::invalid || first.code == Errc::unreachable) first = std::move(seeds).error();
    }
    if (!busy || runtime_.now() >= deadline) co_return first;
    co_await runtime_.sleep(runtime_.jitter(config_.stabilize_every / 4));
  }
}

awaitable<Result<std::vector<Endpoint>>> Ring::ask_ring_info(Endpoint at, Duration timeout) {
  Request message{request(), {}};
  *message.header.mutable_ring_info()->mutable_joiner() = config_.self;
  auto called = co_await transport_.call(at, std::move(message), timeout);
  auto reply = answered(std::move(called));
  if (reply && reply->header.has_ring_info()) co_return learn_ring(reply->header.ring_info(), at);
  Error error = reply ? Error{Errc::bad_message, ""} : reply.error();
  if (error.code == Errc::unreachable || error.code == Errc::timed_out) error = no_node_answers(at, error);
  if (error.code == Errc::bad_message)
    error.context = fmt::format("the program at {} is not a ChordFS node ({})", at.text(), error.context);
  co_return error;
}

Result<std::vector<Endpoint>> Ring::learn_ring(const wire::RingInfo& info, const Endpoint& at) {
  Uuid ring, node;
  Endpoint self;
  if (!Uuid::parse(info.ring(), ring) || ring.empty() || info.arc_bits() > ArcMap::kBitsMax || info.positions() == 0 ||
      info.positions() > kPositionsMax || info.replicas() > kReplicasMax || !parse(info.self(), node, self))
    return Error{Errc::bad_message,
                 "the node at " + at.text() + " sent a malformed reply when asked for its ring's ID and settings"};
  if (!ring_.empty() && ring != ring_)
    return Error{Errc::wrong_ring, fmt::format("{} belongs to ring {}, but this node belongs to ring {}", at.text(),
                                               ring.brief(), ring_.brief())};
  // Positions once made stay: a second join after an error is into the same ring.
  ring_ = ring;
  config_.arc_bits = static_cast<int>(info.arc_bits());
  config_.relaxed = info.relaxed();
  // The other node may have missed a change. One that this node has missed, it learns from the ring's settings.
  if (config_.replicas == 0) config_.replicas = static_cast<int>(info.replicas());
  config_.level = std::max(config_.level, info.level());
  config_.admission = std::max(config_.admission, info.admission());
  if (slots_.empty()) config_.positions = static_cast<int>(info.positions());
  met(node, self);
  std::vector<Endpoint> seeds{at};
  for (const auto& peer : info.peers()) {
    if (!parse(peer, node, self) || node == node_) continue;
    peers_.heard_of(node, self);
    seeds.push_back(self);
  }
  return seeds;
}

awaitable<Result<void>> Ring::enter(std::vector<Endpoint> seeds, Time deadline) {
  make_slots();
  start();
  co_await meet_everybody();
  for (std::size_t i = 0; i < slots_.size();) {
    Slot& slot = *slots_[i];
    if (slot.state.standing() == RingState::Standing::left)
      co_return Error{Errc::invalid, "this node has permanently left the ring"};
    if (slot.state.member()) {
      ++i;
      continue;
    }
    auto inserted = co_await insert(slot, seeds);
    if (inserted) continue;
    if (tasks_.stopping()) co_return Error{Errc::cancelled, "join"};
    if (runtime_.now() >= deadline) co_return inserted;
    co_await runtime_.sleep(runtime_.jitter(config_.stabilize_every / 10));
  }
  co_return Result<void>();
}

// Small-ring mode: every member is to know all others, so that whoever is left can find whoever else is. To ask for the
// ring is to introduce oneself, and the answer names those whom that member has met.
awaitable<void> Ring::meet_everybody() {
  std::set<Uuid> met;
  for (bool more = true; more;) {
    more = false;
    for (const Peers::Peer& peer : peers_.list()) {
      if (met.size() == kIntroductionsMax) co_return;
      if (!met.insert(peer.node).second) continue;
      more = true;
      // One that does not answer now is known from now on, and merging asks it again and again.
      std::ignore = co_await ask_ring_info(peer.at, config_.call_timeout);
    }
  }
}

awaitable<Result<void>> Ring::insert(Slot& slot, std::vector<Endpoint> seeds) {
  Id id = slot.state.self().id;
  slot.answered.clear();
  CO_TRY(View before, co_await find_predecessor(slot, std::move(seeds)));
  CO_TRY(before, co_await walk_forward(slot, std::move(before)));

  // before · (id) · next. Alone, `before` is its own successor.
  const Position next = next_after(before, id);
  Heard heard = co_await ask(slot, next);
  // Before we follow one that we found dead, `before` must have dropped it, too: it may be back by then.
  if (heard.kind == Heard::Kind::dead) hint(before.self, slot.state.self());
  if (heard.kind != Heard::Kind::member) co_return in_flux(id);
  // What `before` said is old by now, and the proof's join is atomic: it must still have nobody in between.
  auto again = next.id == before.self.id ? heard : co_await ask(slot, before.self);
  if (again.kind != Heard::Kind::member || next_after(again.view, id).id != next.id) co_return in_flux(id);
  adopted(slot, before.self);
  adopted(slot, heard.view.self);
  slot.state.join(before.self, heard.view);
  changed();
  notify(heard.view.self, slot.state.self());
  poke(slot);
  co_return Result<void>();
}

awaitable<Result<View>> Ring::find_predecessor(Slot& slot, std::vector<Endpoint> seeds) {
  const Id id = slot.state.self().id;
  CO_TRY(Found found, co_await look_up(id, std::move(seeds)));
  Heard heard{Heard::Kind::dead, {}};
  for (const Position& owner : found.positions) {
    // Ourselves, if we restarted before the others noticed: passed over, whoever follows tells of the predecessor.
    if (owner.id == id) continue;
    heard = co_await ask(slot, owner);
    if (heard.kind == Heard::Kind::busy) co_return in_flux(id);
    if (heard.kind == Heard::Kind::member) break;
  }
  // Backwards, for there may be some between us and the owner that the lookup did not know.
  for (std::size_t i = 0; i < kWalkMax && heard.kind == Heard::Kind::member; ++i) {
    View view = std::move(heard.view);
    if (view.predecessor.id == view.self.id) co_return view;
    bool arrived = between(view.predecessor.id, id, view.self.id);
    heard = co_await ask(slot, view.predecessor);
    if (arrived && heard.kind == Heard::Kind::member) co_return std::move(heard.view);
    if (view.predecessor.id == id) break;
  }
  co_return in_flux(id);
}

awaitable<Result<View>> Ring::walk_forward(Slot& slot, View from) {
  const Id id = slot.state.self().id;
  for (std::size_t i = 0; i < kWalkMax; ++i) {
    // Positions of our own that are in already may be closer, and not yet known there.
    for (const auto& own : slots_)
      if (own->state.member() && between(from.self.id, own->state.self().id, id)) from = own->state.view();
    auto next = std::ranges::find_if(from.successors, [&](const Position& p) { return p.id != id; });
    if (next == from.successors.end() || !between(from.self.id, next->id, id)) co_return from;
    Heard heard = co_await ask(slot, *next);
    if (heard.kind != Heard::Kind::member) break;
    from = std::move(heard.view);
  }
  co_return in_flux(id);
}

awaitable<Result<void>> Ring::leave() {
  CHECK(started_);
  for (auto& slot : slots_) {
    Notice notice{.kind = Notice::Kind::depart};
    OneShot<Nothing> done = notice.done;
    push(*slot, std::move(notice));
    // Its other operations come first: each is bounded by a few timeouts.
    while (slot->state.standing() == RingState::Standing::member && !tasks_.stopping())
      co_await done.wait_for(runtime_, config_.call_timeout);
    if (tasks_.stopping()) co_return Error{Errc::cancelled, "the node was stopped while it was leaving the ring"};
    if (!slot->state.member()) slot->state.leave();
  }
  co_return Result<void>();
}

awaitable<void> Ring::depart(Slot& slot) {
  View view = slot.state.view();
  slot.state.leave();
  changed();
  wire::LeaveNotice notice;
  *notice.mutable_leaver() = to_wire(view.self);
  *notice.mutable_predecessor() = to_wire(view.predecessor);
  for (const Position& p : view.successors) *notice.add_successors() = to_wire(p);
  answer_leave(notice);  // Our own other positions.
  co_await send_leave({view.predecessor}, notice);
  co_await send_leave(view.successors, notice);
}

awaitable<void> Ring::send_leave(std::vector<Position> to, wire::LeaveNotice notice) {
  for (std::size_t i = 0; i < std::min(to.size(), kLeaveTellsMax); ++i) {
    if (to[i].node == node_) {
      if (Slot* own = slot_of(to[i]); own && own->state.member()) co_return;
      continue;
    }
    Request message{request(), {}};
    *message.header.mutable_leave_notice() = notice;
    auto called = co_await transport_.call(to[i].at, std::move(message), config_.call_timeout);
    if (answered(std::move(called))) co_return;
  }
}

}  // namespace chordfs
