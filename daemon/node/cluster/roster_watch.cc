#include "daemon/node/cluster/roster_watch.h"

#include <algorithm>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/placement_table.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr Duration kHeartbeatPeriodMax = 3s, kHeartbeatPauseMin = 100ms, kHeartbeatRetry = 400ms;
/// `df` shows what heartbeats say, so a node whose free space changes sends them more often, unless the ring is large.
constexpr Duration kSpaceLookEvery = 400ms, kSpaceLookPerNode = 10ms;
constexpr std::uint64_t kSpaceToleranceMin = 1U << 20, kSpaceToleranceShare = 100'000;
}  // namespace

RosterWatch::RosterWatch(RingClient& client, RingClock& clock, Disk& disk, Duration evict_after, Hooks hooks)
    : client_(client),
      clock_(clock),
      disk_(disk),
      period_(std::min(evict_after / 3, kHeartbeatPeriodMax)),
      hooks_(std::move(hooks)),
      run_(client.runtime().random()),
      tasks_(client.runtime()) {}

awaitable<void> RosterWatch::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

/// A data directory that has left its ring may join another.
void RosterWatch::start() {
  has_space_.set();
  tasks_.spawn("send heartbeats", run());
}

std::string RosterWatch::key() const {
  return keys::node("roster " + client_.ring().hex());
}

awaitable<void> RosterWatch::load() {
  const auto stored = std::make_shared<std::optional<std::string>>();
  std::ignore = co_await disk_.read([stored, key = key()](const RecordView& view) { *stored = view.get(key); });
  if (!*stored) co_return;
  const auto text = open_record(key(), **stored);
  wire::Roster roster;
  if (!text || !roster.ParseFromArray(text->data(), static_cast<int>(text->size()))) co_return;
  saved_ = roster.number();
  take(std::move(roster));
}

awaitable<void> RosterWatch::save() {
  Batch batch;
  batch.put(key(), seal_record(key(), roster_.SerializeAsString()));
  std::ignore = co_await disk_.commit(std::move(batch), Sync::no);
}

void RosterWatch::take(wire::Roster roster) {
  roster_ = std::move(roster);
  maintenance_until_.clear();
  for (const auto& listed : roster_.nodes())
    if (Uuid node; listed.maintenance_until() != 0 && Uuid::parse(listed.peer().node(), node))
      maintenance_until_[node] = listed.maintenance_until();
  lacks_capacity_ = ClusterMap::of(roster_, 0).lacks_capacity();
  hooks_.changed();
}

bool RosterWatch::is_current() const {
  return roster_.number() != 0 && client_.runtime().now() < answered_at_ + 3 * kHeartbeatPeriodMax;
}

bool RosterWatch::is_in_maintenance(const Uuid& node) const {
  const auto found = maintenance_until_.find(node);
  // Without arc 0 nobody would take it out of the roster.
  return found != maintenance_until_.end() && clock_.earliest() < found->second;
}

bool RosterWatch::is_out(const Uuid& node) const {
  const auto* listed = find_in_roster(roster_, node.bytes());
  return listed != nullptr && listed->state() == wire::Roster::OUT;
}

awaitable<Result<void>> RosterWatch::begin_maintenance(std::chrono::seconds time, Duration deadline) {
  wire::MaintenanceRequest wanted;
  wanted.add_nodes(hooks_.self().peer().node());
  wanted.set_seconds(static_cast<std::uint32_t>(time.count()));
  wanted.set_keeps_longer(true);
  CO_TRY(auto roster, co_await set_maintenance(client_, std::move(wanted), deadline));
  take(std::move(roster));
  co_return Result<void>();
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
  beat.mutable_self()->set_run(run_);
  auto nearly_full = hooks_.nearly_full();
  beat.set_is_nearly_full(nearly_full[kDefaultClass]);
  beat.set_nearly_full_classes(static_cast<std::uint32_t>(nearly_full.reset(kDefaultClass).to_ulong()));
  beat.set_known(roster_.number());
  beat.set_period(wire::milliseconds_of(period_));
  std::erase_if(mentioned_, [this](const auto& one) { return find_in_roster(roster_, one.first) != nullptr; });
  for (const auto& [identity, peer] : mentioned_) *beat.add_others() = peer;
  for (const auto& node : roster_.nodes()) {
    const auto& identity = node.peer().node();
    if (node.state() == wire::Roster::FORGOTTEN && !node.is_reported()) to_forget_.erase(identity);
    Uuid parsed;
    const bool is_to_fence =
        node.state() != wire::Roster::FORGOTTEN && Uuid::parse(identity, parsed) && hooks_.is_fenced(parsed);
    if (is_to_fence) beat.add_fenced(identity);
    if (is_to_fence || to_forget_.contains(identity)) beat.add_forgotten(identity);
  }
  return beat;
}

