#include "daemon/node/node.h"

#include <spdlog/spdlog.h>

#include <set>

#include "daemon/arc/keys.h"
#include "daemon/node/blocks/adoption.h"
#include "daemon/node/cluster/self_check.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/at_once.h"
#include "proto/cluster/cluster_map.h"
#include "proto/id/random_uuid.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
/// A node that restarts finds its ring through those it has met, perhaps a moment ago.
constexpr Duration kSavePeersEvery = 1s;
/// Leases must run out before an arc changes hands.
constexpr Duration kHandOverTime = 5s;
constexpr std::size_t kPeersSavedMax = 256;
constexpr std::string_view kStoppedWell = "stopped";
}  // namespace

Node::Node(Runtime& runtime, Transport& transport, Disk& disk, NodeConfig config)
    : runtime_(runtime),
      routing_(runtime, transport),
      transport_(routing_, config.self),
      disk_(disk),
      config_(std::move(config)),
      level_(runtime, transport_, disk, [this](std::uint32_t level) { return keep_level(level); }),
      keys_(runtime, transport_, disk, config_.guard,
            [this](wire::Admission admission) { return keep_admission(admission); }),
      lost_(runtime, disk, [this](Uuid node) -> awaitable<void> { std::ignore = co_await ring_->find_node(node); }),
      tasks_(runtime) {
  routing_.set_self(config_.self);
}

Node::~Node() = default;

RingClient& Node::joining_client() {
  if (!joining_client_) joining_client_ = std::make_unique<RingClient>(runtime_, transport_, config_.join);
  return *joining_client_;
}

awaitable<Result<Uuid>> Node::new_identity(std::function<bool()> is_interrupted) {
  if (config_.join.empty()) co_return random_uuid(runtime_);
  wire::IdentityRequest request;
  *request.mutable_at() = to_peer(Uuid(), config_.self);
  request.set_zone(config_.zone);
  request.set_host(config_.host);
  auto chosen = co_await ask_for_identity(joining_client(), std::move(request), std::move(is_interrupted));
  co_return chosen.code() == Errc::unreachable ? no_node_answers(config_.join.back(), chosen.error()) : chosen;
}

awaitable<Result<Belongs>> Node::load_identity(std::function<bool()> is_interrupted) {
  CO_TRY(auto belongs, co_await read_belongs(disk_));
  if (!belongs.node.empty()) co_return belongs;
  // Made once, with the directory: an empty disk is a new node, so nothing can vote with amnesia.
  CO_TRY(belongs.node, co_await new_identity(std::move(is_interrupted)));
  Batch batch;
  batch.put(keys::node("identity"), seal_record(keys::node("identity"), belongs.node.bytes()));
  CO_TRY_VOID(co_await disk_.commit(std::move(batch), Sync::yes));
  co_return belongs;
}

awaitable<Result<void>> Node::save_ring() {
  wire::RingInfo info;
  info.set_ring(ring_id_.bytes());
  info.set_arc_bits(static_cast<std::uint32_t>(map_.bits()));
  info.set_positions(static_cast<std::uint32_t>(ring_->positions()));
  info.set_replicas(static_cast<std::uint32_t>(ring_->replicas()));
  info.set_relaxed(ring_->relaxed());
  info.set_level(ring_->level());
  info.set_admission(ring_->admission());
  // Their order is who was heard last, which changes all the time and matters only when there are too many.
  std::set<std::string> peers;
  for (auto& peer : ring_->known_peers()) {
    if (static_cast<std::size_t>(info.peers_size()) >= kPeersSavedMax) break;
    peers.insert(peer.SerializeAsString());
    *info.add_peers() = std::move(peer);
  }
  if (peers == saved_peers_) co_return Result<void>();
  Batch batch;
  batch.put(keys::node("ring"), seal_record(keys::node("ring"), info.SerializeAsString()));
  CO_TRY_VOID(co_await disk_.commit(std::move(batch), Sync::yes));
  saved_peers_ = std::move(peers);
  co_return Result<void>();
}

