#include "tools/sim/rings/ring_world.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/arc/keys.h"
#include "daemon/arc/membership/view_step.h"
#include "daemon/store/blocks/block_index.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/check.h"
#include "proto/state/defects.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
constexpr std::size_t kPortFirst = 6000;
constexpr Duration kRestartAfter = 1s;
constexpr Duration kLookEvery = 250ms;
constexpr Duration kLeavePoll = 500ms;
constexpr std::size_t kToldMax = 6;
/// How many log entries a replica may lack: while clients make changes, it is always a little behind its leader.
constexpr std::uint64_t kBehindMax = 50;

/// The first few lines of a list that may be long.
std::string some_of(const std::vector<std::string>& lines) {
  std::string text;
  for (std::size_t i = 0; i < std::min(lines.size(), kToldMax); ++i) text += lines[i] + "\n";
  if (lines.size() > kToldMax) text += fmt::format("… and {} more\n", lines.size() - kToldMax);
  return text;
}
}  // namespace

/// One process chordfs-node.
class RingWorld::NodeProgram final : public Program {
 public:
  NodeProgram(RingWorld& ring, Index index, Runtime& runtime, Transport& transport)
      : ring_(ring),
        index_(index),
        disk_(ring.disk(index).open(runtime)),
        node_(runtime, transport, *disk_, config(ring, index)) {
    if (std::exchange(ring_.slots_[index]->has_damaged_store, false))
      asker_.emplace(runtime, transport, ring.endpoints());
    ring_.slots_[index]->program = this;
  }

  awaitable<void> run() override {
    if (asker_ && co_await await_spare(*asker_)) co_return ring_.replace_store(index_);
    auto result = co_await node_.start();
    started_ = result.has_value();
    if (started_) ring_.world_.note(fmt::format("node {} serves: {}", index_, node_.how_started()));
    ring_.ring_changed_ = true;
    if (started_) result = co_await node_.ended();
    ring_.ended(index_, std::move(result), started_);
  }
  awaitable<void> stop() override {
    if (asker_) co_await asker_->stop();
    co_await node_.stop();
  }

  const Node& node() const { return node_; }
  bool started() const { return started_; }

 private:
  static NodeConfig config(RingWorld& ring, Index index) {
    const auto& slot = *ring.slots_[index];
    NodeConfig config{.self = slot.host->endpoint(),
                      .join = slot.via,
                      .arc_bits = ring.options_.arc_bits,
                      .positions = ring.options_.positions,
                      .replicas = ring.options_.replicas,
                      .relaxed = ring.options_.relaxed,
                      .boot = fmt::format("boot {}", slot.power_losses),
                      .entries_max = ring.options_.entries_max,
                      .level = ring.options_.level,
                      .evict_after = ring.options_.evict_after,
                      .sweep_every = ring.options_.sweep_every,
                      .quarantine = ring.options_.quarantine,
                      .keep_deleted = ring.options_.keep_deleted,
                      .compare_every = ring.options_.compare_every};
    for (std::size_t i = 0; i < ring.options_.further_disks; ++i) config.further_disks.push_back(further_disk(i));
    if (ring.options_.zones > 0) config.zone = fmt::format("zone{}", index % ring.options_.zones);
    if (ring.options_.configure) ring.options_.configure(index, config);
    config.ring.on_change = [&ring] { ring.ring_changed_ = true; };
    return config;
  }

  RingWorld& ring_;
  const Index index_;
  std::unique_ptr<Disk> disk_;
  Node node_;
  std::optional<RingClient> asker_;
  bool started_ = false;
};

/// The person at the keyboard, with the commands `chordfs leave` and `chordfs upgrade`.
class RingWorld::Operator final : public Program {
 public:
  Operator(RingWorld& ring, Runtime& runtime, Transport& transport)
      : ring_(ring), runtime_(runtime), transport_(transport), tasks_(runtime) {}

  void leave(Index index) { tasks_.spawn("leave", ask_to_leave(index)); }
  void upgrade() { tasks_.spawn("upgrade", ask_to_upgrade()); }
  awaitable<void> stop() override {
    tasks_.stop();
    co_await tasks_.join();
  }

