#include "daemon/node/blocks/table_keeper.h"

#include <spdlog/spdlog.h>

#include <ranges>

#include "daemon/node/cluster/roster_keeper.h"
#include "daemon/node/planner/planner.h"
#include "daemon/node/shared/propose.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

namespace {
constexpr Duration kKeepTablesEvery = 200ms, kTableRetry = 500ms;
/// Announcements are repeated for nodes that have missed one. A larger ring repeats them less often.
constexpr Duration kAnnounceEvery = 1s, kAnnouncePausePerNode = 30ms;
constexpr std::size_t kTablesKeptAtOnce = 64, kPingsAtOnce = 16;
constexpr Duration kFewerReplicasRetry = 2s, kListedNodeTimeout = 3s;
/// Every node fetches each version of a table, and reports on it. So beyond this size a ring batches the changes.
TUNABLE(int, kNodesWithoutBatching, 12, 2);
constexpr Duration kBatchingPerNode = 25ms, kReleaseDelayPerNode = 1s, kReleaseDelayMax = 30s;

Duration batching_delay(std::size_t nodes, Duration per_node) {
  return std::max(static_cast<int>(nodes) - kNodesWithoutBatching, 0) * per_node;
}

std::size_t most_holders(const PlacementTable& table) {
  std::size_t most = 0;
  for (const auto& row : table.rows) most = std::max(most, row.holders().size());
  return most;
}

bool awaits_reports(const PlacementTable& table, const std::map<std::string, wire::PlacementReport>& reports) {
  const auto is_awaited = [&](NodeIndex node) {
    const auto report = reports.find(table.nodes[node].peer().node());
    return !table.is_out(node) && (report == reports.end() || report->second.epoch() != table.epoch);
  };
  return std::ranges::any_of(table.rows,
                             [&](const BucketRow& row) { return std::ranges::any_of(row.formers(), is_awaited); });
}
}  // namespace

Duration release_delay(const PlacementTable& table) {
  return std::min(batching_delay(table.nodes.size(), kReleaseDelayPerNode), kReleaseDelayMax);
}

Duration announce_period(const wire::Roster& roster) {
  return kAnnounceEvery + roster.nodes_size() * kAnnouncePausePerNode;
}

TableKeeper::TableKeeper(Runtime& runtime, Arcs& arcs, TableCache& tables, RosterWatch& roster, BlockPeers& peers)
    : runtime_(runtime),
      arcs_(arcs),
      tables_(tables),
      roster_(roster),
      peers_(peers),
      places_(kTablesKeptAtOnce),
      tasks_(runtime) {}

awaitable<void> TableKeeper::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

Result<void> TableKeeper::report(wire::PlacementReport report) {
  const auto id = table_in(report);
  if (!arcs_.leads(id.arc()) || !id.is_among(tables_.arcs())) return arcs_.not_owner(id.arc());
  auto& led = led_[id];
  const auto& table = tables_.known(id);
  const bool only_releases = report.settled().empty() && report.strays().empty();
  auto& place = led.reports[report.from().node()];
  place = std::move(report);
  const auto delay = table && only_releases && awaits_reports(*table, led.reports) ? release_delay(*table) : 0s;
  REACHED_IF(delay > 0s, "release waits for other former holders");
  led.reports_due = std::min(led.reports_due, runtime_.now() + delay);
  return {};
}

void TableKeeper::add_status(wire::BlockStatus& status, ArcRange range) const {
  for (const auto& [id, led] : led_) {
    const auto arc = id.arc();
    if (!range.contains(arc)) continue;
    const auto& table = tables_.known(id);
    if (!table || !arcs_.leads(arc) || led.term != arcs_.find(arc)->raft->term()) continue;
    *status.add_tables() = table->to_wire();
    status.mutable_tables()->rbegin()->set_roster(led.keeps_replicas ? 0 : led.roster);
  }
}