awaitable<Result<void>> Node::start(std::function<bool()> is_interrupted) {
  blocks_ = std::make_unique<BlockStore>(runtime_, disk_);
  blocks_->set_clock({[this] { return clock_.now(); }, [this](Duration age) { return clock_.at_least_ago(age); }});
  blocks_->on_fatal([this](Error error) { fail(std::move(error)); });
  blocks_->disks().set_limit(config_.capacity);
  CO_TRY(auto identity, co_await load_identity(is_interrupted));
  DiskOwner owner{.node = identity.node};
  if (identity.ring) Uuid::parse(identity.ring->ring(), owner.ring);
  CO_TRY_VOID(blocks_->disks().set_owner(owner));
  CO_TRY(auto new_disks, co_await blocks_->open(config_.further_disks));
  if (!identity.ring) {
    CO_TRY(new_disks, co_await adopt_named_disks(std::move(new_disks), identity.node));
  }
  self_.set_node(identity.node.bytes());
  self_.set_host(config_.self.host);
  self_.set_port(config_.self.port);
  transport_.serve([this](Request request, Sender sender) { return handle(std::move(request), std::move(sender)); });
  transport_.on_death([this](const Endpoint& at) {
    if (serving_) arcs_->died(at);
  });
  CO_TRY_VOID(co_await keys_.load());
  CO_TRY_VOID(co_await lost_.load());
  CO_TRY_VOID(co_await enter_ring(identity, std::move(is_interrupted)));
  CO_TRY_VOID(co_await add_disks(std::move(new_disks)));
  settings_->start();
  block_service_->start();
  trees_->start();
  level_.start(*arcs_);
  keys_.start(*client_);
  garbage_->start();

  lost_.start();
  decommission_->start();
  store_watch_->start(config_.replaced_store);
  tasks_.spawn("save peers", save_peers());
  serving_ = true;
  start_roster();
  co_return Result<void>();
}

/// This comes before the node joins, so that a refusal leaves no node behind, and its first heartbeat claims the
/// buckets of the lost one.
awaitable<Result<std::vector<std::string>>> Node::adopt_named_disks(std::vector<std::string> paths, Uuid self) {
  auto& disks = blocks_->disks();
  std::vector<std::string> empty;
  for (auto& path : paths) {
    CO_TRY(const auto marked, co_await disks.read_marker(path));
    if (!marked) {
      empty.push_back(std::move(path));
      continue;
    }
    if (config_.join.empty())
      co_return Error{Errc::not_permitted,
                      path + " is a disk of another node: to take it over, name a PEER of its ring"};
    if (joining_client().ring().empty()) CO_TRY_VOID(co_await joining_client_->connect());
    CO_TRY_VOID(disks.set_owner({joining_client_->ring(), self}));
    CO_TRY_VOID(co_await adopt_disk(*joining_client_, disks, std::move(path), false));
  }
  co_return empty;
}

awaitable<Result<void>> Node::add_disks(std::vector<std::string> paths) {
  for (auto& path : paths) {
    wire::DiskRequest request;
    request.set_path(std::move(path));
    CO_TRY_VOID(co_await block_service_->change_disk(std::move(request)));
  }
  co_return Result<void>();
}

awaitable<Result<void>> Node::keep_level(std::uint32_t level) {
  if (config_.keep_level) CO_TRY_VOID(config_.keep_level(level));
  if (supports(level, feature::kPlacement)) {
    CO_TRY_VOID(co_await blocks_->trust_index());
    if (block_service_) block_service_->upgrade();
    start_roster();
  }
  if (supports(level, feature::kQuarantine)) blocks_->set_quarantine_time(config_.quarantine);
  ring_->set_level(level);
  // While a ring is founded or joined its record is still to be written, last of all.
  if (!serving_) co_return Result<void>();
  saved_peers_.reset();
  co_return co_await save_ring();
}