 private:
  /// A request without a ring would be answered by a node of another ring that has taken the address of a dead one.
  void name_ring(Request& request, Index index) {
    const auto* node = ring_.node(index);
    request.header.set_ring(node != nullptr ? node->ring_id().bytes() : std::string(Uuid::kBytes, '?'));
  }

  awaitable<void> ask_to_leave(Index index) {
    while (!ring_.gone(index)) {
      Request request;
      auto& slot = *ring_.slots_.at(index);
      const bool cancels = slot.is_to_stay;
      request.header.mutable_leave()->set_force(slot.force == Force::yes);
      request.header.mutable_leave()->set_step(cancels ? wire::LeaveRequest::CANCEL : wire::LeaveRequest::BEGIN);
      name_ring(request, index);
      const auto reply = answered(co_await transport_.call(ring_.host(index).endpoint(), std::move(request), 1s));
      // The administrator accepts that the data no longer survives the loss of a zone.
      if (!reply && reply.error().context.contains("loss of a zone")) slot.force = Force::yes;
      if (cancels && reply && reply->header.leave().stays()) {
        slot.leaving = slot.is_to_stay = false;
        co_return;
      }
      co_await runtime_.sleep(kLeavePoll);
    }
  }

  awaitable<void> ask_to_upgrade() {
    for (const auto step : {wire::UpgradeRequest::PREPARE, wire::UpgradeRequest::BEGIN})
      while (!co_await all_are_through(step)) co_await runtime_.sleep(kLeavePoll);
    ring_.upgraded_ = true;
  }

  awaitable<bool> all_are_through(wire::UpgradeRequest::Step step) {
    bool all = true;
    for (Index index = 0; index < ring_.node_count(); ++index) {
      if (ring_.gone(index)) continue;
      Request request;
      request.header.mutable_upgrade()->set_step(step);
      request.header.mutable_upgrade()->set_level(kLevelCurrent);
      name_ring(request, index);
      const auto reply = answered(co_await transport_.call(ring_.host(index).endpoint(), std::move(request), 1s));
      all = all && reply && (step != wire::UpgradeRequest::BEGIN || reply->header.upgrade().arcs_left() == 0);
    }
    co_return all;
  }

  RingWorld& ring_;
  Runtime& runtime_;
  Transport& transport_;
  TaskGroup tasks_;
};

RingWorld::RingWorld(RingWorldOptions options) : RingWorld(std::move(options), nullptr) {}

RingWorld::RingWorld(RingWorldOptions options, World* shared)
    : options_(std::move(options)),
      own_world_(shared == nullptr ? std::make_unique<World>(options_.seed) : nullptr),
      world_(shared == nullptr ? *own_world_ : *shared) {
  // No run lasts for a day. A scenario that needs longer sessions changes the ring's settings.
  kSessionTimeoutSeconds = kLockTimeout.count();
  stranger_.emplace(*this);
  operator_ = &world_.add_host({.program = [this](Runtime& runtime, Transport& transport) {
    return std::make_unique<Operator>(*this, runtime, transport);
  }});
  operator_->start();
  world_.after_step([this] { check_step(); });
  if (own_world_) world_.network().watch(&blocks_);
}

RingWorld& RingWorld::add_second_ring(RingWorldOptions options) {
  // The watch would take the other ring's blocks for its own.
  world_.network().watch(nullptr);
  second_.reset(new RingWorld(std::move(options), &world_));
  return *second_;
}

std::optional<Endpoint> RingWorld::client_address() const {
  if (own_world_) return std::nullopt;
  return Endpoint{fmt::format("{}0.{}", network_name(), world_.host_count()), 4100};
}

RingWorld::~RingWorld() = default;

// ---- What happens to nodes. ----

