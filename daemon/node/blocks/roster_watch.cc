#include "daemon/node/blocks/roster_watch.h"

#include <algorithm>

#include "proto/wire/placement_table.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr Duration kHeartbeatPeriodMax = 3s, kHeartbeatPauseMin = 100ms, kHeartbeatRetry = 400ms;
}

RosterWatch::RosterWatch(RingClient& client, Duration evict_after, Hooks hooks)
    : client_(client),
      period_(std::min(evict_after / 3, kHeartbeatPeriodMax)),
      hooks_(std::move(hooks)),
      tasks_(client.runtime()) {}

awaitable<void> RosterWatch::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void RosterWatch::heard(std::uint64_t number) {
  if (number <= std::max(highest_, roster_.number())) return;
  highest_ = number;
  hurry();
}

void RosterWatch::hurry() {
  is_hurried_ = true;
  wake_.notify_all();
}

void RosterWatch::mention(const wire::Peer& node) {
  mentioned_.try_emplace(node.node(), node);
}

void RosterWatch::forget(const Uuid& node) {
  to_forget_.insert(node.bytes());
  hurry();
}

wire::Heartbeat RosterWatch::next_heartbeat() {
  wire::Heartbeat beat;
  *beat.mutable_self() = hooks_.self();
  beat.set_known(roster_.number());
  beat.set_period(wire::milliseconds_of(period_));
  std::erase_if(mentioned_, [this](const auto& one) { return find_in_roster(roster_, one.first) != nullptr; });
  for (const auto& [identity, peer] : mentioned_) *beat.add_others() = peer;
  for (const auto& node : roster_.nodes()) {
    const auto& identity = node.peer().node();
    if (node.state() == wire::Roster::FORGOTTEN)
      to_forget_.erase(identity);
    else if (Uuid parsed; to_forget_.contains(identity) || (Uuid::parse(identity, parsed) && hooks_.is_fenced(parsed)))
      beat.add_forgotten(identity);
  }
  return beat;
}

bool RosterWatch::is_up_to_date() {
  const auto beat = next_heartbeat();
  const auto* listed = find_in_roster(roster_, beat.self().peer().node());
  return listed != nullptr && listed->state() == beat.self().state() && beat.forgotten().empty();
}

awaitable<void> RosterWatch::send_heartbeat(OneShot<Result<Reply>> done) {
  Request request;
  *request.header.mutable_heartbeat() = next_heartbeat();
  done.set(co_await client_.call_arc(0, std::move(request)));
}

awaitable<void> RosterWatch::run() {
  auto& runtime = client_.runtime();
  for (;;) {
    is_hurried_ = false;
    // A lost request must not hold up the next heartbeat for as long as a call may take: the node would count as out.
    const auto began = runtime.now();
    const OneShot<Result<Reply>> done;
    tasks_.spawn("send a heartbeat", send_heartbeat(done));
    auto answer = co_await done.wait_for(runtime, timeout_.get());
    if (!answer || answer->has_value()) timeout_.observe(runtime.now() - began);
    auto reply = std::move(answer).value_or(Error{Errc::timed_out, "arc 0, which lists the nodes, does not answer"});
    if (reply && reply->header.has_heartbeat()) roster_ = std::move(*reply->header.mutable_heartbeat());
    co_await runtime.sleep(kHeartbeatPauseMin);
    const auto pause = reply && is_up_to_date() ? period_ : std::min(period_, kHeartbeatRetry);
    if (!is_hurried_) co_await wake_.wait_for(runtime, runtime.jitter(pause - kHeartbeatPauseMin));
  }
}

}  // namespace chordfs