awaitable<Result<void>> Node::keep_admission(wire::Admission admission) {
  ring_->set_admission(admission);
  saved_peers_.reset();
  return save_ring();
}

awaitable<Result<void>> Node::put_boot(std::string boot) {
  Batch batch;
  batch.put(keys::node("boot"), seal_record(keys::node("boot"), boot));
  return disk_.commit(std::move(batch), Sync::yes);
}

/// In a relaxed ring a machine that went down took with it what was acknowledged and not synced.
awaitable<Result<void>> Node::look_at_boot(const Belongs& identity) {
  if (!ring_->relaxed() || config_.boot.empty()) co_return Result<void>();
  if (identity.boot && *identity.boot != config_.boot && *identity.boot != kStoppedWell) {
    how_started_ +=
        " after its machine went down (its replicas may lack recent changes, and count towards a majority again once "
        "they have caught up)";
    CO_TRY_VOID(co_await arcs_->doubt());
  }
  CO_TRY_VOID(co_await put_boot(config_.boot));
  boot_noted_ = true;
  co_return Result<void>();
}

awaitable<Result<void>> Node::enter_ring(const Belongs& identity, std::function<bool()> is_interrupted) {
  auto info = identity.ring.value_or(wire::RingInfo());
  bool known = identity.ring.has_value();
  if (known) {
    Uuid::parse(info.ring(), ring_id_);
    map_ = ArcMap(static_cast<int>(info.arc_bits()));
    how_started_ = "back in its ring";
    make_ring(info);
    CO_TRY_VOID(keys_.belong(ring_id_, info.admission()));
    CO_TRY_VOID(co_await level_.adopt(info.level()));
    // What this node holds is served whether or not the ring has formed around it yet: custody is in the logs.
    make_layers();
    co_await roster_->load();
    CO_TRY_VOID(co_await decommission_->load());
    CO_TRY_VOID(co_await look_at_boot(identity));
    CO_TRY_VOID(co_await arcs_->recover(map_));
    arcs_->start();
    auto resumed = co_await ring_->resume(config_.join, std::move(is_interrupted));
    if (resumed.code() == Errc::wrong_ring && !config_.join.empty())
      co_return Error{Errc::wrong_ring, fmt::format("the data directory belongs to ring {}, but {} belongs to another: "
                                                    "name a PEER of its own ring, or another directory with --data",
                                                    ring_id_.brief(), config_.join.front().text())};
    // The ring may have got its keys while this node was away.
    if (resumed && ring_->admission() != info.admission()) CO_TRY_VOID(keys_.belong(ring_id_, ring_->admission()));
    co_return resumed;
  }
  if (config_.join.empty()) {
    how_started_ = "a new ring";
    map_ = ArcMap(config_.arc_bits);
    info.set_ring((config_.new_ring.empty() ? random_uuid(runtime_) : config_.new_ring).bytes());
    info.set_arc_bits(static_cast<std::uint32_t>(config_.arc_bits));
    info.set_positions(static_cast<std::uint32_t>(config_.positions));
    info.set_replicas(static_cast<std::uint32_t>(config_.replicas));
    info.set_relaxed(config_.relaxed);
    info.set_level(config_.level);
    if (config_.guard) info.set_admission(wire::KEYS_ONLY);
    make_ring(info);
    ring_->create();
    ring_->start();
  } else {
    how_started_ = "joined its ring";
    make_ring(info);
    CO_TRY_VOID(co_await ring_->join(config_.join, std::move(is_interrupted)));
    map_ = ArcMap(ring_->arc_bits());
  }
  CO_TRY_VOID(blocks_->disks().set_owner({ring_->uuid(), identity.node}));
  co_await blocks_->disks().write_owner();
  ring_id_ = ring_->uuid();
  CO_TRY_VOID(keys_.belong(ring_id_, ring_->admission()));
  CO_TRY_VOID(co_await level_.adopt(ring_->level()));
  make_layers();
  CO_TRY_VOID(co_await look_at_boot(identity));
  CO_TRY_VOID(config_.join.empty() ? co_await arcs_->create(map_) : co_await arcs_->recover(map_));
  arcs_->start();
  // Last, so that a start that failed half-way is a new node again next time.
  co_return co_await save_ring();
}