RingWorld::Index RingWorld::make_slot(std::vector<Endpoint> via) {
  const Index index = slots_.size();
  auto& slot = *slots_.emplace_back(std::make_unique<Slot>());
  slot.via = std::move(via);
  auto disk = options_.disk;
  disk.watch = [this, index](FileEvent event, const std::string& file, const Bytes& contents) {
    if (file_watch_ && !slots_[index]->gone) file_watch_(index, event, file, contents);
  };
  slot.disk = std::make_unique<SimDisk>(world_.runtime(), std::move(disk));
  for (std::size_t i = 0; i < options_.further_disks; ++i)
    slot.disk->attach(further_disk(i), options_.disk.capacity_bytes, {.rotates = i > 0});
  double rate = 1;
  if (options_.clock_rates)
    rate = 0.8 + static_cast<double>(Rng::derived(options_.seed, "clock rate", index).below(46)) / 100;
  // Each node has a port of its own, because the checker names nodes by their ports.
  Endpoint endpoint{fmt::format("{}0.{}", network_name(), index), static_cast<std::uint16_t>(kPortFirst + index)};
  slot.host =
      &world_.add_host({.endpoint = endpoint,
                        .clock_rate = rate,
                        .program = [this, index](Runtime& runtime, Transport& transport) -> std::unique_ptr<Program> {
                          const auto& own = *slots_[index];
                          if (own.lent)
                            return stranger_->program(runtime, transport, own.host->endpoint(), own.stranger_via);
                          return std::make_unique<NodeProgram>(*this, index, runtime, transport);
                        }});
  slot.host->on_death([this, &slot, index](SimHost::Death death) {
    if (std::exchange(slot.lent, false))
      return stranger_->crash(death == SimHost::Death::machine ? Crash::power_loss : Crash::process_kill);
    slot.disk->crash(death == SimHost::Death::machine ? Crash::power_loss : Crash::process_kill);
    slot.power_losses += death == SimHost::Death::machine;
    blocks_.dies(index);
    slot.program = nullptr;
    arcs_.died(index);
    world_.note(fmt::format("node {} dies", index));
    ring_changed_ = fate_changed_ = true;
  });
  slot.host->start();
  return index;
}

RingWorld::Index RingWorld::found() {
  const Index index = make_slot({});
  bool serves = world_.run_until([&] { return serving(index); }, 1min);
  CHECK(serves, "the first node does not start");
  return index;
}

RingWorld::Index RingWorld::add_node(std::vector<Index> via) {
  CHECK(!via.empty(), "a second ring is not meant");
  std::vector<Endpoint> doors;
  for (auto door : via) doors.push_back(host(door).endpoint());
  world_.note(fmt::format("node {} is to join through node {}", slots_.size(), via.front()));
  return make_slot(std::move(doors));
}

void RingWorld::leave(Index index, Force force) {
  slots_.at(index)->force = force;
  auto& slot = *slots_.at(index);
  if (std::exchange(slot.leaving, true)) return;
  world_.note(fmt::format("node {} is asked to leave", index));
  operator_->program_as<Operator>().leave(index);
}

void RingWorld::upgrade() {
  world_.note("the ring is upgraded");
  operator_->program_as<Operator>().upgrade();
}

void RingWorld::restart(Index index, std::optional<Index> via) {
  auto& slot = *slots_.at(index);
  if (slot.gone || slot.host->alive()) return;
  if (slot.leaving && has_left(slot)) {
    slot.gone = true;
    return;
  }
  world_.note(fmt::format("node {} starts again", index));
  // If the node was to join through one that has left meanwhile, it gets another to join through.
  bool door_left = std::ranges::any_of(slots_, [&](const auto& other) {
    return other->gone && std::ranges::count(slot.via, other->host->endpoint()) > 0;
  });
  if (door_left && !via && !serving_nodes().empty()) via = serving_nodes().front();
  if (via) slot.via = {host(*via).endpoint()};
  slot.host->start();
  fate_changed_ = true;
}

void RingWorld::move(Index index) {
  auto& slot = *slots_.at(index);
  ++slot.moves;
  Endpoint to{fmt::format("{}{}.{}", network_name(), slot.moves, index),
              static_cast<std::uint16_t>(kPortFirst + index)};
  world_.note(fmt::format("node {} moves from {} to {}", index, slot.host->endpoint().text(), to.text()));
  slot.host->move_to(std::move(to));
}

