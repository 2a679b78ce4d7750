// chordfs disk lists the data directories of nodes, and adds, adopts, tags, drains or forgets them.

#include <fmt/core.h>

#include <algorithm>
#include <filesystem>

#include "proto/base/text/words.h"
#include "proto/client/whole_ring.h"
#include "proto/overview/health.h"
#include "proto/overview/nodes.h"
#include "proto/overview/recovery.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/layouts.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
/// A node waits 30 s for a disk that hangs.
constexpr Duration kDiskCommandTimeout = 40s, kLookAtDrainEvery = 500ms;
/// A block that is on its way takes space on both disks, so a shortage counts only when none moves.
constexpr Duration kDrainStalledAfter = 3s;
/// A node needs a moment to compare the blocks of a failed disk with the other nodes.
constexpr Duration kSurveyWaitMax = 20s;

struct DiskAsked {
  std::string verb = "ls", node, path, tag;
  std::vector<std::string> paths;
  bool no_wait = false, force = false, tags = false;
};

std::string state_text(const wire::DiskStatus& disk) {
  if (disk.read_only()) return "failed, read-only";
  return printable(disk.state()) + (disk.adoption() == wire::DiskRecord::DONE ? "" : ", checking");
}

std::string remark_on(const wire::DiskStatus& disk) {
  return disk.failure().empty() && disk.damaged() > 0 ? fmt::format("damaged blocks: {}", disk.damaged())
                                                      : printable(disk.failure());
}

void print_disks(const std::vector<NodeRow>& nodes, bool shows_tags) {
  using enum Table::Align;
  Table table(
      {{"NODE"}, {"STATE"}, {"STORED", right}, {"FREE", right}, {"FILL", right}, {"BLOCKS", right}, {"TAG"}, {"PATH"}});
  for (const auto& node : nodes) {
    for (const auto& disk : node.disks) {
      const auto fill = 100 * disk.block_bytes() / std::max<std::uint64_t>(disk.block_bytes() + disk.free(), 1);
      table.add({printable(node.at.text()), state_text(disk), human(disk.block_bytes()), human(disk.free()),
                 disk.failure().empty() ? fmt::format("{}%", fill) : "-", std::to_string(disk.blocks()),
                 disk.tag().name().empty() ? "-" : printable(disk.tag().name()), printable(disk.path())},
                remark_on(disk));
    }
  }
  if (!shows_tags) table.remove_column("TAG");
  fmt::print("{}", table.text());
}

awaitable<Result<int>> list_disks(RingClient& client, std::optional<Endpoint> node, bool as_json, bool prints,
                                  bool shows_tags = false) {
  std::vector<wire::Status> statuses;
  if (node) {
    CO_TRY(statuses.emplace_back(), co_await ask_status(client, *node, {}));
  } else {
    CO_TRY(statuses, co_await client.walk(false));
  }
  const auto view = view_of(client.ring(), client.arcs(), statuses);
  // Scripts of earlier versions count the columns.
  shows_tags = shows_tags || !classes_in(statuses).empty();
  boost::json::array disks;
  bool has_failure = false;
  for (const auto& row : view.nodes) {
    for (const auto& disk : row.disks) {
      auto one = chordfs::to_json(disk);
      one["endpoint"] = row.at.text();
      disks.push_back(std::move(one));
      has_failure = has_failure || !disk.failure().empty();
    }
  }
  if (as_json)
    print_json({{"disks", std::move(disks)}});
  else if (prints)
    print_disks(view.nodes, shows_tags);
  if (!node && prints && !as_json)
    for (const auto& absent : absent_nodes(statuses))
      fmt::print(stderr, "Note: {} does not answer, so its disks are not listed.\n",
                 printable(endpoint_of(absent).text()));
  co_return has_failure&& prints ? kFailed : kDone;
}

/// Returns why the rest of the disk's blocks cannot move, or an empty string.
std::string drain_error(const wire::BlockStatus& node, const wire::DiskStatus& disk) {
  // Nodes before version 0.5 send neither that nor a tag.
  if (disk.has_tag()) return disk.drain_error();
  const auto has_space = [](const auto& other) { return other.state() == "active" && other.free() > 0; };
  return std::ranges::any_of(node.disks(), has_space) ? "" : "the other disks are full: add a disk";
}

