#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>

#include "tools/cli/frame/session.h"
#include "tools/cli/output/screen.h"
#include "tools/cli/output/streams.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/health.h"

namespace chordfs::cli {

namespace {
constexpr Duration kLookEvery = 1s;

int exit_code_of(const Health& health) {
  return health.well() ? kDone : kFailed;
}

int show(const Health& health, const Filling& filling, bool as_json) {
  if (as_json)
    print_json(to_json(health, filling));
  else
    fmt::print("{}", text_of(health, filling));
  return exit_code_of(health);
}

/// One look; a second one where something is being copied, because only two tell how fast.
awaitable<Result<int>> show_once(RingClient& client, bool as_json) {
  Filling filling;
  CO_TRY(auto health, co_await look_at_health(client));
  filling.left(health.bytes_left(), client.runtime().now());
  if (health.bytes_left() > 0 && health.transfers.bytes_per_second == 0) {
    co_await client.runtime().sleep(kLookEvery);
    CO_TRY(health, co_await look_at_health(client));
    filling.left(health.bytes_left(), client.runtime().now());
  }
  co_return show(health, filling, as_json);
}

/// Until all copies are there, however long that takes.
awaitable<Result<int>> wait_until_well(RingClient& client, bool as_json) {
  for (;; co_await client.runtime().sleep(kLookEvery)) {
    const auto health = co_await look_at_health(client);
    if (health && health->well()) co_return show(*health, {}, as_json);
    if (health.code() == Errc::not_permitted || health.code() == Errc::cancelled) co_return health.error();
  }
}

awaitable<Result<int>> watch_on_screen(RingClient& client) {
  Screen screen;
  Filling filling;
  for (;;) {
    auto health = co_await look_at_health(client);
    if (health) filling.left(health->bytes_left(), client.runtime().now());
    screen.show(health ? text_of(*health, filling) + "\nq: quit\n"
                       : fmt::format("no node answers: {}\n", health.error().text()));
    if (co_await screen.quit_within(client.runtime(), kLookEvery))
      co_return health ? exit_code_of(*health) : kNotReachable;
  }
}

/// Time that passes is no news, nor is space that programs use, nor a new measurement of the same fault.
std::string news_of(Health health, const Filling& filling) {
  for (auto& node : health.nodes) {
    node.silent_for.reset();
    for (auto* time : {&node.maintenance_left, &node.stalled_for})
      if (*time) *time = Duration();
  }
  for (auto& node : health.lost) node.silent_for = {};
  health.space = {};
  for (auto& one : health.partial_failures)
    one.text = fmt::format("{} {} {} {}", one.node, one.peer, one.disk, one.mounts.size());
  return text_of(health, filling);
}

/// What has changed since the last time, whole.
awaitable<Result<int>> watch_in_lines(RingClient& client, bool as_json) {
  Filling filling;
  std::string last;
  for (bool first = true;; first = false) {
    auto health = co_await look_at_health(client);
    if (!health && first) co_return health.error();
    if (health) filling.left(health->bytes_left(), client.runtime().now());
    const auto nobody = health ? "" : fmt::format("no node answers: {}\n", health.error().text());
    auto news = health ? news_of(*health, filling) : nobody;
    if (health && as_json && news != last)
      print_json(to_json(*health, filling));
    else if (!as_json && news != last)
      fmt::print("{}  {}", date(client.runtime().wall_now()), health ? text_of(*health, filling) : nobody);
    if (flush_output() != 0) co_return kFailed;
    last = std::move(news);
    co_await client.runtime().sleep(kLookEvery);
  }
}
}  // namespace

void add_status(Program& program) {
  auto watch = std::make_shared<bool>(false), wait = std::make_shared<bool>(false);
  const auto sub = add(
      program,
      {.name = "status",
       .what = "Shows whether all replicas exist, and which failures the ring would survive",
       .example = "chordfs status --via 6000",
       .json = "one object: ring, replicas, durability (full, relaxed), nodes[node, endpoint, state (up, suspect, "
               "down), leaving, zone, answers (bool),\n"
               "silent_for (seconds, or null), full (bool: its disk), host, failed_disks,\n"
               "maintenance_left (seconds, or null), disk_hangs (bool), rolled_back (bool),\n"
               "metadata_damaged (bool)],\n"
               "lost[node, endpoint, silent_for, fenced (bool), host, zone, disk_hangs] (evicted nodes; see chordfs "
               "forget),\n"
               "arcs, copies_wanted, arcs_all, arcs_majority, arcs_no_majority,\n"
               "arcs_choosing (electing a leader), arcs_surplus (more replicas than wanted),\n"
               "learners, bytes_left, bytes_per_second, seconds_left, can_lose, notes[],\n"
               "hosts[name, nodes, can_lose (bool), data_survives (bool)], zones[the same],\n"
               "coding (off, or K+M), data_survives (lost nodes; files stay available up to can_lose), "
               "unconverted_bytes (on disks),\n"
               "repair_bytes, rebalance_bytes, convert_bytes (parts of bytes_left), rebalance_paused, "
               "lost_blocks,\nneeds_verify (bool), schedule_overdue_seconds, mirror_lag_seconds, mirror_late (bool),\n"
               "mirror_differences, "
               "partial_failures[kind (broken_link, drops_large_packets, slow_link, slow_node, slow_disk), node,\n"
               "ends[] (the nodes of a link), mounts[] (at its other end), disk, text, advice];\n"
               "with --watch one line at the start and after each change.\n"
               "Also exits with 1 if a replica, a node or a disk is missing"},
      [watch, wait](const Shared& shared) {
        return with_client(shared, [&](RingClient& client) {
          if (*wait) return wait_until_well(client, shared.json);
          if (!*watch) return show_once(client, shared.json);
          return !shared.json && isatty(STDOUT_FILENO) == 1 ? watch_on_screen(client)
                                                            : watch_in_lines(client, shared.json);
        });
      });
  const auto forever = sub.flag("--watch", *watch, "Refresh every second, until q or Ctrl-C");
  sub.flag("--wait", *wait, "Wait until all replicas exist").excludes(forever);
}

}  // namespace chordfs::cli