void Node::make_ring(const wire::RingInfo& info) {
  auto config = config_.ring;
  config.self = self_;
  Uuid::parse(info.ring(), config.ring);
  if (config.ring != Uuid()) {
    config.arc_bits = static_cast<int>(info.arc_bits());
    config.positions = static_cast<int>(info.positions());
    config.replicas = static_cast<int>(info.replicas());
    config.relaxed = info.relaxed();
    config.level = info.level();
    config.admission = info.admission();
  }
  config.zone = config_.zone;
  config.host = config_.host;
  config.peers = {info.peers().begin(), info.peers().end()};
  config.on_change = [this, told = std::move(config.on_change)] {
    if (order_) order_->changed();
    if (arcs_) arcs_->ring_changed();
    if (told) told();
  };
  config.on_met = [this](const Uuid& node, const Endpoint& at) {
    if (turn_away_fenced(node, at)) return;
    if (arcs_) arcs_->met(node, at);
    if (at != config_.self) routing_.health().know(at);
    lost_.met(node, at);
  };
  config.is_congested = [this] { return routing_.health().is_congested(); };
  ring_ = std::make_unique<Ring>(runtime_, transport_, std::move(config));
}

void Node::make_layers() {
  if (const auto needed = MemoryBudget::needed_for(map_.count()); needed > config_.memory.total)
    spdlog::error("this node will exceed its memory budget: a ring with {} arcs needs --memory {}M", map_.count(),
                  (needed >> 20U) + 1);
  client_ = make_client();
  routing_.health().set_own_zone(config_.zone);
  keys_.start_lookups(*client_, [this] { return ring_->known_peers(); });
  order_ = std::make_unique<Order>(runtime_, transport_, *ring_);
  arcs_ = std::make_unique<Arcs>(
      runtime_, routing_.health(), disk_, *blocks_, std::make_shared<const Tree>(map_, config_.level, config_.founder),
      Arcs::Options{.self = self_,
                    .evict_after = config_.evict_after,
                    .raft = {.relaxed = ring_->relaxed()},
                    .log_memory = config_.memory.logs(),
                    .compare_every = config_.compare_every},
      Arcs::Hooks{.call = [this](wire::Peer to, Request request,
                                 Duration timeout) { return call(std::move(to), std::move(request), timeout); },
                  .post =
                      [this](Endpoint to, Request request) {
                        if (request.header.has_raft()) {
                          request.header.mutable_raft()->set_clock(runtime_.wall_now());
                          request.header.mutable_raft()->set_roster(roster_->known().number());
                        }
                        post(std::move(to), std::move(request));
                      },
                  .desired = [this](ArcNumber arc, Replicas members) { return desired(arc, std::move(members)); },
                  .find = [this](Uuid node) -> awaitable<void> { std::ignore = co_await ring_->find_node(node); },
                  .began_to_lead =
                      [this](ArcNumber arc) {
                        trees_->began_to_lead(arc);
                        // The leader before may have logged that a key was revoked, or new settings, and told nobody.
                        if (arc == 0) keys_.look();
                        if (arc == 0) settings_->look();
                      },
                  .answer_lost = [this](ArcNumber arc) { trees_->answer_lost(arc); },
                  .lost =
                      [this](const Uuid& node, const Endpoint& at, Duration silent_for) {
                        if (!block_service_->is_upgraded()) lost_.add(node, at, silent_for);
                      },
                  .replica_blocks = [this]() -> ReplicaBlocks& { return block_service_->legacy(); },
                  .can_cross_check = [this] { return supports(level_.level(), feature::kCrossChecks); },
                  .fatal = [this](Error error) { fail(std::move(error)); },
                  .is_in_maintenance = [this](const Uuid& node) { return roster_->is_in_maintenance(node); },
                  .is_evicted = std::bind_front(&Node::is_evicted, this),
                  .set_offline = [this](bool is_offline) { transport_.set_offline(is_offline); }});
  // Where they were last: perhaps not where they were when they became members.
  for (const auto& peer : ring_->known_peers())
    if (Uuid node; Uuid::parse(peer.node(), node)) arcs_->met(node, endpoint_of(peer));
  settings_ = std::make_unique<SettingsWatch>(*client_, [this] { settings_changed(); });
  store_watch_ = std::make_unique<StoreWatch>(*client_, disk_, *arcs_, std::bind_front(&Node::fail, this));
  make_roster();
  make_block_service();
  decommission_ =
      std::make_unique<Decommission>(Decommission::Parts{*client_, *blocks_, *ring_, *arcs_, *block_service_}, self_,
                                     [this] { ended_.set(Result<void>()); });
  trees_ = std::make_unique<TreeService>(
      runtime_, *arcs_, *client_, *settings_, clock_,
      TreeService::Options{
          .self = self_,
          .entries_max = config_.entries_max,
          .trim_every = config_.sweep_every,
          .trash = {.keep = config_.keep_deleted,
                    .tell = std::bind_front(&LocalTransport::tell_shortages, &transport_),
                    .is_ring_nearly_full = std::bind_front(&BlockService::is_ring_nearly_full, block_service_.get()),
                    .is_short_of_space = std::bind_front(&BlockService::is_short_of_space, block_service_.get())},
          .news = {.is_on = [this] { return supports(level_.level(), feature::kLeaderNews); },
                   .post_to_others = std::bind_front(&Node::post_to_others, this),
                   .announce_period = [this] { return announce_period(roster_->known()); }}});
  garbage_ = std::make_unique<Garbage>(runtime_, *blocks_, *client_, config_.sweep_every, [this](TableId id) {
    const auto& table = block_service_->tables().known(id);
    return table ? table->epoch : 0;
  });
}