bool RosterWatch::is_up_to_date() {
  const auto beat = next_heartbeat();
  const auto* listed = find_in_roster(roster_, beat.self().peer().node());
  return listed != nullptr && listed->state() == beat.self().state() && beat.forgotten().empty();
}

bool RosterWatch::has_space_changed() const {
  const auto space = hooks_.space();
  const auto differs = [&](std::uint64_t one, std::uint64_t other) {
    return std::max(one, other) - std::min(one, other) >
           std::max(kSpaceToleranceMin, space.total() / kSpaceToleranceShare);
  };
  const auto is_same_tag = [&](const wire::TagSpace& one, const wire::TagSpace& other) {
    return one.tag() == other.tag() && !differs(one.free(), other.free());
  };
  if (!std::ranges::equal(space.classes(), told_space_.classes(), {}, has_blocks, has_blocks) ||
      (!space.classes().empty() && !std::ranges::equal(space.tags(), told_space_.tags(), is_same_tag)))
    return true;
  return differs(space.total(), told_space_.total()) || differs(space.free(), told_space_.free()) ||
         differs(space.trash_bytes(), told_space_.trash_bytes());
}

awaitable<void> RosterWatch::send_heartbeat(OneShot<Result<Reply>> done) {
  Request request;
  *request.header.mutable_heartbeat() = next_heartbeat();
  *request.header.mutable_heartbeat()->mutable_space() = told_space_ = hooks_.space();
  done.set(co_await client_.call_arc(0, std::move(request)));
}

awaitable<void> RosterWatch::run() {
  auto& runtime = client_.runtime();
  for (;;) {
    is_hurried_ = false;
    // A lost request must not hold up the next heartbeat for as long as a call may take: the node would count as out.
    const auto began = runtime.now();
    const auto known = roster_.number();
    const OneShot<Result<Reply>> done;
    tasks_.spawn("send a heartbeat", send_heartbeat(done));
    auto answer = co_await done.wait_for(runtime, timeout_.get());
    if (!answer || answer->has_value()) timeout_.observe(runtime.now() - began);
    auto reply = std::move(answer).value_or(Error{Errc::timed_out, "arc 0, which lists the nodes, does not answer"});
    // After `chordfs recover` arc 0 may have a lower number, but a reply that was overtaken must not count.
    if (reply && reply->header.has_heartbeat() &&
        (roster_.number() == known || reply->header.heartbeat().number() > roster_.number()))
      take(std::move(*reply->header.mutable_heartbeat()));
    if (reply) answered_at_ = runtime.now();
    // Silence says nothing about space, and must not have the trash purged.
    if (reply)
      has_space_ = ClassSet(~reply->header.classes_without_space()).set(kDefaultClass, reply->header.has_space());
    if (std::exchange(saved_, roster_.number()) != roster_.number()) tasks_.spawn("store the roster", save());

    co_await runtime.sleep(kHeartbeatPauseMin);
    const auto pause =
        reply && is_up_to_date() && hooks_.nearly_full().none() ? period_ : std::min(period_, kHeartbeatRetry);
    const auto look_every = std::max<Duration>(kSpaceLookEvery, roster_.nodes_size() * kSpaceLookPerNode);
    for (const auto until = runtime.now() + runtime.jitter(pause - kHeartbeatPauseMin);
         !is_hurried_ && runtime.now() < until;) {
      co_await wake_.wait_for(runtime, std::min(look_every, until - runtime.now()));
      if (has_space_changed()) break;
    }
  }
}

}  // namespace chordfs
