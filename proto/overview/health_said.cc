#include <algorithm>
#include <tuple>

#include "proto/base/text/printable.h"
#include "proto/client/whole_ring.h"
#include "proto/overview/health.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/replica_role.h"
#include "proto/wire/times.h"

// What the nodes say of themselves and of one another, put together.

namespace chordfs {

namespace {
constexpr std::size_t kNamedMax = 256;
/// While arcs change hands a look may find nobody who leads them: worth another one.
constexpr int kLooksMax = 5;
constexpr Duration kLookAgainAfter = 300ms, kVisitSkewMax = 3s;
/// An arc that has had no leader for so long is not about to get one, as with a full disk or a broken link.
constexpr Duration kElectionMax = 15s;

/// A node whose first disk hangs has withdrawn from the ring, and what it says of its replicas is out of date.
void drop_stalled(std::vector<wire::Status>& statuses) {
  std::erase_if(statuses, [](const wire::Status& status) { return status.stalled_milliseconds() > 0; });
}

bool answers_though_evicted(const ClusterNode& node) {
  return node.answers && node.state == ClusterNode::State::out;
}

/// An evicted node may reach no other, and would blame them all.
void drop_suspicions_of_evicted(const ClusterMap& map, std::vector<wire::Status>& statuses) {
  for (auto& status : statuses) {
    if (!answers_though_evicted(*map.find(status.peer().node()))) continue;
    status.clear_suspected();
    status.clear_suspected_for();
  }
}

void add_evicted_nodes(Health& health) {
  for (const auto& node : health.map.nodes) {
    if (!answers_though_evicted(node) || node.is_fenced) continue;
    const auto name = printable(node.at.text());
    health.partial_failures.push_back(
        {.kind = PartialFailure::Kind::broken_link,
         .node = name,
         .text = name + " runs, but is evicted",
         .advice = "unless it has just returned, check its connections to and from the other nodes"});
  }
}

ArcHealth::Member member_of(const wire::Status::Arc::Member& said) {
  return {.node = hex(said.peer().node()),
          .learner = said.learner(),
          .live = said.live(),
          .complete = said.complete(),
          .votes_old = !said.incoming(),
          .votes_new = !said.outgoing(),
          .bytes_left = said.bytes_left(),
          .lacks_blocks = said.lacks_blocks()};
}

/// Of each arc the row of who leads it, the latest term if there are several. Rows of arcs that cannot be are left out.
std::vector<const wire::Status::Arc*> leaders(const ArcMap& arcs, const std::vector<wire::Status>& statuses) {
  std::vector<const wire::Status::Arc*> rows(arcs.count());
  for (const auto& status : statuses)
    for (const auto& row : status.arcs()) {
      // Only the row of a leader lists the arc's members.
      if (row.members().empty() || row.arc() >= arcs.count()) continue;
      auto& known = rows[row.arc()];
      if (!known || known->term() < row.term()) known = &row;
    }
  return rows;
}

/// Everybody whom someone counts on: members of arcs that are led, leaders that voters follow.
std::map<std::string, Endpoint> counted_on(const std::vector<wire::Status>& statuses) {
  std::map<std::string, Endpoint> nodes;
  auto add = [&](const wire::Peer& peer) {
    if (!peer.node().empty() && nodes.size() < kNamedMax + statuses.size() && !nodes.contains(peer.node()))
      nodes.emplace(peer.node(), endpoint_of(peer));
  };
  for (const auto& status : statuses)
    for (const auto& row : status.arcs()) {
      if (row.has_leader()) add(row.leader());
      for (const auto& member : row.members()) add(member.peer());
    }
  for (const auto& status : statuses)
    for (const auto& table : status.blocks().tables())
      for (const auto& node : table.nodes())
        if (node.state() == wire::Roster::IN || node.state() == wire::Roster::LEAVING) add(node.peer());
  for (const auto& status : statuses) nodes.erase(status.peer().node());
  return nodes;
}

/// A node may write an IPv6 address without brackets.
std::string as_written_here(const std::string& address) {
  const auto at = parse_endpoint(address);
  return at ? at->text() : address;
}

std::set<std::string> suspected_by_others(const std::vector<wire::Status>& statuses, const Endpoint& self) {
  std::set<std::string> suspected;
  for (const auto& status : statuses)
    if (endpoint_of(status.peer()) != self)
      for (const auto& at : status.suspected())
        if (suspected.size() < kNamedMax) suspected.insert(as_written_here(at));
  return suspected;
}

/// Addresses that are suspected and that no node which answered has.
std::set<std::string> silent(const std::vector<wire::Status>& statuses) {
  auto suspected = suspected_by_others(statuses, {});
  for (const auto& status : statuses) suspected.erase(endpoint_of(status.peer()).text());
  return suspected;
}

/// For how long nobody has heard the nodes that are suspected, by address.
std::map<std::string, Duration> silences(const std::vector<wire::Status>& statuses) {
  std::map<std::string, Duration> known;
  for (const auto& status : statuses) {
    if (status.suspected_for_size() != status.suspected_size()) continue;
    for (int i = 0; i < std::min<int>(status.suspected_size(), kNamedMax); ++i) {
      const auto time = wire::from_milliseconds(status.suspected_for(i));
      auto [one, fresh] = known.try_emplace(as_written_here(status.suspected(i)), time);
      if (!fresh) one->second = std::min(one->second, time);
    }
  }
  return known;
}

/// Whom the ring names and who has not answered: just starting, or just gone.
std::map<std::string, Endpoint> named_by_the_ring(const std::vector<wire::Status>& statuses) {
  std::map<std::string, Endpoint> nodes;
  auto add = [&](const wire::Position& position) {
    const auto& peer = position.peer();
    if (!peer.node().empty() && nodes.size() < kNamedMax) nodes.try_emplace(peer.node(), endpoint_of(peer));
  };
  for (const auto& status : statuses)
    for (const auto& position : status.positions()) {
      add(position.predecessor());
      for (const auto& successor : position.successors()) add(successor);
    }
  return nodes;
}

NodeHealth node_health_of(const ClusterNode& node) {
  return {.state = node.answers ? NodeHealth::State::up : NodeHealth::State::down,
          .answers = node.answers,
          .leaving = node.state == ClusterNode::State::leaving,
          .at = node.at,
          .node = hex(node.identity),
          .zone = node.zone,
          .host = node.host,
          .maintenance_left = node.maintenance_left,
          .stalled_for = node.stalled_for};
}

void add_nodes(Health& health, const std::vector<wire::Status>& statuses) {
  auto counted = counted_on(statuses);
  for (const auto& status : statuses) {
    const auto& mapped = *health.map.find(status.peer().node());
    auto& node = health.nodes.emplace_back(node_health_of(mapped));
    node.leaving = status.leaving();
    if (answers_though_evicted(mapped)) node.state = NodeHealth::State::suspect;
    // Nodes are suspected by address, and this one may have taken that of a lost node.
    const auto had_address = [&](const auto& one) {
      return one.second == node.at && one.first != status.peer().node();
    };
    if (suspected_by_others(statuses, node.at).contains(node.at.text()) && std::ranges::none_of(counted, had_address))
      node.state = NodeHealth::State::suspect;
    node.full = status.disk_total() > 0 && status.disk_free() == 0;
    node.was_rolled_back = status.rolled_back();
    node.metadata_damage = status.metadata_damage();
    node.block_bytes = status.blocks().bytes();
    for (const auto& disk : status.blocks().disks())
      if (!disk.failure().empty()) node.failed_disks.push_back(disk.path());
  }

  // A node that is out is down while an arc counts on it, and lost afterwards.
  for (const auto& node : health.map.nodes)
    if (!node.answers && (counted.erase(node.identity) > 0 || node.state != ClusterNode::State::out))
      health.nodes.push_back(node_health_of(node));
  for (const auto& [node, at] : counted) health.nodes.push_back(node_health_of({.identity = node, .at = at}));
  // Nobody says their names while their arcs have no leader.
  for (const auto& text : silent(statuses)) {
    auto at = parse_endpoint(text);
    if (!at || std::ranges::find(health.nodes, *at, &NodeHealth::at) != health.nodes.end()) continue;
    const auto known = std::ranges::find(health.map.nodes, *at, &ClusterNode::at);
    health.nodes.push_back(node_health_of(known == health.map.nodes.end() ? ClusterNode{.at = *at} : *known));
  }
  for (const auto& [node, at] : named_by_the_ring(statuses))
    if (std::ranges::find(health.nodes, at, &NodeHealth::at) == health.nodes.end())
      health.nodes.push_back(
          {.state = NodeHealth::State::suspect, .answers = false, .at = at, .node = hex(node), .zone = ""});
  const auto silent_for = silences(statuses);
  for (auto& node : health.nodes)
    if (auto silence = silent_for.find(node.at.text());
        silence != silent_for.end() && node.state != NodeHealth::State::up)
      node.silent_for = silence->second;
  std::ranges::sort(health.nodes, {}, [](const NodeHealth& node) { return std::tie(node.at, node.node); });
}
/// Of an arc that nobody who answers leads: whether those who are there will have a leader in a moment.
void look_for_voters(ArcHealth& arc, ArcNumber number, const Health& health,
                     const std::vector<wire::Status>& statuses) {
  std::set<std::string> there;
  std::size_t voters = static_cast<std::size_t>(std::max(health.replicas, 1));
  std::uint64_t term = 0;
  std::set<std::string> followed, answer, named;
  for (const auto& status : statuses) answer.insert(status.peer().node());
  for (const auto& status : statuses)
    for (const auto& row : status.arcs()) {
      if (row.arc() != number || replica_role(row) == ReplicaRole::learner) continue;
      there.insert(status.peer().node());
      if (row.has_leader()) followed.insert(row.leader().node());
      for (const auto& voter : row.voters())
        if (answer.contains(voter.node())) named.insert(voter.node());
      if (row.voters_size() > 0 && row.term() >= term) {
        term = row.term();
        voters = static_cast<std::size_t>(row.voters_size());
      }
      if (!row.has_leaderless()) continue;
      const auto time = wire::from_milliseconds(row.leaderless());
      arc.leaderless = std::min(arc.leaderless.value_or(time), time);
    }
  // Whoever is followed and answers is about to lead, or has just handed over.
  const bool known = std::ranges::any_of(followed, [&](const auto& node) { return answer.contains(node); });
  // The nodes answer at different moments, so a voter's own answer may be from before its promotion.
  if (arc.leaderless.value_or(kVisitSkewMax) < kVisitSkewMax) there.merge(named);
  const bool has_majority = !there.empty() && static_cast<int>(there.size()) >= majority_among(voters);
  arc.choosing = known || (has_majority && arc.leaderless.value_or(0s) < kElectionMax);
}

void add_broken_links(Health& health) {
  std::map<std::string, std::string> answering;
  for (const auto& node : health.nodes)
    if (node.answers) answering[node.at.text()] = node.node;
  std::set<std::pair<std::string, std::string>> broken;
  for (const auto& link : health.partial_failures)
    if ((link.kind == PartialFailure::Kind::broken_link || link.kind == PartialFailure::Kind::drops_large_packets) &&
        answering.contains(link.node) && answering.contains(link.peer))
      broken.insert(std::minmax(answering[link.node], answering[link.peer]));
  for (const auto& [one, other] : broken) {
    ArcHealth::BrokenLink link{.one = one, .other = other, .relays = {}};
    for (const auto& [address, node] : answering)
      if (node != one && node != other && !broken.contains(std::minmax(node, one)) &&
          !broken.contains(std::minmax(node, other)))
        link.relays.insert(node);
    for (auto& arc : health.arcs)
      if (arc.votes(one) && arc.votes(other)) arc.broken_links.push_back(link);
  }
}

/// Adds what voters say of their own blocks to what their leaders say of them.
void add_lacking_blocks(Health& health, const std::vector<wire::Status>& statuses) {
  for (const auto& status : statuses) {
    const auto node = hex(status.peer().node());
    for (const auto& row : status.arcs()) {
      if (!row.lacks_blocks() || row.arc() >= health.arcs.size()) continue;
      auto& members = health.arcs[row.arc()].members;
      const auto member = std::ranges::find(members, node, &ArcHealth::Member::node);
      if (member == members.end()) continue;
      member->lacks_blocks = true;
      member->complete = false;
    }
  }
}

LostNode lost_node_of(const ClusterNode& node) {
  LostNode lost{.node = hex(node.identity),
                .at = node.at,
                .silent_for = node.out_for,
                .fenced = node.is_fenced,
                .host = node.host,
                .zone = node.zone,
                .is_stalled = node.stalled_for.has_value()};
  Uuid::parse(node.identity, lost.identity);
  return lost;
}

/// A node that is out, and whose blocks an arc still waits for, has to be forgotten if it never comes back.
void add_awaited(Health& health, const PlacementTable& table,
                 const std::map<std::string, const wire::BlockStatus::Survey*>& said) {
  for (std::size_t index = 0; index < table.nodes.size(); ++index) {
    const auto& peer = table.nodes[index].peer();
    const auto number = static_cast<NodeIndex>(index);
    if (!table.is_out(number) || said.contains(peer.node())) continue;
    const auto is_only_holder = [number](const BucketRow& row) {
      return row.holders().size() == 1 && row.holders().front() == number;
    };
    // A holder stays one if no node can replace it, also after it is forgotten.
    if ((table.listing(number) & ~table.held_by(number)).none() &&
        (table.nodes[index].state() == wire::Roster::FORGOTTEN || std::ranges::none_of(table.rows, is_only_holder)))
      continue;
    const auto* mapped = health.map.find(peer.node());
    auto node =
        lost_node_of(mapped != nullptr ? *mapped : ClusterNode{.identity = peer.node(), .at = endpoint_of(peer)});
    node.is_awaited = true;
    const auto known = std::ranges::find(health.lost, node.identity, &LostNode::identity);
    if (known == health.lost.end())
      health.lost.push_back(std::move(node));
    else
      known->is_awaited = true;
  }
}

std::string sole_voter_of(const ArcHealth& arc) {
  if (std::ranges::count(arc.members, false, &ArcHealth::Member::learner) != 1) return {};
  return std::ranges::find(arc.members, false, &ArcHealth::Member::learner)->node;
}

void add_placement(Health& health, const std::vector<wire::Status>& statuses) {
  using Surveys = std::map<std::string, const wire::BlockStatus::Survey*>;
  Surveys none;
  std::uint64_t roster = 0;
  bool all_listed = true;
  for (const auto& status : statuses) {
    roster = std::max(roster, status.blocks().roster());
    all_listed = all_listed && status.blocks().roster() != 0;
    none[status.peer().node()] = nullptr;
  }
  std::map<TableId, Surveys> said;
  for (const auto& status : statuses)
    for (const auto& row : status.blocks().surveys())
      said.try_emplace(table_in(row), none).first->second[status.peer().node()] = &row;
  std::vector<ArcHealth::ClassBlocks> classes;
  for (ClassNumber number = 1; number < count_classes(health.map.classes); ++number)
    classes.push_back({.number = number,
                       .wanted = health.wanted_of(health.map.for_class(number).replicas),
                       .has_data = health.map.has_data(number)});

  for (const auto& status : statuses) {
    const auto node = hex(status.peer().node());
    // A node sends the table of an arc's default class before its others.
    for (const auto& sent : status.blocks().tables()) {
      const auto id = table_in(sent);
      if (id.arc() >= health.arcs.size() || health.arcs[id.arc()].leader != node) continue;
      auto& arc = health.arcs[id.arc()];
      if (id.is_default()) arc.classes = classes;
      if (id.storage_class() > arc.classes.size()) continue;
      const auto table = PlacementTable::parse(sent);
      arc.led = arc.led && table;
      if (!table) continue;
      const auto& surveys = said.try_emplace(id, none).first->second;
      (id.is_default() ? arc.blocks : arc.classes[id.storage_class() - 1].blocks) =
          std::make_shared<const BlockHealth>(*table, surveys, sole_voter_of(arc));
      arc.is_planned = arc.is_planned && all_listed && table->roster >= roster;
      add_awaited(health, *table, surveys);
    }
  }
  health.transfers = transfers_of(statuses);
}

void add_lost_nodes(Health& health) {
  for (const auto& node : health.map.nodes) {
    const bool is_down = std::ranges::count(health.nodes, hex(node.identity), &NodeHealth::node) > 0;
    if (!is_down && !node.is_replaced) health.lost.push_back(lost_node_of(node));
  }
  std::ranges::sort(health.lost, {}, &LostNode::node);
}

}  // namespace

Health health_of(const Uuid& ring, const ArcMap& arcs, std::vector<wire::Status> statuses) {
  Health health{.ring = ring,
                .replicas = 0,
                .relaxed = false,
                .nodes = {},
                .lost = {},
                .arcs = std::vector<ArcHealth>(arcs.count()),
                .parts = {},
                .map = ClusterMap::of(statuses)};
  drop_stalled(statuses);
  drop_suspicions_of_evicted(health.map, statuses);
  add_nodes(health, statuses);
  add_lost_nodes(health);
  health.replicas = replicas_in(statuses);
  health.layout = layout_in(statuses);
  health.space = space_of(statuses);
  if (const auto latest = std::ranges::max_element(statuses, {}, &wire::Status::settings); latest != statuses.end()) {
    health.schedule_overdue =
        std::chrono::seconds(std::min<std::uint64_t>(latest->schedule_overdue_seconds(), INT32_MAX));
    health.mirror_lag = latest->mirror_lag();
  }
  for (const auto& status : statuses) {
    health.relaxed = health.relaxed || status.relaxed();
    auto& parts = health.parts[hex(status.peer().node())];
    for (const auto& row : status.arcs())
      if (row.arc() < arcs.count() && replica_role(row) != ReplicaRole::learner) parts.insert(row.arc());
    for (const auto& row : status.arcs())
      health.leaderless_voters = std::max(health.leaderless_voters, static_cast<std::size_t>(row.voters_size()));
  }
  auto rows = leaders(arcs, statuses);
  for (ArcNumber arc = 0; arc < arcs.count(); ++arc) {
    if (!rows[arc]) {
      look_for_voters(health.arcs[arc], arc, health, statuses);
      continue;
    }
    health.arcs[arc].led = true;
    health.arcs[arc].leader = hex(rows[arc]->leader().node());
    for (const auto& member : rows[arc]->members()) health.arcs[arc].members.push_back(member_of(member));
  }
  add_lacking_blocks(health, statuses);
  add_placement(health, statuses);
  health.classes = classes_of(health, statuses);
  std::set<std::string> addresses;
  for (const auto& node : health.nodes) addresses.insert(node.at.text());
  for (const auto& node : health.lost) addresses.insert(node.at.text());
  health.partial_failures = partial_failures_of(statuses, addresses);
  add_broken_links(health);
  add_evicted_nodes(health);
  return health;
}

std::vector<Endpoint> not_heard(const std::vector<wire::Status>& statuses) {
  std::set<Endpoint> nodes;
  for (const auto& [node, at] : counted_on(statuses)) nodes.insert(at);
  for (const auto& text : silent(statuses))
    if (auto at = parse_endpoint(text)) nodes.insert(*at);
  return {nodes.begin(), nodes.end()};
}

namespace {
awaitable<Result<RingLook>> look_once(RingClient& client) {
  CO_TRY(auto statuses, co_await client.walk_with_placement());
  // One that the ring has dropped already may be alive, and an arc still counts on it: asked by name.
  if (auto more = not_heard(statuses); !more.empty()) {
    for (auto& at : more) client.add_peer(std::move(at));
    CO_TRY(statuses, co_await client.walk_with_placement());
  }
  auto health = health_of(client.ring(), client.arcs(), statuses);
  drop_stalled(statuses);
  co_return RingLook{std::move(statuses), std::move(health)};
}

/// Everybody is there, and yet arcs have no leader: they are changing hands, or were while we went round.
/// Under a new leader the voters also take a moment to compare their blocks.
bool is_between_leaders(const Health& health) {
  const auto lacks_blocks = [](const ArcHealth& arc) {
    return std::ranges::any_of(arc.members, [](const auto& member) { return member.live && member.lacks_blocks; });
  };
  if (std::ranges::any_of(health.arcs, lacks_blocks)) return true;
  // The roster takes a moment to readmit a node that has returned.
  if (std::ranges::any_of(health.map.nodes, answers_though_evicted)) return true;
  // At a new epoch the holders take a moment to compare their buckets.
  const auto is_unsure = [](const ArcHealth& arc) {
    return !arc.is_planned ||
           !std::ranges::all_of(arc.classes, [](const auto& one) { return one.blocks != nullptr; }) ||
           std::ranges::any_of(arc.tables_with_data(), [](const auto* table) { return !table->incomplete().empty(); });
  };
  if (health.count(NodeHealth::State::down) == 0 && health.transfers.repair_bytes == 0 &&
      std::ranges::any_of(health.arcs, is_unsure))
    return true;
  if (health.count(NodeHealth::State::down) == 0 && health.choosing() > 0) return true;
  // A node that missed this look's timeout, but that its peers still hear, is only busy.
  const auto is_missed_by_peers = [](const NodeHealth& node) {
    return node.state == NodeHealth::State::down && (node.silent_for || node.stalled_for);
  };
  return health.count(ArcHealth::Copies::no_majority) > 0 && std::ranges::none_of(health.nodes, is_missed_by_peers);
}
}  // namespace

awaitable<Result<RingLook>> look_at_ring(RingClient& client) {
  for (int looks = 1;; ++looks) {
    CO_TRY(auto look, co_await look_once(client));
    if (looks == kLooksMax || !is_between_leaders(look.health)) co_return look;
    co_await client.runtime().sleep(kLookAgainAfter);
  }
}

awaitable<Result<Health>> look_at_health(RingClient& client) {
  CO_TRY(auto look, co_await look_at_ring(client));
  co_return std::move(look.health);
}

}  // namespace chordfs