void Node::make_roster() {
  roster_ = std::make_unique<RosterWatch>(
      *client_, clock_, disk_, config_.evict_after,
      RosterWatch::Hooks{.self = [this] { return block_service_->describe_self(); },
                         .is_fenced = [this](const Uuid& node) { return lost_.is_fenced(node); },
                         .nearly_full = [this] { return block_service_->report_nearly_full(); },
                         .space = [this] { return block_service_->describe_space(); },
                         .changed = [this] { roster_changed(); }});
  roster_keeper_ = std::make_unique<RosterKeeper>(
      runtime_, clock_, *arcs_, routing_.health(), *settings_, [this] { return ring_->replicas(); },
      config_.evict_after, [this](const wire::Roster& roster) { roster_->take(roster); });
  self_check_ = std::make_unique<SelfCheck>(
      *client_, routing_, *roster_, config_.self, [this] { return blocks_->disks().first().sync_time(); },
      [this](bool is_slow) { arcs_->set_slow(is_slow); });
}

void Node::start_roster() {
  if (!serving_ || !block_service_->is_upgraded() || std::exchange(is_roster_started_, true)) return;
  roster_keeper_->start();
  roster_->start();
  self_check_->start();
}

void Node::make_block_service() {
  BlockPeers::Hooks network{.call = std::bind_front(&RingClient::call_holder, client_.get()),
                            .post = std::bind_front(&Node::post, this),
                            .latest = std::bind_front(&Arcs::latest_address, arcs_.get()),
                            .last_heard = std::bind_front(&Arcs::last_heard, arcs_.get())};
  block_service_ = std::make_unique<BlockService>(
      *client_, *arcs_, *blocks_, *settings_, *roster_,
      BlockService::Options{.self = self_,
                            .zone = config_.zone,
                            .host = config_.host,
                            .evict_after = config_.evict_after,
                            .is_upgraded = supports(level_.level(), feature::kPlacement),
                            .may_have_classes = [this] { return supports(level_.level(), feature::kStorageClasses); },
                            .trash_bytes = [this](ClassNumber number) { return trees_->trash().bytes(number); },
                            .network = std::move(network)});
}

