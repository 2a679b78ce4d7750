#include "daemon/node/cluster/roster_keeper.h"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/node/cluster/eviction.h"
#include "daemon/node/shared/propose.h"
#include "proto/base/reached.h"
#include "proto/client/position.h"
#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/placement_table.h"
#include "proto/wire/settings.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr Duration kRosterStep = 250ms, kReweighAfter = 5s, kCheckReachableEvery = 30s;
/// The node has missed two heartbeats.
constexpr Duration kSpaceOutdatedAfter = 7s;
/// By then every arc has removed the node from its table.
constexpr Duration kForgottenKeptFor = std::chrono::hours(7 * 24);
constexpr std::uint64_t kWeightTolerancePercent = 3, kWeightToleranceMin = 1U << 20;

bool is_valid(const wire::Peer& peer) {
  Uuid node;
  Endpoint at;
  return parse(peer, node, at);
}

bool is_present(const wire::Roster::Node& node) {
  return node.state() == wire::Roster::IN || node.state() == wire::Roster::LEAVING;
}

/// A delayed heartbeat must not bring back a forgotten node. One that still runs gets the roster in the reply.
bool may_be_delayed(const wire::Roster::Node& sender, std::uint64_t known, const wire::Roster& roster) {
  return sender.state() == wire::Roster::FORGOTTEN && known != roster.number();
}
}  // namespace

RosterKeeper::RosterKeeper(Runtime& runtime, RingClock& clock, Arcs& arcs, PeerHealth& health,
                           const SettingsWatch& settings, std::function<int()> replicas, Duration evict_after,
                           std::function<void(const wire::Roster&)> changed)
    : runtime_(runtime),
      clock_(clock),
      arcs_(arcs),
      health_(health),
      settings_(settings),
      replicas_(std::move(replicas)),
      evict_after_(evict_after),
      tell_(std::move(changed)),
      tasks_(runtime) {}

awaitable<void> RosterKeeper::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<Result<Reply>> RosterKeeper::heartbeat(wire::Heartbeat beat) {
  if (!arcs_.leads(0)) co_return arcs_.not_owner(0);
  if (!is_valid(beat.self().peer()) || !wire::Roster::State_IsValid(beat.self().state()))
    co_return Error{Errc::bad_message, "malformed heartbeat: the sender is missing"};
  const auto& sender = beat.self().peer().node();
  auto& heard = heard_[sender];
  if (heard.report && endpoint_of(heard.report->peer()) != endpoint_of(beat.self().peer())) heard.reach = {};
  heard = {.report = beat.self(),
           .known = beat.known(),
           .silence = {},
           .period = wire::from_milliseconds(beat.period()),
           .nearly_full = ClassSet(beat.nearly_full_classes()).set(kDefaultClass, beat.is_nearly_full()),
           .has_returned = heard.has_returned || heard.silence >= std::max(kAwayAfter, 3 * heard.period),
           .reach = heard.reach};
  if (beat.space().total() > 0) heard.space = beat.space();
  const auto* listed = roster_ ? find_in_roster(*roster_, sender) : nullptr;
  const auto replaces_sender = [&](const auto& node) { return node.replaces() == sender; };
  if (roster_ && std::ranges::any_of(roster_->nodes(), replaces_sender) &&
      (listed == nullptr || !may_be_delayed(*listed, beat.known(), *roster_)))
    not_replaced_.insert(sender);
  for (const auto& other : beat.others())
    if (is_valid(other)) mentioned_[other.node()] = other;
  to_forget_.insert(beat.forgotten().begin(), beat.forgotten().end());
  to_fence_.insert(beat.fenced().begin(), beat.fenced().end());

  if (listed == nullptr || listed->state() != beat.self().state() || listed->run() != beat.self().run() ||
      !to_forget_.empty()) {
    wake_.notify_all();
    co_await changed_.wait_for(runtime_, kAnswerWithin / 2);
  }
  Reply reply;
  if (roster_ && roster_->number() != beat.known()) *reply.header.mutable_heartbeat() = *roster_;
  reply.header.set_has_space(!without_space_[kDefaultClass]);
  reply.header.set_classes_without_space(
      static_cast<std::uint32_t>(ClassSet(without_space_).reset(kDefaultClass).to_ulong()));
  co_return reply;
}

