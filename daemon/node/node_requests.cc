// One handler for every request: check, call the layer it is for, answer.
#include <spdlog/spdlog.h>

#include <boost/asio/this_coro.hpp>
#include <optional>

#include "daemon/node/cluster/self_check.h"
#include "daemon/node/node.h"
#include "daemon/node/shared/propose.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/replica_role.h"
#include "proto/wire/requests/led_arc.h"
#include "proto/wire/requests/request_words.h"
#include "proto/wire/times.h"
#include "proto/wire/work.h"

namespace chordfs {

namespace {
TUNABLE(ArcNumber, kArcsPerStatusMax, 1024, 1);
constexpr int kStatusRestFactor = 3;
constexpr Duration kStatusRestMax = 150ms, kStatusQueuedMax = 1s;

/// How long this node may take: as long as the sender waits, less the way there and back.
Duration answer_within(const wire::Request& request) {
  constexpr Duration kMost = 20s;
  const auto patience = request.has_patience() ? wire::from_milliseconds(request.patience()) : kClientCallTimeout;
  return std::max(std::min(patience, kMost) * 7 / 10, kAnswerWithin);
}

void hide_secrets(wire::Reply& reply) {
  if (reply.query().has_settings()) hide_mirror_secrets(*reply.mutable_query()->mutable_settings());
  if (reply.answer().has_settings()) hide_mirror_secrets(*reply.mutable_answer()->mutable_settings());
}

// Switches over the kinds of request have no default, so that the compiler names each one that lacks a kind.

bool tells_of_files(wire::Request::KindCase kind) {
  return kind == wire::Request::kTransaction || kind == wire::Request::kOperation || kind == wire::Request::kQuery;
}

/// A client makes one of these requests before its first transaction, and while it uses the node.
bool shows_clock(wire::Request::KindCase kind) {
  return tells_of_files(kind) || kind == wire::Request::kRenewLeases || kind == wire::Request::kRingInfo;
}

/// A put succeeds without a holder that is full, so only the answer to a client tells of a refusal.
enum class Writing : std::uint8_t { no, for_holder, for_client };

Writing writing_in(const wire::Request& request) {
  if (request.has_transaction()) return Writing::for_client;
  if (!request.has_put_block() || priority_from_number(request.put_block().priority()) != Priority::user)
    return Writing::no;
  return request.put_block().passed_on() ? Writing::for_holder : Writing::for_client;
}

void add_fingers(const Ring& ring, wire::Status& status) {
  for (int index = 0; index < ring.positions(); ++index) {
    auto& table = *status.add_fingers();
    table.set_index(static_cast<std::uint32_t>(index));
    for (const auto& finger : ring.fingers(table.index())) *table.add_fingers() = to_wire(finger);
  }
}

/// Each count takes a round trip to the arc's followers. One after the other, they would outlast the client's timeout.
/// If the followers are slow, the count is as of the entries that this node has applied.
awaitable<Result<void>> add_file_counts(Runtime& runtime, Arcs& arcs, wire::Status& status) {
  const auto rows = static_cast<std::size_t>(status.arcs_size());
  co_return co_await at_once(runtime, rows, kArcsPerStatusMax, [&](std::size_t i) -> awaitable<Result<void>> {
    auto& row = *status.mutable_arcs(static_cast<int>(i));
    if (replica_role(row) != ReplicaRole::leader) co_return Result<void>();
    wire::Query query;
    query.mutable_arc_usage();
    auto counted = co_await ask(arcs, row.arc(), query);
    if (!counted) {
      auto local = co_await arcs.query_locally(row.arc(), std::move(query));
      // A replica that is damaged or just removed must not hide the status, which reports the damage.
      if (local.code() == Errc::corrupt || local.code() == Errc::not_owner) co_return Result<void>();
      CO_TRY(const auto reply, std::move(local));
      counted = reply.header.query();
    }
    row.set_inodes(counted->inodes());
    row.set_bytes(counted->bytes());
    status.set_files_total(status.files_total() + counted->inodes());
    co_return Result<void>();
  });
}
}  // namespace

awaitable<Reply> Node::handle(Request request, Sender sender) {
  // `chordfs status` is the one thing that is answered, so that it can say what is wrong.
  if (transport_.is_offline() && !request.header.has_status())
    co_return error_reply(refusal_while_down(request.header, LocalTransport::offline()));
  if (keys_.is_unknown(sender))
    if (auto known = co_await keys_.look_up(sender); !known) co_return error_reply(known.error());
  if (auto refused = keys_.refusal(sender, request.header)) co_return error_reply(*refused);
  keys_.heard(sender, request.header.revoked());
  const auto& ring = request.header.ring();
  if (!ring.empty() && ring_ && ring != ring_id_.bytes() && !planted(Defect::ring_not_asked)) {
    // not_owner lets a client that looks for an arc go on to another node instead of waiting for this one.
    if (ring_id_.empty()) co_return error_reply({Errc::not_owner, "this node has not joined its ring yet"});
    co_return error_reply({Errc::wrong_ring, "this node belongs to another ring"});
  }
  if (trees_ && sender.role == Role::node && !ring.empty()) {
    settings_->heard(request.header.settings());
    trees_->trash().heard(request.header);
  }
  if (request.header.has_relay()) co_return co_await relay(std::move(request), std::move(sender));
  const auto arc = led_arc(request.header).value_or(map_.count());
  const auto kind = request.header.kind_case();
  const auto answer = waits_for(runtime_, co_await asio::this_coro::cancellation_state, [this, arc, kind] {
    const auto what = wire::words_of(kind);
    return arc < map_.count() ? fmt::format("arc {} to answer: {}", arc, what) : "this node to answer: " + what;
  });
  const auto writing = writing_in(request.header);
  const auto written_class = class_of(table_in(request.header.put_block()));
  const auto written_block = request.header.put_block().block();
  // A cut holds back what clients may see, and its own steps may wait for a cross-check.
  const bool waits_for_cut = tells_of_files(kind) && !request.header.query().has_replica();
  const auto role = sender.role;
  auto result = co_await dispatch(std::move(request), std::move(sender));
  if (result && role < Role::admin) hide_secrets(result->header);
  if (trees_ && writing != Writing::no) {
    const auto code = result ? static_cast<Errc>(result->header.error()) : result.code();
    trees_->trash().saw_writer(written_class, writing == Writing::for_client && code == Errc::disk_full, written_block);
  }
  while (trees_ && trees_->cut_gate().holds_answers() && waits_for_cut && !planted(Defect::answers_not_held))
    co_await trees_->cut_gate().wait();
  if (result && settings_ && settings_->known().quotas()) result->header.set_quotas(true);
  if (result && settings_ && !settings_->known().mirrors().empty()) result->header.set_mirrors(true);
  runtime_.counts().answers(wire::name_of(kind)).add(runtime_.now() - answer.begun());
  auto reply = result ? std::move(*result) : error_reply(result.error());
  reply.header.set_is_slow(self_check_ && self_check_->is_slow());
  if (trees_ && shows_clock(kind)) trees_->deadlines().show_clock(reply.header);
  if (result && !reply.header.has_arc_view()) co_return reply;
  if (arcs_)
    if (auto heard = arcs_->majority_heard(arc)) reply.header.set_majority_heard(wire::milliseconds_of(*heard));
  if (result.code() != Errc::not_owner || !arcs_) co_return reply;
  // In a ring that has grown quickly, a lookup may name only nodes that have no replica of the arc yet.
  const auto* announced = trees_ && !reply.header.has_majority_heard() ? trees_->news().announced_leader(arc) : nullptr;
  if (auto hint = arcs_->hint(arc))
    *reply.header.mutable_hint() = std::move(*hint);
  else if (announced != nullptr)
    *reply.header.mutable_announced_leader() = *announced;
  co_return reply;
}

awaitable<Result<Reply>> Node::dispatch(Request request, Sender sender) {
  auto& header = request.header;
  switch (header.kind_case()) {
    case wire::Request::kPing:
    case wire::Request::kNeighbours:
    case wire::Request::kNotify:
    case wire::Request::kFind:
    case wire::Request::kLeaveNotice:
    case wire::Request::kRingInfo:
      if (!ring_) co_return Error{Errc::busy, "this node is starting"};
      if (header.has_ping()) co_return co_await ping(std::move(request));
      co_return co_await ring_->handle(header);
    case wire::Request::kTransaction:
    case wire::Request::kOperation:
    case wire::Request::kQuery:
    case wire::Request::kAssertOpens:
    case wire::Request::kSyncArc:
    case wire::Request::kRenewLeases:
    case wire::Request::kPutBlock:
    case wire::Request::kGetBlock:
    case wire::Request::kHeartbeat:
    case wire::Request::kMaintenance:
    case wire::Request::kPlacementReport:
    case wire::Request::kPlacementNews:
    case wire::Request::kBuckets:
    case wire::Request::kScrub:
    case wire::Request::kDisk:
    case wire::Request::kLeaderNews:
    case wire::Request::kSpace:
    case wire::Request::kIdentity:
    case wire::Request::kDropBlock:
    case wire::Request::kRaft:
    case wire::Request::kArcPage:
    case wire::Request::kBlockSums:
    case wire::Request::kCompareBlocks:
    case wire::Request::kArcView:
    case wire::Request::kArcHash:
    case wire::Request::kStatus:
    case wire::Request::kLeave:
    case wire::Request::kTakeOver:
    case wire::Request::kUpgrade:
    case wire::Request::kEnrol:
    case wire::Request::kSecure:
    case wire::Request::kForgetNode:
    case wire::Request::kCut:
    case wire::Request::kVouch:
    case wire::Request::kRelay:
    case wire::Request::KIND_NOT_SET:
      break;
  }
  // not_owner sends the client on to other nodes: they have led the arcs while this one was away.
  if (!serving_ && !arcs_) co_return Error{Errc::not_owner, "this node is starting"};
  const bool verifies = header.has_verify() && !planted(Defect::lost_write_synced);
  if (const auto arc = verifies ? led_arc(header) : std::nullopt)
    co_return co_await dispatch_verified(*arc, std::move(request), std::move(sender));
  co_return co_await dispatch_arcs(std::move(request), std::move(sender));
}

awaitable<Result<Reply>> Node::dispatch_verified(ArcNumber arc, Request request, Sender sender) {
  CO_TRY(auto verified, co_await arcs_->verify(arc, request.header.verify()));
  Reply reply;
  if (!verified.refused()) {
    CO_TRY(reply, co_await dispatch_arcs(std::move(request), std::move(sender)));
    CO_TRY_VOID(arcs_->update_commit(arc, verified));
  }
  *reply.header.mutable_verified() = std::move(verified);
  co_return reply;
}

void Node::receive(const wire::RaftFrame& frame) {
  Uuid from;
  if (!Uuid::parse(frame.from().node(), from) || turn_away_fenced(from, endpoint_of(frame.from()))) return;
  clock_.heard(from, frame.clock());
  heard_of_roster(frame.roster());
  if (!planted(Defect::leave_shrinks_voters)) order_->heard(frame.from(), frame.leaving());
  arcs_->receive(frame);
}

/// What is not for the ring's own maintenance.
awaitable<Result<Reply>> Node::dispatch_arcs(Request request, Sender sender) {
  auto& header = request.header;
  Reply reply;
  // Whoever does not lead the arc says so at once.
  const auto arc = led_arc(header);
  if (sender.role < Role::node && (!arc || arcs_->leads(*arc)))
    CO_TRY_VOID(co_await trees_->check_owner(sender, header));
  switch (header.kind_case()) {
    case wire::Request::kTransaction:
      co_return co_await trees_->transaction(std::move(*header.mutable_transaction()), answer_within(header));
    case wire::Request::kOperation:
      co_return co_await operation(std::move(*header.mutable_operation()), std::move(sender), answer_within(header));
    case wire::Request::kQuery:
      if (header.query().has_replica())
        co_return co_await arcs_->query_as_follower(std::move(*header.mutable_query()), answer_within(header));
      co_return co_await trees_->query(std::move(*header.mutable_query()), answer_within(header));
    case wire::Request::kAssertOpens:
      co_return co_await trees_->assert_opens(std::move(*header.mutable_assert_opens()), answer_within(header));
    case wire::Request::kRenewLeases: {
      const auto hold = header.has_patience() ? wire::from_milliseconds(header.patience()) : kLeaseRound;
      CO_TRY(reply,
             co_await trees_->renew_leases(std::move(*header.mutable_renew_leases()), std::min(hold, kLeaseRound)));
      reply.header.mutable_leases()->set_peers(ring_->peer_changes());
      for (const auto& node : routing_.health().unheard()) reply.header.mutable_leases()->add_unheard(node);
      co_return reply;
    }
    case wire::Request::kSyncArc:
      if (!header.sync_arc().verify_only()) CO_TRY_VOID(co_await arcs_->sync(header.sync_arc().arc()));
      co_return reply;
    case wire::Request::kPutBlock:
      co_return co_await block_service_->put(std::move(*header.mutable_put_block()), std::move(request.payload));
    case wire::Request::kGetBlock:
      co_return co_await block_service_->get(std::move(*header.mutable_get_block()));
    case wire::Request::kDropBlock:
      co_return co_await block_service_->drop(std::move(*header.mutable_drop_block()));
    case wire::Request::kHeartbeat:
      co_return co_await roster_keeper_->heartbeat(std::move(*header.mutable_heartbeat()));
    case wire::Request::kIdentity: {
      if (!arcs_->leads(0)) co_return arcs_->not_owner(0);
      auto roster = roster_->known();
      // Only arc 0 knows whether a roster will come: an upgrade that has prepared the nodes may wait for this very
      // join.
      if (roster.nodes().empty()) {
        REACHED("join finds no roster");
        CO_TRY(roster, co_await roster_keeper_->read());
      }
      co_return co_await identities_.choose(std::move(*header.mutable_identity()), std::move(roster),
                                            {map_, ring_->positions(), ring_->replicas()});
    }
    case wire::Request::kSpace:
      co_return roster_keeper_->space(class_of(header.space()));
    case wire::Request::kMaintenance:
      co_return co_await roster_keeper_->set_maintenance(std::move(*header.mutable_maintenance()));
    case wire::Request::kPlacementReport:
      CO_TRY_VOID(block_service_->report(std::move(*header.mutable_placement_report())));
      co_return reply;
    case wire::Request::kPlacementNews:
      block_service_->receive(header.placement_news());
      trees_->news().heard_of(header.placement_news().tables(), header.placement_news().leader());
      co_return reply;
    case wire::Request::kLeaderNews:
      trees_->news().receive(header.leader_news());
      co_return reply;
    case wire::Request::kBuckets:
      co_return co_await block_service_->buckets(std::move(*header.mutable_buckets()));
    case wire::Request::kScrub:
      co_return co_await block_service_->scrub(header.scrub());
    case wire::Request::kDisk:
      co_return co_await block_service_->change_disk(header.disk());
    case wire::Request::kRaft:
      receive(header.raft());
      co_return reply;
    case wire::Request::kArcPage:
      co_return co_await arcs_->page(std::move(*header.mutable_arc_page()));
    case wire::Request::kArcView:
      co_return arcs_->view(header.arc_view());
    case wire::Request::kTakeOver:
      keys_.note(sender, fmt::format("made {} the only replica of arc {}, with chordfs recover", config_.self.text(),
                                     header.take_over().arc()));
      co_return arcs_->take_over(header.take_over());
    case wire::Request::kArcHash:
      co_return co_await arcs_->hash(header.arc_hash());
    case wire::Request::kBlockSums:
    case wire::Request::kCompareBlocks:
      co_return co_await block_service_->legacy().compare(std::move(header));
    case wire::Request::kStatus: {
      CO_TRY(*reply.header.mutable_status(), co_await status(header.status()));
      co_return reply;
    }
    case wire::Request::kUpgrade:
      co_return co_await level_.upgrade(header.upgrade());
    case wire::Request::kEnrol:
      co_return co_await keys_.enrol(std::move(*header.mutable_enrol()));
    case wire::Request::kForgetNode:
      CO_TRY_VOID(co_await forget(header.forget_node()));
      co_return reply;
    case wire::Request::kVouch:
      co_return keys_.vouch(header.vouch());
    case wire::Request::kCut:
      CO_TRY_VOID(co_await trees_->cut_gate().take_step(std::move(*header.mutable_cut())));
      co_return reply;
    case wire::Request::kSecure:
      if (!supports(level_.level(), feature::kMemberKeys))
        co_return Error{Errc::not_supported, "this needs an upgraded ring: run \"chordfs upgrade\" first"};
      co_return co_await keys_.secure(std::move(*header.mutable_secure()), std::move(sender));
    case wire::Request::kLeave:
      if (!decommission_->is_leaving() && header.leave().step() == wire::LeaveRequest::BEGIN)
        keys_.note(sender, fmt::format("told {} to leave the ring", config_.self.text()));
      co_return co_await decommission_->answer(header.leave());
    case wire::Request::kPing:
    case wire::Request::kNeighbours:
    case wire::Request::kNotify:
    case wire::Request::kFind:
    case wire::Request::kLeaveNotice:
    case wire::Request::kRingInfo:
    case wire::Request::kRelay:
    case wire::Request::KIND_NOT_SET:
      break;
  }
  co_return Error{Errc::bad_message, "this node's version does not support the request"};
}

awaitable<Result<Reply>> Node::operation(wire::ArcOperation request, Sender sender, Duration within) {
  auto& wanted = *request.mutable_operation();
  // Whoever is no node cannot say that somebody else did it.
  if (wanted.has_keys() && (sender.role != Role::node || wanted.keys().by().empty()))
    wanted.mutable_keys()->set_by(sender.name);
  if (wanted.change_snapshots().has_holder() && sender.role < Role::admin)
    wanted.mutable_change_snapshots()->mutable_holder()->set_key(sender.key.bytes());
  if (wanted.keys().has_mirror_key()) wanted.mutable_keys()->mutable_mirror_key()->set_key(sender.key.bytes());
  if (wanted.has_open_session()) {
    if (!sender.key.empty()) wanted.mutable_open_session()->set_key(sender.key.bytes());
    // For people. Mounts of earlier versions may send a longer one, and must go on working.
    if (wanted.open_session().name().size() > kNameBytesMax)
      wanted.mutable_open_session()->mutable_name()->resize(kNameBytesMax);
  }
  if (role_of(wanted.keys().invite().role()) > sender.role)
    co_return Error{Errc::not_permitted,
                    fmt::format("a key of role {} cannot invite a member with a higher role", name_of(sender.role))};
  const bool revokes = wanted.keys().kind_case() == wire::KeyChange::kRevoke || wanted.keys().mirror_key().retire();
  auto reply = co_await trees_->operation(std::move(request), within);
  if (revokes) keys_.look();
  co_return reply;
}

awaitable<Result<wire::Status>> Node::status(wire::StatusRequest request) {
  // Otherwise a holder would count as complete while an acknowledged block is still on its way there.
  if (request.placement()) co_await block_service_->wait_for_stragglers();
  // This node runs on only to tell `chordfs leave` that it is done.
  if (has_left()) co_return Error{Errc::not_owner, "this node has left the ring"};
  wire::Status status;
  *status.mutable_peer() = self_;
  status.set_version(config_.version);
  status.set_leaving(decommission_->may_leave());
  status.set_leave_epoch(decommission_->epoch());
  for (auto& view : ring_->neighbours()) *status.add_positions() = std::move(view);
  *status.mutable_lookups() = to_wire(ring_->lookups());
  if (request.fingers()) add_fingers(*ring_, status);
  status.set_stalled_milliseconds(wire::milliseconds_of(arcs_->offline_for()));
  const auto space = blocks_->disks().last_space();
  status.set_disk_total(space.total);
  status.set_disk_free(space.free);
  status.set_disk_used(space.used);
  status.set_replicas(static_cast<std::uint32_t>(ring_->replicas()));
  status.set_relaxed(ring_->relaxed());
  status.set_zone(config_.zone);
  status.set_host(config_.host);
  if (config_.guard && config_.guard->own_key()) status.set_key(config_.guard->own_key()->says.key.bytes());
  status.set_open_files_max(config_.open_files_max);
  status.set_clock(runtime_.wall_now());
  status.mutable_metadata_damage()->set_store(store_watch_->damage().has_value());
  arcs_->add_damage(*status.mutable_metadata_damage());
  add_lost_nodes(status);
  if (request.placement()) {
    CO_TRY_VOID(co_await add_arcs_in_turn(status, request));
  } else {
    add_arcs(status, request);
  }
  trees_->trash().add_status(status);
  status.set_settings(settings_->known().number());
  status.set_needs_verify(settings_->known().needs_verify());
  status.set_verified_lost_blocks(settings_->known().lost_blocks());
  status.set_snapshots(settings_->snapshots().count());
  status.set_schedule_overdue_seconds(
      static_cast<std::uint64_t>(overdue_by(settings_->snapshots(), clock_.now()).count()));
  *status.mutable_mirror_lag() = worst_lag(settings_->known(), clock_.now());
  add_work(*status.mutable_work());
  if (request.blocks() && !transport_.is_offline()) CO_TRY_VOID(co_await add_file_counts(runtime_, *arcs_, status));
  co_return status;
}

/// Otherwise a few monitors take all the time of a node that is short of CPU, and it loses its arcs.
awaitable<Result<void>> Node::add_arcs_in_turn(wire::Status& status, const wire::StatusRequest& request) {
  const auto expires = runtime_.now() + kStatusQueuedMax;
  const auto turn = co_await one_status_.acquire();
  if (runtime_.now() > expires) co_return Error{Errc::busy, "this node has too many status requests"};
  if (runtime_.now() < next_status_at_) co_await runtime_.sleep(next_status_at_ - runtime_.now());
  const auto began = runtime_.now();
  add_arcs(status, request);
  next_status_at_ = runtime_.now() + std::min(kStatusRestFactor * (runtime_.now() - began), kStatusRestMax);
  co_return Result<void>();
}

void Node::add_arcs(wire::Status& status, const wire::StatusRequest& request) const {
  for (auto count = request.has_from_arc() ? kArcsPerStatusMax : map_.count();; count /= 2) {
    const auto from = std::min(request.from_arc(), map_.count());
    const ArcRange range{from, from + count};
    wire::Status page;
    arcs_->add_status(page, range);
    block_service_->add_status(page, request, range);
    if (request.has_from_arc() && count > 1 && page.ByteSizeLong() > kFrameHeaderBytesMax / 4 * 3) continue;
    REACHED_IF(range.to < map_.count(), "status has several pages");
    if (range.to < map_.count()) page.set_next_arc(range.to);
    page.MergeFrom(status);
    status = std::move(page);
    return;
  }
}

/// Programs before version 0.4 read this instead of the roster.
void Node::add_lost_nodes(wire::Status& status) const {
  const auto& roster = roster_->known();
  if (roster.number() == 0) *status.mutable_lost() = lost_.list().nodes();
  for (const auto& node : roster.nodes()) {
    if (node.state() != wire::Roster::OUT && !node.is_reported()) continue;
    auto& lost = *status.add_lost();
    *lost.mutable_peer() = node.peer();
    lost.set_heard(node.heard() != 0 ? node.heard() : node.since());
    lost.set_fenced(node.fenced());
  }
}

void Node::add_work(wire::NodeWork& work) const {
  for (const auto& [kind, latencies] : runtime_.counts().all_answers())
    *work.add_requests() = wire::to_wire(kind, latencies, wire::Parts::all);
  arcs_->add_work(work);
  trees_->add_work(work);
  routing_.health().add_faults(*work.mutable_link_faults());
  self_check_->add_work(work);
}

}  // namespace chordfs