void Node::post(Endpoint to, Request request) {
  request.header.set_ring(ring_id_.bytes());
  transport_.post(std::move(to), std::move(request));
}

void Node::post_to_others(const Request& request) {
  for (const auto& node : roster_->known().nodes()) {
    if (node.state() > wire::Roster::LEAVING || node.peer().node() == self_.node()) continue;
    post(endpoint_of(node.peer()), request);
  }
}

void Node::heard_of_roster(std::uint64_t number) {
  if (number == 0 || !serving_) return;
  roster_->heard(number);
  check_level(number);
}

/// A node that was evicted may have missed an upgrade. Its return changes the roster.
void Node::check_level(std::uint64_t roster) {
  if (serving_) level_.catch_up(*client_, roster, [this](const Error& why) { fail(why); });
}

void Node::roster_changed() {
  roster_order_.reset();
  block_service_->roster_changed();
  check_level(roster_->known().number());
  for (const auto& listed : roster_->known().nodes())
    if (Uuid node; listed.fenced() && Uuid::parse(listed.peer().node(), node)) fenced_by_roster_.insert(node);
  arcs_->ring_changed();
}

void Node::settings_changed() {
  const auto& settings = settings_->known();
  transport_.tell_settings(settings.number());
  trees_->settings_changed();
  block_service_->settings_changed();
  const auto replicas = static_cast<int>(settings.replicas());
  if (replicas == 0 || replicas == ring_->replicas()) return;
  spdlog::info("the replication factor is now {} instead of {}", replicas, ring_->replicas());
  ring_->set_replicas(replicas);
  saved_peers_.reset();  // So the next save_ring() writes the number.
  order_->changed();
  arcs_->ring_changed();
}

std::unique_ptr<RingClient> Node::make_client() {
  auto client = std::make_unique<RingClient>(runtime_, transport_, std::vector<Endpoint>{config_.self});
  client->adopt(ring_id_, map_);
  return client;
}

awaitable<void> Node::hand_over_for_stop() {
  if (config_.maintenance_on_stop == 0s || !supports(level_.level(), feature::kMaintenance) || ring_->is_alone())
    co_return;
  auto& roster = *roster_;
  if (const auto begun = co_await roster.begin_maintenance(config_.maintenance_on_stop, kHandOverTime); !begun) {
    spdlog::warn("this node stops without maintenance, and is evicted as usual: {}", begun.error().text());
    co_return;
  }
  spdlog::info("in maintenance: other nodes wait for {} s before they rebuild this node's replicas",
               config_.maintenance_on_stop.count());
  const auto can_hand_over = [&](const ArcPtr& arc) {
    return arc->leads() && std::ranges::any_of(arc->raft->view().voters, [&](const Replica& voter) {
             return arc->raft->live(voter) && !roster.is_in_maintenance(voter.node);
           });
  };
  for (const auto until = runtime_.now() + kHandOverTime;
       runtime_.now() < until && std::ranges::any_of(arcs_->all(), can_hand_over);)
    co_await runtime_.sleep(kRaftTick);
}

