#include <fmt/format.h>

#include <set>

#include "proto/client/session/open_sessions.h"
#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/limits.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
constexpr Duration kUpgradePollEvery = 200ms;
/// A node takes its time over writing what it keeps.
constexpr Duration kUpgradeTimeout = 10s;
constexpr std::uint32_t kWantedLevel = kLevelCurrent;

using UpgradeStep = wire::UpgradeRequest::Step;

awaitable<Result<wire::UpgradeProgress>> ask_upgrade(RingClient& client, Endpoint node, UpgradeStep step) {
  Request request;
  request.header.mutable_upgrade()->set_step(step);
  request.header.mutable_upgrade()->set_level(kWantedLevel);
  auto reply = answered(co_await client.call(node, std::move(request), kUpgradeTimeout));
  if (!reply) co_return Error{reply.code(), fmt::format("{}: {}", node.text(), reply.error().context)};
  co_return std::move(*reply->header.mutable_upgrade());
}

/// What keeps the ring from being upgraded, a line each; and how many arcs are still to be raised.
struct Obstacles {
  std::set<std::string> lines;
  std::uint32_t arcs_left = 0;
  bool all_refuse = true;  ///< Every node refuses older programs already.
};

awaitable<Result<Obstacles>> find_obstacles(RingClient& client, const std::vector<wire::Status>& statuses) {
  Obstacles found;
  for (const auto& node : silent_members(statuses))
    found.lines.insert(node +
                       " does not answer: start it with the same version as this command, or wait until its replicas "
                       "are rebuilt on other nodes");
  for (const auto& status : statuses) {
    const auto at = endpoint_of(status.peer());
    const auto progress = co_await ask_upgrade(client, at, wire::UpgradeRequest::LOOK);
    if (progress.code() == Errc::bad_message || (progress && progress->level_max() < kWantedLevel)) {
      found.lines.insert(fmt::format("{} runs chordfs-node {}: restart it with version {}", at.text(),
                                     printable(status.version()), CHORDFS_VERSION));
      continue;
    }
    CO_TRY_VOID(progress);
    found.arcs_left += progress->arcs_left();
    found.all_refuse = found.all_refuse && progress->level() >= kWantedLevel;

    for (const auto& program : progress->old_programs())
      if (!program.starts_with("chordfs-node "))
        found.lines.insert(printable(program) + ": restart it with the same version as this command");
  }
  co_return found;
}

awaitable<Result<void>> raise(RingClient& client, const std::vector<wire::Status>& statuses) {
  // Only when all nodes refuse older programs may the first arc's log hold what those do not know.
  for (const auto& status : statuses)
    CO_TRY_VOID(co_await ask_upgrade(client, endpoint_of(status.peer()), wire::UpgradeRequest::PREPARE));
  for (;;) {
    std::uint32_t left = 0;
    for (const auto& status : statuses) {
      CO_TRY(const auto progress,
             co_await ask_upgrade(client, endpoint_of(status.peer()), wire::UpgradeRequest::BEGIN));
      left += progress.arcs_left();
    }
    show_status(left == 0 ? "" : fmt::format("{} replicas of arcs are left to upgrade", left));
    if (left == 0) co_return Result<void>();
    co_await client.runtime().sleep(kUpgradePollEvery);
  }
}

/// Returns how many bytes of blocks have to move until each node has its share by weight.
std::uint64_t bytes_to_move(const std::vector<wire::Status>& statuses) {
  double stored = 0, weights = 0;
  for (const auto& status : statuses) {
    stored += static_cast<double>(status.blocks().bytes());
    weights += static_cast<double>(status.blocks().weight());
  }
  const auto replicas = std::max(replicas_in(statuses), 1);
  if (std::ssize(statuses) <= replicas || weights == 0) return 0;
  // A node keeps as much of each of its blocks as it is to have of all blocks.
  double kept = 0;
  for (const auto& status : statuses)
    kept += static_cast<double>(status.blocks().bytes()) *
            std::min(1.0, replicas * static_cast<double>(status.blocks().weight()) / weights);
  return static_cast<std::uint64_t>(std::max(0.0, stored - kept));
}