awaitable<void> TableKeeper::run() {
  for (auto announce_at = runtime_.now();; co_await runtime_.sleep(runtime_.jitter(kKeepTablesEvery))) {
    const bool announces_all = runtime_.now() >= announce_at;
    if (announces_all) announce_at = runtime_.now() + announce_period(roster_.known());
    auto to_announce = std::exchange(changed_, {});
    if (announces_all) to_announce.clear();
    for (const auto& [number, arc] : arcs_.parts()) {
      if (!arc->serves()) continue;
      for (ClassNumber storage_class = 0; storage_class < count_classes(roster_.known().classes()); ++storage_class) {
        const TableId id(number, storage_class);
        if (announces_all) to_announce.push_back(id);
        auto& led = led_[id];
        const bool is_due = led.term != arc->raft->term() || led.roster != roster_.known().number() ||
                            runtime_.now() >= led.reports_due;
        if (is_due && runtime_.now() >= led.not_before && !std::exchange(led.is_running, true))
          tasks_.spawn("plan an arc", keep(arc, id));
      }
    }
    announce(to_announce);
  }
}

void TableKeeper::announce(const std::vector<TableId>& ids) {
  wire::PlacementNews news;
  std::map<std::string, wire::Peer> nodes;
  for (const auto id : ids) {
    const auto arc = id.arc();
    const auto& table = tables_.known(id);
    if (!arcs_.leads(arc) || (!table && !(id.is_default() && tables_.has_none(arc)))) continue;
    news.add_tables(id.number());
    news.add_versions(table ? table->version : 0);
    // Without a table the members keep the blocks, and they may be in no roster yet.
    if (!table)
      for (const auto& member : arcs_.find(arc)->raft->view().everybody())
        nodes.try_emplace(member.node.bytes(), peer_of(member, member.at));
  }
  if (news.tables().empty()) return;
  *news.mutable_leader() = peers_.self();
  for (const auto& node : roster_.known().nodes())
    if (node.state() == wire::Roster::IN || node.state() == wire::Roster::LEAVING)
      nodes[node.peer().node()] = node.peer();
  nodes.erase(peers_.self().node());
  for (const auto& [identity, peer] : nodes) peers_.post(peer, news);
}

awaitable<void> TableKeeper::keep(ArcPtr arc, TableId id) {
  const auto place = co_await places_.acquire();
  auto& led = led_[id];
  if (const auto updated = co_await update(arc, id, led); !updated) {
    spdlog::debug("arc {}: cannot update its block placement table: {}", id, updated.error().text());
    led.term = 0;
    led.not_before = runtime_.now() + kTableRetry;
  }
  led.is_running = false;
}

/// Until now every acknowledged block of the default class is on a majority of the voters. The table says just that.
awaitable<Result<PlacementTable>> TableKeeper::first_table_of(ArcPtr arc, TableId id) {
  wire::Query query;
  query.mutable_get_placement();
  CO_TRY(const auto answer, accepted(co_await ask(arcs_, arc->number, std::move(query))));
  if (!supports(answer.level(), id.is_default() ? feature::kPlacement : feature::kStorageClasses) || !arc->serves() ||
      (id.is_default() && (!arc->raft->view_committed() || arc->raft->view().joint())))
    co_return Error{Errc::busy,
                    "cannot assign holders to the arc's blocks yet: its feature version is too low, it is not ready, "
                    "or its replicas are changing"};
  std::vector<wire::Peer> voters;
  for (const auto& voter : arc->raft->view().voters) voters.push_back(peer_of(voter, voter.at));
  co_return id.is_default() ? first_table(id, voters)
                            : empty_table(id, voters, roster_for(roster_.known(), id.storage_class()), tables_.arcs());
}

