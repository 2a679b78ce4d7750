#include "daemon/node/decommission.h"

#include <spdlog/spdlog.h>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/cluster/safety.h"

namespace chordfs {

namespace {

/// The last answers to `chordfs leave` go out before the process ends.
constexpr Duration kFarewell = 2s;
constexpr Duration kLookAtLeaveEvery = 100ms;
constexpr std::string_view kForcedLeave = "forced";

}  // namespace

Decommission::Decommission(Parts parts, wire::Peer self, std::function<void()> ended)
    : parts_(parts),
      runtime_(parts.client.runtime()),
      self_(std::move(self)),
      ended_(std::move(ended)),
      tasks_(runtime_) {}

awaitable<Result<void>> Decommission::load() {
  const auto stored = std::make_shared<std::optional<std::string>>();
  CO_TRY_VOID(co_await parts_.store.records().read(
      [stored](const RecordView& view) { *stored = view.get(keys::node("leave")); }));
  if (!*stored) co_return Result<void>();
  CO_TRY(const auto how, open_record(keys::node("leave"), **stored));
  REACHED("node goes on leaving after a restart");
  apply(how == kForcedLeave ? Leave::forced : Leave::keeps_voters);
  co_return Result<void>();
}

awaitable<void> Decommission::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<Result<void>> Decommission::check() {
  // What this node remembers of the others may be seconds old, and they may have left meanwhile.
  ++checks_;
  const AtEnd decided([this] { --checks_; });
  CO_TRY(const auto statuses, co_await parts_.client.walk_with_placement());
  auto before = ClusterMap::of(statuses);
  if (before.find(self_.node()) == nullptr) before.nodes.push_back({.identity = self_.node()});
  // Whatever has happened to its disks, other nodes must take what this one holds.
  auto& self = *before.find(self_.node());
  self.state = ClusterNode::State::in;
  self.answers = true;
  for (const auto& tag : parts_.blocks.tags_in_use()) {
    auto found = std::ranges::find(self.tags, tag, &wire::TagSpace::tag);
    auto& space = found == self.tags.end() ? *self.tags.Add() : *found;
    space.set_tag(tag);
    space.set_weight(std::max<std::uint64_t>(space.weight(), 1));
  }
  auto after = before;
  after.find(self_.node())->state = ClusterNode::State::leaving;
  // Until the ring is upgraded, nodes may not know their weights.
  co_return check_shrinking(before, after,
                            parts_.blocks.is_upgraded() ? StoredBytes::of(after, statuses) : StoredBytes());
}

void Decommission::apply(Leave how) {
  how_ = how;
  parts_.ring.say_leaving(is_leaving());
  parts_.blocks.set_leave(how);
  parts_.arcs.leave(how);
  decided_.notify_all();
}

/// The caller has one_decision_.
awaitable<Result<void>> Decommission::decide(Leave how) {
  if ((how == how_ && is_stored_) || is_final_) co_return Result<void>();
  const auto key = keys::node("leave");
  Batch batch;
  if (how == Leave::no)
    batch.erase(key);
  else
    batch.put(key, seal_record(key, std::string(how == Leave::forced ? kForcedLeave : "")));
  // A node whose disk is full to the last byte must be able to leave.
  const auto stored = co_await parts_.store.records().commit(std::move(batch), Sync::yes);
  if (!stored && (stored.code() != Errc::disk_full || how == Leave::no)) co_return stored;
  is_stored_ = stored.has_value();
  if (how == Leave::no)
    spdlog::info("the leave is cancelled: this node stays in the ring");
  else if (!is_leaving())
    spdlog::info("leaving the ring: {} arcs to hand over", parts_.arcs.all().size());
  apply(how);
  co_return Result<void>();
}

awaitable<Result<Reply>> Decommission::answer(wire::LeaveRequest request) {
  if (request.step() == wire::LeaveRequest::CANCEL) {
    ++epoch_;
    const auto turn = co_await one_decision_.acquire();
    if (is_final_) co_return Error{Errc::invalid, "the node has handed everything over already: let it join again"};
    REACHED_IF(is_leaving(), "leave is cancelled");
    CO_TRY_VOID(co_await decide(Leave::no));
  } else if (request.step() == wire::LeaveRequest::BEGIN) {
    const auto epoch = epoch_;
    if (request.epoch() != 0 && request.epoch() != epoch)
      co_return Error{Errc::stale, "the leave was cancelled meanwhile, or the node has restarted: see chordfs status"};
    if (!is_leaving()) {
      if (parts_.ring.is_alone())
        co_return Error{Errc::not_permitted,
                        "the last node cannot leave, because no other node could take its files. Stop it instead"};
      if (const auto allowed = co_await check();
          !allowed && !is_leaving() && !(request.force() && allowed.code() == Errc::not_permitted))
        co_return allowed.error();
    }
    // A leave that waits for a node to take its arcs can still be forced.
    const auto turn = co_await one_decision_.acquire();
    if (epoch == epoch_) {
      const auto how = request.force() ? Leave::forced : std::max(how_, Leave::keeps_voters);
      CO_TRY_VOID(co_await decide(how));
    }
  }
  Reply reply;
  auto& progress = *reply.header.mutable_leave();
  progress.set_arcs_left(static_cast<std::uint32_t>(parts_.arcs.parts_left()));
  progress.set_bytes_left(parts_.store.usage().bytes);
  progress.set_done(has_left_);
  progress.set_obstacle(parts_.blocks.leave_obstacle());
  progress.set_stays(!is_leaving());
  co_return reply;
}

awaitable<void> Decommission::leave_when_empty() {
  while (!is_final_) {
    while (!is_leaving()) co_await decided_.wait();
    co_await runtime_.sleep(kLookAtLeaveEvery);
    const auto turn = co_await one_decision_.acquire();
    if (!is_stored_) std::ignore = co_await decide(how_);
    is_final_ = is_leaving() && parts_.arcs.parts_left() == 0 && parts_.blocks.has_handed_over();
  }
  co_await parts_.blocks.say_farewell();
  if (auto gone = co_await parts_.ring.leave(); !gone)
    spdlog::warn("cannot notify the neighbouring nodes that this node is leaving: {}", gone.error().text());
  // What is left of these directories is a new node's.
  std::ignore = parts_.store.disks().set_owner({});
  co_await parts_.store.disks().write_owner();
  Batch batch;
  batch.erase_range("n", "o");
  std::ignore = co_await parts_.store.records().commit(std::move(batch), Sync::yes);
  has_left_ = true;
  spdlog::info("left the ring; all replicas were moved to other nodes");
  co_await runtime_.sleep(kFarewell);
  ended_();
}

}  // namespace chordfs