awaitable<Result<Reply>> RosterKeeper::set_maintenance(wire::MaintenanceRequest request) {
  if (std::chrono::seconds(request.seconds()) > kMaintenanceMax)
    co_return Error{Errc::invalid, "a maintenance can last for at most 7 days"};
  const auto turn = co_await one_change_.acquire();
  const auto arc = arcs_.find(0);
  if (!arc || !arc->leads()) co_return arcs_.not_owner(0);
  if (!roster_ || term_ != arc->raft->term()) co_return Error{Errc::busy, "the list of nodes is not ready yet"};
  if (request.roster() != 0 && request.roster() != roster_->number())
    co_return Error{Errc::stale, "the list of nodes has changed during the check: try again"};

  auto next = *roster_;
  const auto until =
      request.seconds() == 0 ? 0 : clock_.latest() + Duration(std::chrono::seconds(request.seconds())).count();
  for (const auto& identity : request.nodes()) {
    const auto node = std::ranges::find_if(*next.mutable_nodes(),
                                           [&](const auto& listed) { return listed.peer().node() == identity; });
    if (node == next.mutable_nodes()->end() || (until != 0 && !is_present(*node)))
      co_return Error{Errc::not_found, fmt::format("node {} is evicted already, or is not in the ring", hex(identity))};
    node->set_maintenance_until(request.keeps_longer() ? std::max(until, node->maintenance_until()) : until);
    // A restart before this request must not end the maintenance.
    if (const auto* report = report_of(*node)) node->set_run(report->run());
    heard_[identity].has_returned = false;
  }
  if (const auto done = co_await commit(std::move(next)); !done) {
    roster_.reset();
    co_return done.code() == Errc::stale ? Error{Errc::busy, done.error().context} : done.error();
  }
  Reply reply;
  *reply.header.mutable_heartbeat() = *roster_;
  co_return reply;
}

Result<Reply> RosterKeeper::space(ClassNumber number) const {
  if (!arcs_.leads(0)) return arcs_.not_owner(0);
  const Error unknown{Errc::not_supported, "some nodes have not reported their free space yet"};
  if (!roster_ || term_ != arcs_.find(0)->raft->term()) return unknown;
  std::vector<wire::Status> nodes;
  for (const auto& node : roster_->nodes()) {
    const auto heard = heard_.find(node.peer().node());
    if (!is_present(node) || heard == heard_.end() || heard->second.silence >= kSpaceOutdatedAfter) continue;
    const auto& space = heard->second.space;
    if (!space) return unknown;
    auto& status = nodes.emplace_back();
    *status.mutable_peer() = node.peer();
    status.set_host(node.host());
    status.set_zone(node.zone());
    status.set_replicas(roster_->replicas());
    status.set_disk_total(space->total());
    status.set_disk_free(space->free());
    status.set_trash_bytes(space->trash_bytes());
    status.mutable_blocks()->set_layout(roster_->layout());
    *status.mutable_blocks()->mutable_disks() = space->disks();
    *status.mutable_blocks()->mutable_tags() = space->tags();
    *status.mutable_blocks()->mutable_usage() = space->classes();
  }
  if (nodes.empty()) return unknown;
  nodes.front().mutable_blocks()->set_classes_roster(roster_->number());
  *nodes.front().mutable_blocks()->mutable_classes() = roster_->classes();
  const auto sum = space_of(nodes, number);
  Reply reply;
  reply.header.mutable_ring_space()->set_total(sum.bytes_total);
  reply.header.mutable_ring_space()->set_free(sum.bytes_free);
  return reply;
}

awaitable<void> RosterKeeper::run() {
  for (auto counted_at = runtime_.now();; co_await wake_.wait_for(runtime_, kRosterStep)) {
    const auto passed = std::min(runtime_.now() - std::exchange(counted_at, runtime_.now()), 2 * kRosterStep);
    for (auto& [node, heard] : heard_) heard.silence += passed;
    check_reachability(passed);
    const auto turn = co_await one_change_.acquire();
    if (!co_await step()) roster_.reset();
  }
}

