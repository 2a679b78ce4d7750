#include <fmt/format.h>
#include <unistd.h>

#include "proto/overview/domains.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
constexpr int kRadius = 9;

awaitable<Result<int>> show(RingClient& client, bool as_json, bool draw) {
  CO_TRY(const auto statuses, co_await client.walk_with_placement(true));
  const auto view = view_of(client.ring(), client.arcs(), statuses);
  if (as_json) {
    print_json(to_json(view));
    co_return kDone;
  }
  const bool terminal = isatty(STDOUT_FILENO) == 1;
  fmt::print("{}\n{}", headline(view), terminal ? table(view, terminal_width()) : table(view));
  for (const auto& verdict : verdicts_on_domains(health_of(client.ring(), client.arcs(), statuses)))
    if (verdict.domains > 1) fmt::print("{}\n", verdict.text);
  if (draw) fmt::print("\n{}", drawing(view, kRadius));
  co_return kDone;
}
}  // namespace

void add_ring(Program& program) {
  auto draw = std::make_shared<bool>(isatty(STDOUT_FILENO) == 1);
  const auto sub =
      add(program,
          {.name = "ring",
           .what = "Shows the nodes of the ring, and the circle",
           .example = "chordfs ring --via 6000",
           .json = "one object: ring, arcs, arcs_served, nodes[node, endpoint, version, state (up, leaving, evicted),\n"
                   "positions[index, id, share], arcs (that it leads), copies, arcs_moving, blocks, inodes, "
                   "file_bytes, store_bytes, free_bytes, full, zone, host,\n"
                   "weight (bytes of blocks that it can hold), block_bytes, disks[as in chordfs disk ls], maintenance "
                   "(bool)],\n"
                   "down[node, endpoint, state (down, maintenance, lost), zone, host, weight]"},
          [draw](const Shared& shared) {
            return with_client(shared, [&](RingClient& client) { return show(client, shared.json, *draw); });
          });
  sub.flag("--drawing", *draw, "Draw the circle (the default if the output is a terminal)");
  sub.flag("--no-drawing", [draw] { *draw = false; }, "Do not draw the circle");
}

}  // namespace chordfs::cli