awaitable<void> Node::drain() {
  if (!serving_ || has_left()) co_return;
  co_await hand_over_for_stop();
  std::set<Endpoint> found{config_.self};
  for (const auto& arc : arcs_->all())
    if (const auto leader = arcs_->hint(arc->number)) found.insert(endpoint_of(*leader));

  const std::vector leaders(found.begin(), found.end());
  std::ignore =
      co_await at_once(runtime_, leaders.size(), leaders.size(), [&](std::size_t i) -> awaitable<Result<void>> {
        Request request;
        request.header.mutable_cut()->set_step(wire::CutRequest::FLUSH);
        // A leader before version 0.5 waits for a silent mount only as long as it is told.
        request.header.mutable_cut()->set_milliseconds(wire::milliseconds_of(kRelayFoundWithin));
        // A leader that does not answer cannot take the mounts' changes either.
        std::ignore = co_await client_->call(leaders[i], std::move(request), kFlushTimeMax + kClientCallTimeout);
        co_return Result<void>();
      });
}

awaitable<void> Node::stop() {
  serving_ = false;
  tasks_.stop();
  co_await tasks_.join();
  if (store_watch_) co_await store_watch_->stop();
  if (decommission_) co_await decommission_->stop();
  if (ring_) co_await ring_->stop();
  if (garbage_) co_await garbage_->stop();
  co_await level_.stop();
  co_await keys_.stop();
  co_await lost_.stop();
  if (trees_) co_await trees_->stop();
  if (block_service_) co_await block_service_->stop();
  if (self_check_) co_await self_check_->stop();
  if (roster_) co_await roster_->stop();
  if (roster_keeper_) co_await roster_keeper_->stop();
  if (settings_) co_await settings_->stop();
  if (client_) co_await client_->stop();
  if (joining_client_) co_await joining_client_->stop();
  if (arcs_) co_await arcs_->stop();
  if (order_) co_await order_->stop();
  routing_.cancel();
  co_await routing_.join();
  if (blocks_) co_await blocks_->stop();
  if (boot_noted_ && !has_left()) std::ignore = co_await put_boot(std::string(kStoppedWell));
}

awaitable<Result<void>> Node::ended() {
  return ended_.wait();
}

void Node::fail(Error error) {
  spdlog::critical("{}: this node is stopping", error.text());
  serving_ = false;
  ended_.set(std::move(error));
}

awaitable<Result<Reply>> Node::call(wire::Peer to, Request request, Duration timeout) {
  request.header.set_ring(ring_id_.bytes());
  return transport_.call(endpoint_of(to), std::move(request), timeout);
}

bool Node::turn_away_fenced(const Uuid& node, const Endpoint& at) {
  if (!is_fenced(node)) return false;
  Request request;
  request.header.set_ring(ring_id_.bytes());
  request.header.mutable_forget_node()->set_node(node.bytes());
  request.header.mutable_forget_node()->set_fence(true);
  transport_.post(at, std::move(request));
  return true;
}

awaitable<Result<void>> Node::forget(wire::ForgetNode request) {
  Uuid node;
  if (!Uuid::parse(request.node(), node))
    co_return Error{Errc::bad_message, "malformed request: it names no node to forget"};
  // Heartbeats report a fence by themselves, and `status` names the node until it is forgotten.
  if (request.fence())
    roster_->hurry();
  else if (request.node() != self_.node())
    roster_->forget(node);
  if (!request.fence()) co_return co_await lost_.forget(node);

  // The settings may be about to go back in time.
  if (settings_) settings_->look();
  if (config_.fence)
    if (auto noted = config_.fence(node); !noted) spdlog::warn("{}", noted.error().text());
  if (request.node() != self_.node()) co_return co_await lost_.fence(node);
  if (serving_)
    fail({Errc::not_permitted,
          "chordfs recover declared this node lost, and the ring continued without it. Start it with an empty first "
          "data directory, and keep its further disks"});
  co_return Result<void>();
}

awaitable<void> Node::save_peers() {
  for (;;) {
    co_await runtime_.sleep(kSavePeersEvery);
    if (has_left()) co_return;
    if (auto saved = co_await save_ring(); !saved)
      spdlog::warn("cannot save the addresses of the other nodes: {}", saved.error().text());
  }
}

}  // namespace chordfs
