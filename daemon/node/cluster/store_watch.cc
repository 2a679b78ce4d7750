#include "daemon/node/cluster/store_watch.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>

#include "daemon/arc/keys.h"
#include "proto/base/reached.h"

namespace chordfs {

namespace {

constexpr Duration kStorePoll = 1s, kTestStoreEvery = 30s;
/// Each look asks all nodes, so the pauses between them grow.
constexpr Duration kStoreBackoffMax = 1min;
constexpr Duration kSpareTimeout = 15s;

/// Returns the nodes that are silent, or whose database is damaged.
std::set<std::string> unsound_nodes(const Health& health) {
  std::set<std::string> nodes;
  for (const auto& node : health.nodes)
    if (!node.answers || node.metadata_damage.store()) nodes.insert(node.node);
  return nodes;
}

Result<void> check_spare(const Health& health) {
  const auto unsound = unsound_nodes(health);
  for (std::size_t number = 0; number < health.arcs.size(); ++number)
    if (const auto& arc = health.arcs[number]; arc.spare_voters_without(unsound) < 0 || arc.margin_without(unsound) < 0)
      return {Errc::unavailable, fmt::format("the other nodes have too few sound replicas of arc {}", number)};
  return {};
}

/// A member counts as complete while it lacks the last few entries, which may then rest on the damaged node.
void discount_lagging_members(RingLook& look) {
  const auto unsound = unsound_nodes(look.health);
  for (const auto& status : look.statuses)
    for (const auto& row : status.arcs()) {
      if (row.arc() >= look.health.arcs.size()) continue;
      auto needed = row.commit();
      for (const auto& member : row.members())
        if (unsound.contains(hex(member.peer().node()))) needed = std::max(needed, member.matched());
      for (const auto& member : row.members())
        for (auto& listed : look.health.arcs[row.arc()].members)
          if (member.matched() < needed && listed.node == hex(member.peer().node())) listed.complete = false;
    }
}

awaitable<Result<Health>> look_for_spare(RingClient& client) {
  if (client.ring().empty()) CO_TRY_VOID(co_await client.connect());
  CO_TRY(auto look, co_await look_at_ring(client));
  discount_lagging_members(look);
  CO_TRY_VOID(check_spare(look.health));
  co_return std::move(look.health);
}

}  // namespace

awaitable<Result<Health>> await_spare(RingClient& client) {
  auto& runtime = client.runtime();
  for (const auto until = runtime.now() + kSpareTimeout;;) {
    // The first pause lets the node's last acknowledgements arrive.
    co_await runtime.sleep(kStorePoll);
    auto health = co_await look_for_spare(client);
    if (health || runtime.now() >= until) co_return health;
  }
}

void StoreWatch::start(std::optional<ReplacedStore> replaced) {
  tasks_.spawn("watch the metadata database", watch());
  tasks_.spawn("test the first disk", test_writes());
  if (replaced) tasks_.spawn("await the refill", await_refill(*std::move(replaced)));
}

awaitable<void> StoreWatch::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> StoreWatch::watch() {
  while (!damage()) co_await client_.runtime().sleep(kStorePoll);
  arcs_.report_damage("the metadata database was found damaged: " + damage()->context);
  // This node's status already shows the damage, so of two damaged nodes at least one sees the other.
  for (auto pause = kStorePoll;; pause = std::min(2 * pause, kStoreBackoffMax)) {
    const auto health = co_await look_at_health(client_);
    const auto spare = health ? check_spare(*health) : health.error();
    if (spare) break;
    spdlog::warn("the damaged metadata database cannot be replaced yet: {}", spare.error().context);
    co_await client_.runtime().sleep(pause);
  }
  REACHED("node ends for a damaged database");
  end_node_(*damage());
}

/// An idle node would otherwise pass for healthy on a dead disk. It ends as it does when its log cannot be written.
awaitable<void> StoreWatch::test_writes() {
  for (;;) {
    co_await client_.runtime().sleep(kTestStoreEvery);
    Batch batch;
    batch.erase(keys::node("test"));
    auto written = co_await disk_.commit(std::move(batch), Sync::yes);
    if (written.code() != Errc::io_error) written = co_await disk_.check_in_place();
    if (written.code() == Errc::io_error && !damage()) co_return end_node_(written.error());
  }
}

awaitable<void> StoreWatch::await_refill(ReplacedStore replaced) {
  co_await client_.runtime().sleep(kStorePoll);
  arcs_.report_damage("a damaged metadata database was replaced: " + replaced.reason);
  for (auto pause = kStorePoll;; pause = std::min(2 * pause, kStoreBackoffMax)) {
    if (const auto health = co_await look_at_health(client_); health && health->well()) break;
    co_await client_.runtime().sleep(pause);
  }
  replaced.remove();
  spdlog::info("this node has been refilled, and its damaged metadata database is deleted");
}

}  // namespace chordfs