/// Only the upgrade that begins placement by weight moves blocks.
awaitable<Result<std::uint64_t>> bytes_that_upgrade_moves(RingClient& client,
                                                          const std::vector<wire::Status>& statuses) {
  const auto placed = co_await require_feature(client, feature::kPlacement);
  if (placed.code() == Errc::not_supported) co_return bytes_to_move(statuses);
  CO_TRY_VOID(placed);
  co_return std::uint64_t{0};
}

awaitable<Result<void>> announce_rebalancing(RingClient& client, std::uint64_t bytes) {
  constexpr std::uint64_t kPausedAbove = 1'000'000'000'000;
  if (bytes == 0) co_return Result<void>();
  const bool pauses = bytes > kPausedAbove;
  if (pauses)
    CO_TRY_VOID(co_await change_settings(client, [](wire::RingSettings& settings) {
      settings.set_rebalance_paused(true);
      return Result<void>();
    }));
  fmt::print(
      "about {} of blocks will move, so that each node holds a share in proportion to its weight; {}\n", human(bytes),
      pauses ? "rebalancing is paused until you run chordfs rebalance resume" : "chordfs status shows the progress");
  co_return Result<void>();
}

struct UpgradeAsked {
  bool check = false, force = false;
};

awaitable<Result<int>> upgrade(RingClient& client, UpgradeAsked asked) {
  CO_TRY(const auto statuses, co_await client.walk(false));
  CO_TRY(auto found, co_await find_obstacles(client, statuses));
  // Nodes know the versions of their connections alone. An old mount that came back could not write back any more.
  if (found.lines.empty() && !found.all_refuse && !asked.force) {
    CO_TRY(const auto absent, co_await absent_sessions(client));
    CO_TRY(found, co_await find_obstacles(client, statuses));
    for (const auto& name : absent)
      found.lines.insert(printable(name) +
                         " does not answer, so its version is unknown: wait for it, or add --force "
                         "to give up what it has not written back");
  }
  if (!found.lines.empty()) {
    fmt::print("the ring is not upgraded, because not all nodes and mounts run version {} yet:\n", CHORDFS_VERSION);
    for (const auto& obstacle : found.lines) fmt::print("  {}\n", obstacle);
    co_return kFailed;
  }
  if (found.arcs_left == 0 && found.all_refuse) {
    fmt::print("nothing to do: the ring uses all features of version {}\n", CHORDFS_VERSION);
    co_return kDone;
  }
  CO_TRY(const auto bytes, co_await bytes_that_upgrade_moves(client, statuses));
  if (const auto settings = co_await read_settings(client); settings && !settings->holds().empty())
    fmt::print(stderr,
               "Note: other rings mirror directories of this one. After the upgrade, a mirror works only on "
               "machines that run version {}.\n",
               CHORDFS_VERSION);
  if (asked.check) {
    fmt::print("all nodes and mounts run version {}: run chordfs upgrade to enable all its features\n",
               CHORDFS_VERSION);
    if (bytes > 0) fmt::print("about {} of blocks will move between nodes after the upgrade\n", human(bytes));
    co_return kDone;
  }
  auto raised = co_await raise(client, statuses);
  show_status("");
  CO_TRY_VOID(std::move(raised));
  fmt::print("the ring uses all features of version {}; older programs are refused from now on\n", CHORDFS_VERSION);
  CO_TRY_VOID(co_await announce_rebalancing(client, bytes));
  co_return kDone;
}
}  // namespace

void add_upgrade(Program& program) {
  auto asked = std::make_shared<UpgradeAsked>();
  const auto sub = add(program,
                       {.name = "upgrade",
                        .what = "Raises the ring's feature version, once all nodes and mounts run the new version",
                        .example = "chordfs upgrade --via 6000",
                        .json = ""},
                       [asked](const Shared& shared) {
                         return with_client(shared, [&](RingClient& client) { return upgrade(client, *asked); });
                       });
  sub.flag("--check", asked->check, "Only list what prevents the upgrade; exit code 0 if nothing does");
  sub.flag("--force", asked->force, "Do not wait for mounts that are cut off or dead");
}

}  // namespace chordfs::cli