void RingWorld::swap(Index one, Index other) {
  const auto here = host(one).endpoint(), there = host(other).endpoint();
  world_.note(fmt::format("nodes {} and {} swap {} and {}", one, other, here.text(), there.text()));
  host(one).move_to({});
  host(other).move_to(here);
  host(one).move_to(there);
}

void RingWorld::wipe(Index index, Index via, Disks disks) {
  auto& slot = *slots_.at(index);
  CHECK(index != via && !slot.gone && !slot.leaving && !slot.host->alive(), "node {} is not to be wiped", index);
  world_.note(fmt::format("the disk of node {} is replaced by an empty one", index));
  if (planted(Defect::amnesia_after_wipe))
    slot.disk->wipe_all_but(keys::node(""), "o");
  else if (disks == Disks::records)
    slot.disk->wipe_records();
  else
    disks == Disks::all ? slot.disk->wipe() : slot.disk->wipe_first();
  ++slot.wipes;
  restart(index, via);
}

void RingWorld::replace_store(Index index) {
  world_.after({}, [this, index] {
    if (host(index).alive()) host(index).crash();
    wipe(index, serving_nodes().front(), Disks::records);
  });
}

void RingWorld::rot(Index index, const std::string& key, Rot kind) {
  world_.note(fmt::format("record {} of node {} rots in way {}", hex(key), index, std::to_underlying(kind)));
  RecordRot damage{.key = key};
  if (kind == Rot::flipped_bit) {
    damage.value = disk(index).visible()->get(key).value();
    damage.value->front() ^= 1;
  } else if (kind == Rot::extra_record) {
    damage = {key.substr(0, keys::kPrefixBytes) + "\xff", seal_record("\xff", "extra")};
  }
  disk(index).rot(std::move(damage));
}

bool RingWorld::may_lend() const {
  return connecting_ == 0 && !comes_or_goes() && !is_any_lent();
}

bool RingWorld::is_any_lent() const {
  return std::ranges::any_of(slots_, [](const auto& slot) { return !slot->gone && slot->lent; });
}

bool RingWorld::comes_or_goes() const {
  return std::ranges::any_of(slots_, [](const auto& slot) {
    return !slot->gone && (slot->leaving || !slot->disk->durable()->get(keys::node("ring")));
  });
}

void RingWorld::lend(Index index, std::vector<Index> via) {
  auto& slot = *slots_.at(index);
  CHECK(may_lend() && !slot.gone && !slot.host->alive(), "the address of node {} is not to be had", index);
  world_.note(fmt::format("a node of another ring stands where node {} stood", index));
  slot.lent = true;
  slot.stranger_via.clear();
  for (auto door : via) slot.stranger_via.push_back(host(door).endpoint());
  slot.host->start();
}

void RingWorld::abandon(Index index) {
  auto& slot = *slots_.at(index);
  world_.note(fmt::format("node {} is dead for good", index));
  slot.gone = true;
  if (slot.host->alive()) slot.host->power_off();
}

/// The node had left the ring and deleted its identity before it crashed.
bool RingWorld::has_left(const Slot& slot) const {
  return !slot.disk->visible()->get(keys::node("identity")).has_value();
}

void RingWorld::ended(Index index, Result<void> how, bool had_started) {
  auto& slot = *slots_.at(index);
  world_.note(fmt::format("node {} ends: {}", index, how ? "it has left" : how.error().text()));
  bool left = had_started && how.has_value();
  if (left && !slot.leaving) violation(fmt::format("node {} left without being asked", index));
  slot.has_damaged_store = how.code() == Errc::corrupt && slot.disk->has_rot();
  if (!how && had_started && !slot.has_damaged_store) {
    // A full disk is no reason to stop: a node that has started waits for room.
    if (how.code() == Errc::disk_full || !slot.disk_forgiven)
      violation(fmt::format("node {} stopped by itself: {}", index, how.error().text()));
  }
  world_.after({}, [this, index, left, incarnation = slot.host->incarnation()] {
    auto& ending = *slots_.at(index);
    if (ending.host->incarnation() != incarnation) return;
    if (left) ending.gone = true;
    if (ending.host->alive()) ending.host->crash();
    if (!left) world_.after(kRestartAfter, [this, index] { restart(index); });
  });
}