awaitable<Result<void>> wait_until_drained(RingClient& client, Endpoint node, std::string path) {
  const AtEnd clear([] { show_status(""); });
  std::uint64_t blocks = 0, damaged = 0;
  for (auto progress_at = client.runtime().now(), moved_at = progress_at;;
       co_await client.runtime().sleep(kLookAtDrainEvery)) {
    CO_TRY(const auto status, co_await ask_status(client, node, {}));
    const auto& disks = status.blocks().disks();
    const auto disk = std::ranges::find(disks, path, &wire::DiskStatus::path);
    if (disk == disks.end() || disk->state() == "drained" ||
        (disk->read_only() && disk->blocks() + disk->damaged() == 0))
      co_return Result<void>();
    if (disk->state() != "draining" && !disk->read_only())
      co_return Error{
          Errc::stale,
          fmt::format("{} is no longer being drained; its state is now {}: see chordfs disk ls", path, disk->state())};
    if (std::exchange(blocks, disk->blocks()) != disk->blocks()) moved_at = client.runtime().now();
    if (const auto why = drain_error(status.blocks(), *disk);
        blocks > 0 && !why.empty() && client.runtime().now() >= moved_at + kDrainStalledAfter)
      co_return Error{Errc::disk_full, fmt::format("the drain of {} has stalled: {}", path, why)};
    if (std::exchange(damaged, disk->damaged()) != disk->damaged() || disk->blocks() > 0 ||
        status.blocks().repair_bytes() > 0)
      progress_at = client.runtime().now();
    if (client.runtime().now() >= progress_at + kSurveyWaitMax)
      co_return Error{
          Errc::corrupt,
          fmt::format("{} still holds {} damaged blocks that no other node has replaced: see chordfs verify. "
                      "To give them up, run chordfs disk forget --force",
                      path, damaged)};
    show_status(
        fmt::format("{} left on {}; Ctrl-C stops only this command", human(disk->block_bytes()), printable(path)));
  }
}

/// Returns what the node has said last.
awaitable<Result<wire::BlockStatus>> wait_until_checked(RingClient& client, Endpoint node) {
  const AtEnd clear([] { show_status(""); });
  for (;; co_await client.runtime().sleep(kLookAtDrainEvery)) {
    CO_TRY(const auto status, co_await ask_status(client, node, {}));
    const auto& disks = status.blocks().disks();
    const auto disk =
        std::ranges::find_if(disks, [](const auto& one) { return one.adoption() != wire::DiskRecord::DONE; });
    if (disk == disks.end()) co_return status.blocks();
    if (!disk->failure().empty() && !disk->read_only())
      co_return Error{Errc::io_error, fmt::format("{} has failed: {}", disk->path(), disk->failure())};
    show_status(fmt::format("{} the blocks of {}, {} so far; Ctrl-C stops only this command",
                            disk->adoption() == wire::DiskRecord::INDEXING ? "indexing" : "checking",
                            printable(disk->path()), human(disk->block_bytes())));
  }
}

awaitable<Result<void>> send_change(RingClient& client, Endpoint node, wire::DiskRequest::Kind kind, std::string path,
                                    bool force, std::string tag = {}) {
  Request request;
  auto& change = *request.header.mutable_disk();
  change.set_kind(kind);
  change.set_path(std::move(path));
  change.set_force(force);
  change.set_tag(std::move(tag));
  const auto reply = answered(co_await client.call(node, std::move(request), kDiskCommandTimeout));
  if (!reply) co_return Error{reply.code(), fmt::format("{}: {}", node.text(), reply.error().context)};
  co_return Result<void>();
}

awaitable<Result<int>> adopt(RingClient& client, Endpoint node, DiskAsked asked, bool as_json) {
  CO_TRY(const auto before, co_await ask_status(client, node, {}));
  for (const auto& path : asked.paths) {
    // A command that has failed half-way can be repeated.
    const auto is_adopted = [&](const auto& disk) { return disk.path() == path && disk.failure().empty(); };
    if (std::ranges::none_of(before.blocks().disks(), is_adopted))
      CO_TRY_VOID(co_await send_change(client, node, wire::DiskRequest::ADOPT, path, asked.force));
    if (asked.no_wait && !as_json)
      fmt::print("{} of {} is being adopted: see chordfs disk ls\n", printable(path), node.text());
  }
  if (!asked.no_wait) {
    CO_TRY(const auto after, co_await wait_until_checked(client, node));
    for (const auto& disk : after.disks())
      if (!as_json && std::ranges::count(asked.paths, disk.path()) > 0)
        fmt::print("{} of {} is adopted, and has {} sound blocks with {}\n", printable(disk.path()), node.text(),
                   disk.blocks(), human(disk.block_bytes()));
    if (after.missing() > before.blocks().missing())
      fmt::print(stderr, "Note: {} blocks are damaged, and are fetched from other nodes.\n",
                 after.missing() - before.blocks().missing());
  }
  if (as_json) co_return co_await list_disks(client, node, true, false);
  co_return kDone;
}