/// A firewall may let a node's own connections out, and none in. Its replicas are then of no use to anybody.
void RosterKeeper::check_reachability(Duration passed) {
  for (auto& [node, heard] : heard_) {
    auto& reach = heard.reach;
    if (heard.silence >= std::max(kAwayAfter, 3 * heard.period)) {
      reach = {};
      continue;
    }
    if (!heard.report) continue;
    const auto at = endpoint_of(heard.report->peer());
    const bool is_silent = health_.silent_for(heard.report->peer()).has_value();
    reach.unreachable = is_silent ? reach.unreachable + passed : Duration();
    reach.unchecked += passed;
    const bool has_answered = reach.was_pinged && reach.unchecked >= kRosterStep / 2 && !health_.pinged_for(at);
    reach.is_reached = !is_silent && (reach.is_reached || has_answered);
    // In a large ring this node has no other reason to call it.
    const auto* listed = roster_ && !reach.was_pinged ? find_in_roster(*roster_, node) : nullptr;
    const bool is_returning = listed != nullptr && listed->state() == wire::Roster::OUT;
    if (reach.unchecked < kCheckReachableEvery && !is_returning) continue;
    reach.unchecked = {};
    reach.was_pinged = true;
    health_.check(at);
  }
}

bool RosterKeeper::is_unreachable(const Heard& heard) const {
  return heard.reach.unreachable >= std::max(kAwayAfter, evict_after_);
}

awaitable<Result<wire::Roster>> RosterKeeper::read() {
  wire::Query query;
  query.mutable_get_roster();
  CO_TRY(auto answer, accepted(co_await ask(arcs_, 0, std::move(query))));
  if (!supports(answer.level(), feature::kPlacement))
    co_return Error{Errc::not_supported, "the ring is not upgraded yet: run \"chordfs upgrade\""};
  co_return std::move(*answer.mutable_roster());
}

awaitable<Result<void>> RosterKeeper::step() {
  const auto arc = arcs_.find(0);
  if (!arc || !arc->leads()) heard_.clear();
  if (!arc || !arc->serves() || !settings_.is_sure()) co_return arcs_.not_owner(0);
  const auto term = arc->raft->term();
  if (std::exchange(term_, term) != term || !roster_) {
    CO_TRY(roster_, co_await read());
  }
  for (const auto& node : roster_->nodes()) heard_.try_emplace(node.peer().node());
  auto next = next_roster();
  mentioned_.clear();
  to_forget_.clear();
  to_fence_.clear();
  not_replaced_.clear();
  for (auto& [node, heard] : heard_) heard.has_returned = false;
  look_at_space();
  co_return co_await commit(std::move(next));
}

void RosterKeeper::look_at_space() {
  for (ClassNumber number = 0; number < count_classes(roster_->classes()); ++number) {
    std::set<std::string> nearly_full;
    for (const auto& [node, heard] : heard_)
      if (heard.nearly_full[number]) nearly_full.insert(node);
    without_space_[number] =
        !nearly_full.empty() &&
        !has_space_without(ClusterMap::of(*roster_, clock_.earliest()).for_class(number), nearly_full);
  }
}

awaitable<Result<void>> RosterKeeper::commit(wire::Roster next) {
  if (next.nodes().empty() || next.SerializeAsString() == roster_->SerializeAsString()) co_return Result<void>();
  wire::Operation operation;
  operation.mutable_put_roster()->set_replaces(roster_->number());
  next.set_number(next_version(roster_->number(), term_));
  *operation.mutable_put_roster()->mutable_roster() = next;
  CO_TRY_VOID(accepted(co_await propose(runtime_, arcs_, 0, std::move(operation))));
  // A node that was marked as out or forgotten comes back only with a new heartbeat.
  for (const auto& node : next.nodes())
    if (!is_present(node)) heard_[node.peer().node()].report.reset();
  roster_ = std::move(next);
  tell_(*roster_);
  changed_at_ = runtime_.now();
  changed_.notify_all();
  co_return Result<void>();
}