// ---- What is so. ----

RingWorld::Index RingWorld::index_of(const SimHost& host) const {
  for (Index i = 0; i < slots_.size(); ++i)
    if (slots_[i]->host == &host) return i;
  CHECK(false, "host {} is no node", host.index());
  return 0;
}

const Node* RingWorld::node(Index index) const {
  const auto* program = slots_.at(index)->program;
  return program != nullptr && program->node().arcs() != nullptr ? &program->node() : nullptr;
}

bool RingWorld::serving(Index index) const {
  const auto* program = slots_.at(index)->program;
  return program != nullptr && program->started();
}

std::vector<SimHost*> RingWorld::members() {
  std::vector<SimHost*> hosts;
  for (const auto& slot : slots_)
    if (!slot->gone) hosts.push_back(slot->host);
  return hosts;
}

std::vector<RingWorld::Index> RingWorld::serving_nodes() const {
  std::vector<Index> nodes;
  for (Index i = 0; i < slots_.size(); ++i)
    if (serving(i) && !slots_[i]->leaving) nodes.push_back(i);
  return nodes;
}

SimHost* RingWorld::leader_of(ArcNumber arc) {
  for (const auto i : serving_nodes())
    if (const auto replica = node(i)->arcs()->find(arc); replica && replica->leads()) return &host(i);
  return nullptr;
}

std::vector<Endpoint> RingWorld::endpoints() const {
  std::vector<Endpoint> all;
  for (const auto& slot : slots_)
    if (!slot->gone && !slot->lent) all.push_back(slot->host->endpoint());
  return all;
}

RingSnapshot RingWorld::snapshot(std::optional<Index> without) const {
  RingSnapshot snapshot;
  for (Index i = 0; i < slots_.size(); ++i) {
    const auto* program = slots_[i]->program;
    if (program == nullptr || program->node().ring() == nullptr) continue;
    if (without && (i == *without || slots_[i]->leaving)) continue;
    for (auto& view : program->node().ring()->members()) snapshot.live.push_back(std::move(view));
  }
  return snapshot;
}

bool RingWorld::may_fail(Index index) const {
  auto rest = snapshot(index);
  if (rest.live.empty()) return false;
  if (mode_ == RingMode::ordinary) return check_invariant(rest, mode_).empty();
  // In a small ring a node that joins may know a single member, and is lost if that one dies. So no node may fail while
  // another joins or leaves.
  for (const auto& slot : slots_)
    if (!slot->gone && (slot->leaving || (slot->program != nullptr && !slot->program->started()))) return false;
  return check_invariant(rest, mode_).empty();
}

bool RingWorld::may_leave(Index index) const {
  auto rest = snapshot(index);
  return !rest.live.empty() && serving(index) && check_invariant(rest, RingMode::small).empty();
}

/// What keeps a node from leaving.
std::string RingWorld::parts_text(Index index) const {
  const auto* node = this->node(index);
  if (node == nullptr) return ": it is down";
  std::string text;
  for (ArcNumber number = 0; number < map().count(); ++number)
    if (const auto arc = node->arcs()->find(number); arc && (arc->raft || arc->retiring || arc->replacing))
      text += fmt::format("{}arc {}{}{}{}{}{}", text.empty() ? ": " : ", ", number,
                          arc->raft ? " view " + arc->raft->view().text() : "", arc->retiring ? " retiring" : "",
                          arc->replacing ? " replacing" : "", arc->fetching ? " fetching" : "",
                          arc->applying ? " applying" : "");
  return text;
}

std::string RingWorld::unsettled_ring() const {
  std::vector<std::string> wrong;
  for (Index i = 0; i < slots_.size(); ++i) {
    const auto& slot = *slots_[i];
    if (slot.gone) continue;
    if (slot.leaving)
      wrong.push_back(fmt::format("node {} has not left yet{}", i, parts_text(i)));
    else if (!serving(i))
      wrong.push_back(fmt::format("node {} does not serve", i));
  }
  if (wrong.empty())
    for (const auto& one : check_ideal(snapshot())) wrong.push_back(one.rule + ": " + one.what);
  return some_of(wrong);
}