/// Says what the ring gives up with the space of a disk that still counts.
awaitable<Result<void>> warn_of_less_space(RingClient& client, Endpoint node, std::string path) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  auto map = look.health.map;
  for (const auto& status : look.statuses)
    for (const auto& disk : status.blocks().disks())
      if (endpoint_of(status.peer()) == node && disk.path() == path && disk.state() == "active") {
        auto& weight = map.find(status.peer().node())->weight;
        weight -= std::min(weight, disk.block_bytes() + disk.free());
      }
  warn_of_change(look, look.health.map, map);
  co_return Result<void>();
}

/// Returns how many blocks of a failed disk the node has not fetched again. not_permitted: these may have no
/// other replica.
awaitable<Result<std::uint64_t>> check_forget(RingClient& client, Endpoint node, DiskAsked asked) {
  wire::StatusRequest request;
  request.set_placement(true);
  std::uint64_t left = 0;
  bool is_surveyed = false;
  for (const auto until = client.runtime().now() + kSurveyWaitMax;;
       co_await client.runtime().sleep(kLookAtDrainEvery)) {
    CO_TRY(const auto status, co_await ask_status(client, node, request));
    const auto& disks = status.blocks().disks();
    const auto disk = std::ranges::find(disks, asked.path, &wire::DiskStatus::path);
    left = disk == disks.end() || disk->failure().empty() ? 0 : disk->blocks() + disk->damaged();
    // The node itself refuses to give up blocks that it can still read.
    if (left == 0 || asked.force || disk->read_only()) co_return left;
    is_surveyed = std::ranges::all_of(status.blocks().surveys(), [](const auto& one) { return one.epoch() != 0; });
    if (is_surveyed || client.runtime().now() >= until) break;
  }
  const auto refusal = [&](const std::string& why) {
    return Error{Errc::not_permitted, fmt::format("{}, and {} may hold their only replicas: mount that disk again if "
                                                  "it is readable, or accept the loss of the blocks with --force",
                                                  why, asked.path)};
  };
  CO_TRY(const auto look, co_await look_at_ring(client));
  std::uint64_t lost = 0;
  for (const auto& status : look.statuses) lost += status.blocks().lost();
  if (lost > 0) co_return refusal(fmt::format("{} blocks are lost", lost));
  // A block counts as lost only when all its holders have been asked.
  if (const auto silent = std::ranges::find(look.health.nodes, false, &NodeHealth::answers);
      silent != look.health.nodes.end())
    co_return refusal(fmt::format("{} blocks cannot be repaired while {} does not answer", left, silent->at.text()));
  if (!is_surveyed)
    co_return refusal(fmt::format("it is not yet known whether other nodes have the failed disk's {} blocks", left));
  if (const auto now = look.health.data_survives(), planned = safety_of(look.health.map).data.nodes; now < planned)
    fmt::print(stderr,
               "Note: until the disk's blocks are rebuilt, the data survives the loss of {} nodes instead of {}.\n",
               now, planned);
  co_return left;
}