const wire::Roster::Node* RosterKeeper::report_of(const wire::Roster::Node& node) const {
  const auto heard = heard_.find(node.peer().node());
  if (heard == heard_.end()) return nullptr;
  const auto& report = heard->second.report;
  if (!report || may_be_delayed(node, heard->second.known, *roster_)) return nullptr;
  // Another leader may have evicted it for being unreachable at this address.
  const bool needs_proof = node.state() == wire::Roster::OUT && endpoint_of(node.peer()) == endpoint_of(report->peer());
  return (needs_proof ? heard->second.reach.is_reached : !is_unreachable(heard->second)) ? &*report : nullptr;
}

wire::Roster RosterKeeper::next_roster() const {
  auto roster = roster_.value_or(wire::Roster());
  roster.set_replicas(static_cast<std::uint32_t>(replicas_()));
  roster.set_paused(settings_.known().rebalance_paused());
  roster.set_layout(settings_.known().layout());
  update_classes(roster);
  const auto evicted = find_evicted(roster);
  for (auto& node : *roster.mutable_nodes()) update(node, evicted.contains(node.peer().node()));
  add_new_nodes(roster);
  update_weights(roster);
  const auto long_ago = clock_.at_least_ago(kForgottenKeptFor);
  erase_where(*roster.mutable_nodes(), [&](const auto& node) {
    return node.state() == wire::Roster::FORGOTTEN && !node.is_reported() && node.since() < long_ago;
  });
  return roster;
}

void RosterKeeper::set_state(wire::Roster::Node& node, wire::Roster::State state) const {
  if (node.state() == state) return;
  node.set_state(state);
  node.set_since(clock_.latest());
  if (is_present(node)) {
    node.clear_heard();
    node.clear_is_replaced();
    return;
  }
  node.clear_maintenance_until();
  if (const auto heard = heard_.find(node.peer().node()); heard != heard_.end() && node.heard() == 0)
    node.set_heard(clock_.now() - heard->second.silence.count());
}

std::set<std::string> RosterKeeper::find_evicted(const wire::Roster& roster) const {
  std::map<std::string, Duration> silences;
  for (const auto& node : roster.nodes()) {
    if (!is_present(node)) continue;
    const auto& heard = heard_.at(node.peer().node());
    if (is_unreachable(heard) || heard.silence >= std::max(3 * heard.period, std::min(kAwayAfter, evict_after_)))
      silences.emplace(node.peer().node(), std::max(heard.silence, heard.reach.unreachable));
  }
  if (silences.empty()) return {};
  auto evicted = nodes_to_evict(ClusterMap::of(roster, clock_.earliest()), silences, evict_after_);
  // There is no reason to wait for a node whose disks another one has.
  for (const auto& node : roster.nodes())
    if (silences.contains(node.replaces())) evicted.insert(node.replaces());
  return evicted;
}

void RosterKeeper::update(wire::Roster::Node& node, bool is_evicted) const {
  const auto& identity = node.peer().node();
  const auto* report = report_of(node);
  const bool is_back = report != nullptr && (report->run() != node.run() || heard_.at(identity).has_returned);
  if (is_back || node.maintenance_until() <= clock_.earliest()) node.clear_maintenance_until();
  // A clock that was far ahead has set this.
  if (const auto most = clock_.latest() + Duration(kMaintenanceMax).count();
      node.maintenance_until() > most + Duration(1h).count())
    node.set_maintenance_until(most);
  if (to_forget_.contains(identity)) {
    node.set_is_reported(to_fence_.contains(identity) && (!node.fenced() || node.is_reported()));
    node.set_fenced(node.fenced() || to_fence_.contains(identity));
    set_state(node, wire::Roster::FORGOTTEN);
  } else if (is_evicted) {
    REACHED_IF(node.maintenance_until() != 0, "node is evicted in spite of its maintenance");
    set_state(node, wire::Roster::OUT);
  } else if (report != nullptr && !node.fenced()) {
    *node.mutable_peer() = report->peer();
    node.set_host(report->host());
    node.set_zone(report->zone());
    node.set_filesystem(report->filesystem());
    node.set_run(report->run());
    if (not_replaced_.contains(node.replaces())) node.set_outlived_by(node.replaces());
    node.set_replaces(report->replaces() == node.outlived_by() ? "" : report->replaces());
    node.set_has_failed_disk(report->has_failed_disk());
    set_state(node, report->state());
  }
}