/// Returns the leader and its other members, if they are as many and in as many zones as they can be.
std::vector<RingWorld::Index> RingWorld::members_of(ArcNumber arc) const {
  std::vector<Index> members;
  std::set<Index> zones, used;
  const auto serving = serving_nodes();
  for (const auto i : serving) {
    zones.insert(i % options_.zones);
    const auto part = node(i)->arcs()->find(arc);
    if (!part || !part->raft) continue;
    used.insert(i % options_.zones);
    members.insert(part->leads() ? members.begin() : members.end(), i);
  }
  const auto wanted = std::min(serving.size(), static_cast<std::size_t>(replicas_));
  return members.size() == wanted && used.size() == std::min(wanted, zones.size()) ? members : std::vector<Index>();
}

/// The nodes that should hold the arc: without zones, the first ones clockwise from its point.
std::vector<RingWorld::Index> RingWorld::holders(ArcNumber arc) const {
  if (options_.zones > 0) return members_of(arc);
  std::map<Id, Index> positions;
  for (Index i = 0; i < slots_.size(); ++i)
    if (const auto* node = this->node(i); node != nullptr && node->ring() != nullptr)
      for (const auto& view : node->ring()->members()) positions[view.self.id] = i;
  std::vector<Index> order;
  auto next = positions.lower_bound(map().point(arc));
  for (std::size_t seen = 0; seen < positions.size(); ++seen, ++next) {
    if (next == positions.end()) next = positions.begin();
    if (std::ranges::count(order, next->second) == 0) order.push_back(next->second);
  }
  order.resize(std::min(order.size(), static_cast<std::size_t>(replicas_)));
  return order;
}

TablePtr RingWorld::table(TableId id) const {
  TablePtr newest;
  for (Index i = 0; i < slots_.size(); ++i) {
    const auto* service = node(i) == nullptr ? nullptr : node(i)->block_service();
    const auto known = service == nullptr ? nullptr : service->tables().known(id);
    if (known && (!newest || known->version > newest->version)) newest = known;
  }
  return newest;
}

StorageClasses RingWorld::classes() const {
  const auto* newest = &wire::Roster::default_instance();
  for (const auto i : serving_nodes())
    if (const auto& known = node(i)->roster().known(); known.number() > newest->number()) newest = &known;
  return newest->classes();
}

std::vector<RingWorld::Index> RingWorld::nodes_with_tag(std::string_view tag) const {
  auto nodes = serving_nodes();
  std::erase_if(nodes, [&](Index i) { return !tag.empty() && !node(i)->blocks()->disks().has_disk_for(tag); });
  return nodes;
}

std::optional<RingWorld::Index> RingWorld::index_of(const wire::Peer& node) const {
  for (Index i = 0; i < slots_.size(); ++i)
    if (slots_[i]->disk->visible()->get(keys::node("identity")).value_or("").starts_with(node.node())) return i;
  return std::nullopt;
}

std::vector<RingWorld::Index> RingWorld::holders(const BlockName& block) const {
  const auto placement = table(block.table);
  if (!placement) return holders(block.table.arc());
  std::vector<Index> nodes;
  for (const auto holder : placement->row_of(block.id).holders())
    if (const auto index = index_of(placement->nodes[holder].peer())) nodes.push_back(*index);
  return nodes;
}