awaitable<bool> TableKeeper::is_within_reach(TablePtr table, const PlacementTable& present) {
  std::vector<bool> is_silent;
  for (const auto node : std::views::iota(NodeIndex{0}, static_cast<NodeIndex>(table->nodes.size())))
    is_silent.push_back(table->is_out(node) || peers_.is_suspect(*table, node));
  const auto may_hide_blocks = [&](std::size_t bucket) {
    const auto& row = table->rows[bucket];
    const auto silent = std::ranges::count_if(row.listed(), [&](NodeIndex node) { return is_silent[node]; });
    const auto out = std::ranges::count_if(row.listed(), [&](NodeIndex node) { return table->is_out(node); });
    // Of two holders one is evicted. Waiting would show nothing more, and writes need the change.
    if (silent == out && row.min_copies() >= present.rows[bucket].min_copies()) return false;
    return std::cmp_greater_equal(silent, row.min_copies());
  };
  const auto buckets = std::views::iota(0UZ, table->rows.size());
  if (std::ranges::any_of(buckets, may_hide_blocks)) co_return false;
  // This node may not have called the others lately.
  const auto ping = [&](std::size_t node) -> awaitable<Result<void>> {
    if (is_silent[node]) co_return Result<void>();
    Request request;
    request.header.mutable_ping();
    const auto reply =
        co_await peers_.call(*table, static_cast<NodeIndex>(node), std::move(request), kListedNodeTimeout);
    is_silent[node] = !reply;
    co_return Result<void>();
  };
  const auto pinged = co_await at_once(runtime_, is_silent.size(), kPingsAtOnce, ping);
  co_return pinged.has_value() && std::ranges::none_of(buckets, may_hide_blocks);
}

awaitable<Result<void>> TableKeeper::update(ArcPtr arc, TableId id, Led& led) {
  if (!arc->serves()) co_return arcs_.not_owner(arc->number);
  const auto term = arc->raft->term();
  if (led.term != term) {
    CO_TRY_VOID(co_await tables_.fetch(id));
    led.term = term;
    led.roster = 0;
  }
  const auto before = tables_.known(id);
  CO_TRY(auto next, before ? Result<PlacementTable>(*before) : co_await first_table_of(arc, id));
  led.reports_due = Time::max();
  for (const auto& [from, report] : std::exchange(led.reports, {})) next = with_report(std::move(next), report);

  const auto& roster = roster_.known();
  const auto roster_number = roster.number();
  bool keeps_replicas = false;
  if (roster_number != 0 && roster_number >= next.roster) {
    auto wanted = roster_for(roster, id.storage_class());
    const auto planned = std::make_shared<const PlacementTable>(plan(next, wanted, tables_.arcs()));
    // With a smaller quorum, nothing would show any more that the nodes which answer have all blocks. So fewer replicas
    // wait until a silent node has returned, or is out and needs no listing.
    if (const auto replicas = most_holders(next); wanted.replicas() < replicas) {
      const bool may_lower = co_await is_within_reach(planned, next);
      keeps_replicas = !may_lower;
      wanted.set_replicas(static_cast<std::uint32_t>(replicas));
    }
    if (keeps_replicas) led.reports_due = std::min(led.reports_due, runtime_.now() + kFewerReplicasRetry);
    next = keeps_replicas ? plan(next, wanted, tables_.arcs()) : *planned;
    for (const auto& node : next.nodes)
      if (node.state() != wire::Roster::FORGOTTEN && find_in_roster(roster, node.peer().node()) == nullptr)
        roster_.mention(node.peer());
  }
  const auto same_node = [](const auto& one, const auto& other) {
    return one.SerializeAsString() == other.SerializeAsString();
  };
  if (!before || next.layout != before->layout || next.rows != before->rows ||
      !std::equal(next.nodes.begin(), next.nodes.end(), before->nodes.begin(), before->nodes.end(), same_node)) {
    wire::Operation operation;
    operation.mutable_put_placement()->set_replaces(next.version);
    next.version = next_version(next.version, term);
    if (!before || needs_new_epoch(*before, next)) next.epoch = next.version;
    *operation.mutable_put_placement()->mutable_placement() = next.to_wire();
    CO_TRY_VOID(accepted(co_await propose(runtime_, arcs_, arc->number, std::move(operation))));
    CO_TRY_VOID(co_await tables_.fetch(id));
    changed_.push_back(id);
    led.not_before = runtime_.now() + batching_delay(static_cast<std::size_t>(roster.nodes_size()), kBatchingPerNode);
  }
  led.roster = roster_number;
  led.keeps_replicas = keeps_replicas;
  co_return Result<void>();
}

}  // namespace chordfs