void RosterKeeper::add_new_nodes(wire::Roster& roster) const {
  std::set<std::string> listed;
  for (const auto& node : roster.nodes()) listed.insert(node.peer().node());
  const auto may_add = [&](const std::string& node) {
    return roster.nodes_size() < kRosterNodesMax && listed.insert(node).second;
  };
  for (const auto& [identity, heard] : heard_) {
    if (!heard.report || !may_add(identity)) continue;
    // A new node at the address of another has replaced that one's disk, so there is no reason to wait for it.
    for (auto& other : *roster.mutable_nodes()) {
      if (endpoint_of(other.peer()) != endpoint_of(heard.report->peer())) continue;
      if (is_present(other)) set_state(other, wire::Roster::OUT);
      other.set_is_replaced(true);
    }
    auto& node = *roster.add_nodes() = *heard.report;
    if (roster.classes().empty()) node.clear_tags();
    node.set_since(clock_.latest());
  }
  for (const auto& [identity, peer] : mentioned_) {
    if (!may_add(identity)) continue;
    auto& node = *roster.add_nodes();
    *node.mutable_peer() = peer;
    node.set_since(clock_.latest());
  }
}

/// Blocks may outlive their class in the settings, so the list never shrinks.
void RosterKeeper::update_classes(wire::Roster& roster) const {
  auto classes = settings_.known().classes();
  append_missing(classes, roster.classes());
  for (const auto& [node, heard] : heard_)
    if (heard.space) extend_classes(classes, static_cast<ClassNumber>(heard.space->classes_size()));
  for (int number = 1; number < classes.size(); ++number) {
    const bool had_data = number < roster.classes_size() && roster.classes(number).has_data();
    classes[number].set_has_data(std::ranges::any_of(roster.nodes(), [&](const auto& node) {
      if (node.state() == wire::Roster::FORGOTTEN) return false;
      const auto& heard = heard_.at(node.peer().node());
      const bool is_silent = heard.silence >= kSpaceOutdatedAfter;
      // A node that has crashed may have got the class's first block since its last heartbeat.
      const auto tag = classes[number].tag();
      if (is_silent && is_present(node) && node.maintenance_until() == 0 &&
          (tag.empty() || std::ranges::count(node.tags(), tag, &wire::TagSpace::tag) > 0))
        return true;
      if (!heard.space || is_silent) return had_data;
      return number < heard.space->classes_size() && has_blocks(heard.space->classes(number));
    }));
  }
  *roster.mutable_classes() = std::move(classes);
}

/// All weights are published together. Otherwise nodes that share a filling filesystem would pass blocks to and fro.
void RosterKeeper::update_weights(wire::Roster& roster) const {
  const bool has_tags = !roster.classes().empty();
  const auto is_outdated = [&](std::uint64_t listed, std::uint64_t reported) {
    const auto change = std::max(listed, reported) - std::min(listed, reported);
    const auto tolerance = std::max(listed / 100 * kWeightTolerancePercent, kWeightToleranceMin);
    return (listed == 0) != (reported == 0) || (change > tolerance && runtime_.now() >= changed_at_ + kReweighAfter);
  };
  const auto is_current = [&](const wire::TagSpace& listed, const wire::TagSpace& reported) {
    return listed.tag() == reported.tag() && !is_outdated(listed.weight(), reported.weight());
  };
  const bool is_due = std::ranges::any_of(roster.nodes(), [&](const auto& node) {
    const auto* report = report_of(node);
    if (report == nullptr || node.state() != wire::Roster::IN) return false;
    return is_outdated(node.weight(), std::max<std::uint64_t>(report->weight(), 1)) ||
           (has_tags && !std::ranges::equal(node.tags(), report->tags(), is_current));
  });
  if (!is_due) return;
  for (auto& node : *roster.mutable_nodes())
    if (const auto* report = report_of(node)) {
      node.set_weight(std::max<std::uint64_t>(report->weight(), 1));
      if (has_tags) *node.mutable_tags() = report->tags();
    }
}

}  // namespace chordfs