std::string RingWorld::unsettled_blocks(TableId id, const std::vector<Index>& nodes, std::size_t holders) const {
  const auto placement = table(id);
  for (const auto i : serving_nodes()) {
    const auto& service = *node(i)->block_service();
    if (service.is_upgraded() && (upgraded_ || supports(options_.level, feature::kPlacement)) &&
        (!placement || service.tables().known(id) == nullptr))
      return fmt::format("arc {}: node {} has no placement table", id, i);
    const auto stored = node(i)->blocks()->buckets(id);
    const bool has_strays = placement
                                ? (stored & ~placement->held_by(placement->index_of(node(i)->self().node()))).any()
                                : stored.any() && std::ranges::count(nodes, i) == 0;
    if (has_strays) return fmt::format("arc {}: node {} keeps blocks that it should not hold", id, i);
  }
  if (!placement) return {};
  std::vector<bool> serves, fits;
  for (const auto& listed : placement->nodes) {
    const auto index = index_of(listed.peer());
    serves.push_back(index && serving(*index));
    fits.push_back(serves.back() && (id.is_default() || std::ranges::count(nodes, *index) > 0));
  }
  for (const auto& row : placement->rows) {
    const auto served =
        static_cast<std::size_t>(std::ranges::count_if(row.holders(), [&](NodeIndex one) { return fits[one]; }));
    const bool is_moving = std::ranges::any_of(row.formers(), [&](NodeIndex one) { return serves[one]; });
    if (served != holders || is_moving || (row.formers().empty() && row.min_copies() != row.min_copies_of_new_blocks()))
      return fmt::format("arc {}: a bucket has {} holders, of which {} serve, and {} former ones", id,
                         row.holders().size(), served, row.formers().size());
  }
  return {};
}

std::string RingWorld::unsettled_class(ClassNumber number, const wire::StorageClass& wanted) const {
  const auto nodes = nodes_with_tag(wanted.tag());
  const auto replicas = wanted.replicas() == 0 ? static_cast<std::size_t>(replicas_) : wanted.replicas();
  for (ArcNumber arc = 0; arc < map().count(); ++arc)
    if (auto wrong = unsettled_blocks({arc, number}, nodes, std::min(replicas, serving_nodes().size())); !wrong.empty())
      return wrong;
  std::string wrong;
  for (const auto i : wanted.tag().empty() ? std::vector<Index>() : nodes)
    block_index::scan(*slots_[i]->disk->visible(), {}, {}, [&](const BlockName& name, BlockEntry entry) {
      const auto* on = node(i)->blocks()->disks().find(entry.disk);
      if (name.table.storage_class() == number && !entry.damaged && on != nullptr && on->is_readable() &&
          on->tag() != wanted.tag() && slots_[i]->disk->file(name.file()).size() > Disk::kSmallFileBytesMax)
        wrong = fmt::format("P12: node {} has {} on a disk with the tag {}", i, name.file(), on->tag());
      return wrong.empty();
    });
  return wrong;
}

std::string RingWorld::unsettled() const {
  if (auto wrong = unsettled_ring(); !wrong.empty()) return wrong;
  std::vector<std::string> wrong;
  for (ArcNumber arc = 0; arc < map().count(); ++arc)
    if (auto one = unsettled_arc(arc); !one.empty()) wrong.push_back(std::move(one));
  const auto listed = classes();
  for (ClassNumber number = 1; number < count_classes(listed); ++number)
    if (auto one = unsettled_class(number, listed_class(listed, number)); !one.empty()) wrong.push_back(std::move(one));
  return some_of(wrong);
}

namespace {
/// What a leader knows of its members.
std::string members_text(const Raft& raft) {
  if (!raft.leads()) return {};
  auto text = fmt::format(", term {}, commit {} of {}", raft.term(), raft.commit(), raft.log().last());
  for (const auto& member : raft.view().everybody())
    if (const auto* known = raft.progress(member))
      text += fmt::format("; {} matches {}{}{}, silent for {}", member.at.port, known->match,
                          known->probing ? " probing" : "", known->snapshot ? " snapshot" : "", known->silent);
  return text;
}
}  // namespace

