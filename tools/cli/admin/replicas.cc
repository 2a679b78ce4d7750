#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <set>

#include "proto/client/whole_ring.h"
#include "proto/cluster/cluster_map.h"
#include "proto/cluster/safety.h"
#include "proto/fsck/ring_check.h"
#include "proto/overview/health.h"
#include "proto/wire/limits.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/layouts.h"

namespace chordfs::cli {

namespace {
constexpr Duration kCopiesLookEvery = 500ms;

struct ReplicasAsked {
  int replicas = 0;  ///< 0: only show.
  bool no_wait = false, force = false;
};

/// Arcs whose copies are all there, all vote as far as they can, and are no more than wanted.
std::size_t count_done(const Health& health) {
  const auto wanted = health.wanted();
  return static_cast<std::size_t>(std::ranges::count_if(health.arcs, [&](const ArcHealth& whole) {
    const auto arc = whole.only(kDefaultClass);
    const auto voters = std::ranges::count_if(
        arc.members, [](const auto& member) { return !member.learner && member.votes_old && member.votes_new; });
    return arc.copies(wanted) == ArcHealth::Copies::all && arc.members.size() == wanted && !arc.is_moving() &&
           static_cast<std::size_t>(voters) + 1 >= wanted;
  }));
}

Result<void> check_replicas(const RingLook& look, const ReplicasAsked& asked) {
  const auto copies = static_cast<std::size_t>(asked.replicas);
  if (asked.replicas == 1 && look.health.replicas > 1 && !asked.force)
    return Error{Errc::not_permitted, "with one replica, losing any node loses files: add --force if you accept that"};
  if (asked.replicas <= look.health.replicas) return {};
  auto map = look.health.map;
  std::uint64_t stored = 0, trash = 0;
  for (const auto& status : look.statuses) {
    // Fragments and the blocks of other classes stay as they are.
    const auto usage = usage_in(status.blocks(), kDefaultClass);
    auto fixed = status.blocks().bytes() - std::min(status.blocks().bytes(), usage.bytes());
    for (const auto& row : usage.fragments()) fixed += row.bytes();
    const auto replicated = status.disk_used() - std::min(status.disk_used(), fixed);
    stored += replicated;
    trash += status.trash_bytes();
    map.find(status.peer().node())->free += replicated;
  }
  map = map.members();
  map.replicas = copies;
  if (map.count_answering() < copies)
    return Error{Errc::not_permitted, fmt::format("{0} replicas need {0} nodes, and only {1} answer: add nodes first",
                                                  copies, map.count_answering())};
  stored /= look.health.wanted();
  stored -= std::min(stored, trash);
  if (const auto fits = map.what_fits({}, &ClusterNode::free); fits < stored)
    return Error{
        Errc::disk_full,
        fmt::format("the ring holds {} of data, but with {} replicas it has space for only {}: add nodes or disks",
                    human(stored), copies, human(fits))};
  return {};
}

/// Nodes read the blocks that are to remain, but not the metadata. The check also has damaged replicas replaced.
awaitable<Result<void>> check_last_replicas(RingClient& client, const Health& before) {
  const auto refusal = [](const std::string& why) {
    return Error{Errc::not_permitted, fmt::format("a damaged replica might be the one that remains ({}). Nothing was "
                                                  "changed: try again when chordfs verify finds nothing",
                                                  why)};
  };
  show_status("comparing the replicas of the metadata");
  const auto report = co_await fsck::check_ring(client, {.depth = fsck::Depth::metadata, .with_paths = false});
  show_status("");
  CO_TRY_VOID(report);
  using enum fsck::Finding::Kind;
  for (const auto& finding : report->findings) {
    // A node ends when it finds its database damaged.
    const auto has_answered = [&](const NodeHealth& node) { return node.answers && node.at.text() == finding.node; };
    if (finding.kind == records_differ || finding.kind == bad_record ||
        (finding.kind == no_answer && std::ranges::any_of(before.nodes, has_answered)))
      co_return refusal(fsck::describe(finding));
  }
  CO_TRY(const auto after, co_await look_at_health(client));
  for (const auto& node : after.nodes)
    if (node.has_damaged_metadata()) co_return refusal(printable(node.at.text()) + " has damaged metadata");
  co_return Result<void>();
}

/// Names each node once that may keep the change from ending.
void note_awaited_nodes(const Health& health, std::set<std::string>& named) {
  const auto note = [&](const std::string& node, const Endpoint& at) {
    if (!named.insert(node).second) return;
    show_status("");
    fmt::print(stderr, "Note: the change may have to wait for {}, which does not answer: see chordfs status.\n",
               printable(at.text()));
  };
  for (const auto& node : health.nodes)
    if (node.state == NodeHealth::State::down) note(node.node, node.at);
  for (const auto& node : health.lost)
    if (node.is_awaited) note(node.node, node.at);
}

awaitable<Result<int>> replicas(RingClient& client, ReplicasAsked asked, bool as_json) {
  CO_TRY(auto look, co_await look_at_ring(client));
  std::uint64_t number = 0;
  if (asked.replicas != 0) {
    CO_TRY_VOID(check_replicas(look, asked));
    if (asked.replicas == 1 && look.health.replicas > 1) CO_TRY_VOID(co_await check_last_replicas(client, look.health));
    CO_TRY(const auto settings, co_await change_settings(client, [&](wire::RingSettings& wanted) {
             wanted.set_replicas(static_cast<std::uint32_t>(asked.replicas));
             return Result<void>();
           }));
    number = settings.number();
    auto after = look.health.map;
    after.replicas = static_cast<std::size_t>(asked.replicas);
    warn_of_change(look, look.health.map, after);
  }
  const auto is_known = [&] {
    return std::ranges::any_of(look.statuses, [&](const auto& status) { return status.settings() >= number; });
  };
  const auto goes_on = [&] {
    return !asked.no_wait && look.health.replicas == asked.replicas &&
           count_done(look.health) < look.health.arcs.size();
  };
  for (std::set<std::string> named; !is_known() || goes_on();) {
    note_awaited_nodes(look.health, named);
    if (is_known())
      show_status(fmt::format("{} of {} are done, and {} of data is left to copy; Ctrl-C stops only this command",
                              count_done(look.health), arcs_text(look.health.arcs.size()),
                              human(look.health.bytes_left())));
    co_await client.runtime().sleep(kCopiesLookEvery);
    CO_TRY(look, co_await look_at_ring(client));
  }
  show_status("");
  const auto& health = look.health;
  if (asked.replicas != 0 && health.replicas != asked.replicas)
    co_return Error{Errc::stale, fmt::format("another command has set the replication factor to {} in the meantime",
                                             health.replicas)};
  if (as_json)
    print_json({{"replicas", health.replicas}, {"arcs", health.arcs.size()}, {"arcs_done", count_done(health)}});
  else
    fmt::print("the replication factor is {}; {} of {} have that many replicas\n", health.replicas, count_done(health),
               arcs_text(health.arcs.size()));
  co_return kDone;
}
}  // namespace

void add_replicas(Program& program) {
  auto asked = std::make_shared<ReplicasAsked>();
  const auto sub =
      add(program,
          {.name = "replicas",
           .what = "Shows or changes the replication factor",
           .example = "chordfs replicas 5",
           .json = "one object: replicas, arcs, arcs_done"},
          [asked](const Shared& shared) {
            return with_client(shared, [&](RingClient& client) { return replicas(client, *asked, shared.json); });
          });
  static_assert(kReplicasMax == 7);
  sub.option("COPIES", asked->replicas,
             "The replication factor. It must be odd, because 4 replicas, for example, survive no more failures than 3")
      .one_of({1, 3, 5, 7});
  sub.flag("--no-wait", asked->no_wait, "Do not wait for the new replicas; chordfs status shows the progress");
  sub.flag("--force", asked->force, "Allow a single replica");
}

}  // namespace chordfs::cli