awaitable<Result<int>> run_disk(RingClient& client, DiskAsked asked, bool as_json) {
  if (asked.node.empty()) co_return co_await list_disks(client, std::nullopt, as_json, true, asked.tags);
  CO_TRY(const auto node, co_await find_node(client, asked.node));
  if (asked.verb == "ls") co_return co_await list_disks(client, node, as_json, true, asked.tags);
  if (asked.verb == "adopt") co_return co_await adopt(client, node, std::move(asked), as_json);
  if (asked.verb == "tag") {
    CO_TRY_VOID(co_await require_feature(client, feature::kStorageClasses));
    CO_TRY_VOID(co_await send_change(client, node, wire::DiskRequest::TAG, asked.path, asked.force, asked.tag));
    if (as_json) co_return co_await list_disks(client, node, true, false);
    fmt::print("{} of {} has the tag {}\n", printable(asked.path), node.text(), asked.tag);
    co_return kDone;
  }
  if (asked.verb == "drain") CO_TRY_VOID(co_await warn_of_less_space(client, node, asked.path));
  std::uint64_t unrepaired = 0;
  if (asked.verb == "forget") {
    CO_TRY(unrepaired, co_await check_forget(client, node, asked));
  }
  auto kind = asked.verb == "drain" ? wire::DiskRequest::DRAIN : wire::DiskRequest::FORGET;
  if (asked.verb == "add") kind = wire::DiskRequest::ADD;
  CO_TRY_VOID(co_await send_change(client, node, kind, asked.path, asked.force));

  std::string_view outcome = asked.verb == "add"
                                 ? "was added and now stores blocks"
                                 : "is forgotten: the node no longer uses the disk, and you may remove it";
  if (unrepaired > 0)
    outcome = "is forgotten, but its blocks are not rebuilt yet: keep the disk until chordfs status exits with 0";
  if (asked.verb == "drain") {
    if (!asked.no_wait) CO_TRY_VOID(co_await wait_until_drained(client, node, asked.path));
    outcome = asked.no_wait ? "is being drained: see chordfs disk ls" : "is empty: remove it with chordfs disk forget";
  }
  if (as_json) co_return co_await list_disks(client, node, true, false);
  fmt::print("{} of {} {}\n", printable(asked.path), node.text(), outcome);
  co_return kDone;
}

int disk(DiskAsked asked, Shared shared) {
  if (asked.verb == "list") asked.verb = "ls";
  if (asked.verb == "ls" && !asked.paths.empty()) return wrong_usage(shared, "ls takes no DIR");
  if (asked.verb == "tag") {
    if (asked.paths.size() != 2) return wrong_usage(shared, "tag needs NODE, DIR and TAG");
    asked.tag = lower_case(trimmed(asked.paths.back()));
    asked.paths.pop_back();
    if (const auto valid = check_tag(asked.tag); !valid) return wrong_usage(shared, valid.error().context);
  }
  const auto is_absolute = [](const std::string& path) { return path.starts_with('/'); };
  if (asked.verb != "ls" && (asked.paths.empty() || !std::ranges::all_of(asked.paths, is_absolute)))
    return wrong_usage(shared, fmt::format("{} needs NODE and DIR, an absolute path on that node", asked.verb));
  if (asked.verb != "adopt" && asked.paths.size() > 1) return wrong_usage(shared, asked.verb + " takes one DIR");
  for (auto& path : asked.paths)
    asked.path = path = (std::filesystem::path(path) / "").lexically_normal().parent_path().string();
  if (!asked.node.empty()) enter_by(asked.node, shared);
  return with_client(shared, [&](RingClient& client) { return run_disk(client, asked, shared.json); });
}
}  // namespace

void add_disk(Program& program) {
  auto asked = std::make_shared<DiskAsked>();
  const auto sub =
      add(program,
          {.name = "disk",
           .what = "Lists the disks of nodes; adds, adopts, tags, drains or forgets one",
           .example = "chordfs disk add 10.0.0.7:6000 /srv/disk2",
           .json = "one object: disks[path, state (active, records, draining, drained, failed), failure,\n"
                   "total_bytes, free_bytes, blocks, block_bytes, read_only, being_adopted, damaged_blocks,\n"
                   "quarantined_blocks, quarantined_bytes (part of free_bytes), tag, tag_is_guess, endpoint].\n"
                   "ls exits with 1 if a disk has failed"},
          [asked](const Shared& shared) { return disk(*asked, shared); });
  sub.option("VERB", asked->verb,
             "ls: list disks; add: use an empty directory; adopt: take over the disks of a lost node; drain: move a "
             "disk's blocks to the node's other disks; "
             "forget: remove a drained or failed disk; tag: name the kind of a disk, for storage classes")
      .one_of(std::vector<std::string>{"ls", "list", "add", "adopt", "drain", "forget", "tag"});
  sub.option("NODE", asked->node, "PORT, HOST:PORT, or the first digits of the node's ID").check(wrong_node);
  sub.option("DIR", asked->paths, "The directory on that node; adopt takes several, and tag takes the TAG after it");
  sub.flag("--no-wait", asked->no_wait, "With drain and adopt: do not wait until the disk is empty, or checked");
  sub.flag("--force", asked->force,
           "With forget: proceed even if the disk may hold the only replicas of blocks. With adopt: accept a disk that "
           "does not name its ring. With tag, and with drain unless it is the node's last disk of its tag: leave a "
           "storage class too few nodes or too little space");
  sub.flag("--tags", asked->tags, "With ls: show the tags, also if the ring has no storage classes");
}

}  // namespace chordfs::cli