std::string RingWorld::unsettled_arc(ArcNumber number) const {
  const auto order = holders(number);
  std::optional<Index> leader;
  std::map<Index, const Raft*> replicas;
  for (Index i = 0; i < slots_.size(); ++i) {
    const auto* node = this->node(i);
    if (node == nullptr) continue;
    const bool wanted = std::ranges::count(order, i) > 0;
    const auto arc = node->arcs()->find(number);
    const bool has = arc && arc->raft;
    if (has != wanted)
      return fmt::format("arc {}: node {} {} a replica", number, i, has ? "should not have" : "should have");
    if (!has) continue;
    const auto& raft = *arc->raft;
    replicas[i] = &raft;
    if (arc->broken) return fmt::format("arc {}: node {}: {}", number, i, arc->broken->text());
    if (raft.passive() || raft.damaged() || arc->replacing)
      return fmt::format("arc {}: the replica of node {} is not whole", number, i);
    if (raft.view().joint() || !raft.view_committed())
      return fmt::format("arc {}: node {} has the view {}", number, i, raft.view().text());
    if (raft.view().voters.size() != odd_floor(order.size()) || raft.view().everybody().size() != order.size())
      return fmt::format("arc {}: node {} has the view {}{}", number, i, raft.view().text(), members_text(raft));
    if (raft.leads()) leader = i;
  }
  if (!leader) return fmt::format("arc {} has no leader", number);
  const auto& first = *replicas.at(*leader);
  // The leader should be the first voter in this order.
  for (auto i : order) {
    if (i == *leader) break;
    if (first.view().votes(replicas.at(i)->self()))
      return fmt::format("arc {} is led by node {}, and node {} comes first", number, *leader, i);
  }
  for (const auto& [i, raft] : replicas)
    if (raft->commit() + kBehindMax < first.commit() || raft->term() != first.term())
      return fmt::format("arc {}: node {} is behind", number, i);
  return unsettled_blocks(number, order, order.size());
}

std::string RingWorld::settle(Duration limit) {
  const Time until = world_.now() + limit;
  std::string wrong = unsettled(), told;
  while (!wrong.empty() && world_.now() < until) {
    if (wrong != std::exchange(told, wrong)) spdlog::debug("at {} not settled: {}", time_text(), wrong);
    world_.run_for(kLookEvery);
    wrong = unsettled();
  }
  return wrong;
}

std::string RingWorld::settle_ring(Duration limit) {
  const Time until = world_.now() + limit;
  std::string wrong = unsettled_ring();
  while (!wrong.empty() && world_.now() < until) {
    world_.run_for(kLookEvery);
    wrong = unsettled_ring();
  }
  return wrong;
}

// ---- Checks ----

std::string RingWorld::time_text() const {
  return fmt::format("{:.6f} s", std::chrono::duration<double>(world_.elapsed()).count());
}

void RingWorld::violation(std::string text) {
  if (violations_.size() >= kViolationsMax) return;
  violations_.push_back(fmt::format("at {}: {}", time_text(), text));
  world_.note("VIOLATION " + text);
  if (violations_.size() == 1) trace_of_violation_ = ring_text() + world_.trace().text();
}

std::string RingWorld::ring_text() const {
  auto name = [](const Position& p) { return fmt::format("{}/{}", p.at.port - kPortFirst, p.index); };
  auto ring = snapshot().live;
  std::ranges::sort(ring, {}, [](const View& view) { return view.self.id; });
  std::string text;
  for (const auto& view : ring) {
    text += fmt::format("{} after {}:", name(view.self), name(view.predecessor));
    for (const auto& successor : view.successors) text += " " + name(successor);
    text += "\n";
  }
  return text;
}

void RingWorld::check_step() {
  if (watches_arcs_) arcs_.look(world_.only_stepped());
  transactions_.look();
  if (std::exchange(ring_changed_, false) && options_.check_ring) check_ring();
  fate_changed_ = false;
}

void RingWorld::check_ring() {
  ++ring_checks_;
  auto now = snapshot();
  // A node that leaves may make the ring small again. That is right, because may_leave() allowed it.
  bool someone_leaves = std::ranges::any_of(slots_, [](const auto& slot) { return slot->leaving; });
  if (nodes_of(principals(now)) > now.successor_nodes)
    mode_ = RingMode::ordinary;
  else if (someone_leaves)
    mode_ = RingMode::small;
  auto broken = check_invariant(now, mode_);
  if (!broken.empty()) violation("the ring's invariant: " + text_of(broken));
}

}  // namespace chordfs
