#include <fmt/format.h>
#include <fmt/ranges.h>

#include "proto/base/text/words.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/link_repair.h"
#include "proto/overview/recovery.h"
#include "proto/rpc/endpoint.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/epochs.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/reports/nodes.h"
#include "tools/tree/reconcile.h"

namespace chordfs::cli {

namespace {
awaitable<Result<Endpoint>> find_absent(RingClient& client, std::string typed) {
  const auto endpoint = parse_endpoint(typed);
  if (!may_be_identity(typed)) co_return endpoint;
  CO_TRY(const auto statuses, co_await client.walk_with_placement());
  std::vector<Endpoint> found;
  for (const auto& node : absent_nodes(statuses)) {
    // A host may have a name of hexadecimal digits, such as db01.
    if (endpoint && endpoint_of(node) == *endpoint) co_return endpoint;
    if (hex(node.node()).starts_with(typed)) found.push_back(endpoint_of(node));
  }
  if (found.size() == 1) co_return found.front();
  co_return Error{Errc::invalid,
                  fmt::format("{} nodes that do not answer have an ID that begins with {}: see chordfs status",
                              found.size(), typed)};
}

awaitable<Result<void>> repair_names(RingClient& client) {
  const auto show = [](fsck::Phase, std::uint64_t done, std::uint64_t total) {
    show_status(fmt::format("checking the names of arc {} of {}", done + 1, total));
  };
  const auto repaired = co_await fsck::repair_links(client, {.progress = show});
  show_status("");
  CO_TRY_VOID(repaired);
  if (repaired->removed + repaired->adopted > 0)
    fmt::print("of changes that were half undone, {} were kept and {} removed\n", count_text(repaired->adopted, "name"),
               repaired->removed);
  if (repaired->found > 0)
    fmt::print("{} whose names were lost are in {}\n", count_text(repaired->found, "inode"), repaired->lost_and_found);
  for (const auto& what : repaired->unchecked) fmt::print("not checked, so not repaired: {}\n", what);
  if (!repaired->refusals.empty())
    co_return Error{repaired->refusals.front().code,
                    fmt::format("{} could not be repaired, which chordfs verify lists ({})",
                                count_text(repaired->refusals.size(), "name"), repaired->refusals.front().context)};
  co_return Result<void>();
}

awaitable<Result<void>> repair_records(RingClient& client) {
  CO_TRY(const auto level, co_await client.level_of(0));
  if (!supports(level, feature::kAccounting)) co_return Result<void>();
  show_status("checking snapshots, mirrors and quotas");
  const auto lines = co_await reconcile_records(client);
  show_status("");
  // A ring without these features has no such records.
  if (lines.code() == Errc::not_supported) co_return Result<void>();
  CO_TRY_VOID(lines);
  for (const auto& line : *lines) fmt::print("{}\n", line);
  co_return Result<void>();
}

/// Arcs that have gone back to different moments disagree about names, about the records of directories, and about the
/// usage below them.
awaitable<Result<void>> reconcile(RingClient& client) {
  client.make_transient();
  auto done = co_await client.open_session(session_name());
  if (done) {
    done = co_await repair_names(client);
    if (done.code() != Errc::cancelled)
      if (auto repaired = co_await repair_records(client); done) done = std::move(repaired);
    co_await client.close_session();
  }
  if (done.code() != Errc::cancelled) {
    const auto counted = co_await recount_sums(client);
    if (counted.code() == Errc::not_supported)
      fmt::print("quotas may count wrongly until you have run chordfs upgrade, and then chordfs recover --yes\n");
    else if (done)
      done = counted;
  }
  if (done) co_return done;
  co_return Error{done.code(),
                  "all arcs serve again, but may disagree: " + done.error().context + ". Run chordfs recover --yes"};
}

/// Mirrors and comparisons of snapshots notice a recovery by the epoch.
awaitable<Result<void>> note_older_recovery(RingClient& client) {
  CO_TRY_VOID(co_await require_feature(client, feature::kSessionEpochs));
  CO_TRY(const auto epoch, co_await recovery_epoch(client));
  if (epoch > 0) co_return Result<void>();
  CO_TRY_VOID(co_await change_settings(client, [](wire::RingSettings& settings) {
    settings.set_older_recoveries(1);
    return Result<void>();
  }));
  co_return Result<void>();
}

awaitable<Result<int>> recover(RingClient& client, std::vector<std::string> typed, bool sure) {
  std::set<Endpoint> lost;
  for (const auto& node : typed) {
    CO_TRY(auto endpoint, co_await find_absent(client, node));
    lost.insert(std::move(endpoint));
  }
  CO_TRY(const auto recovery, co_await look_for_recovery(client, lost));
  if (!recovery.gone.empty())
    fmt::print("{} arcs have no complete replica left: {}\n", recovery.gone.size(), fmt::join(recovery.gone, " "));
  if (recovery.steps.empty()) {
    fmt::print("no other arc needs recovery: each has a majority of its replicas\n");
    // An earlier run may have been interrupted. One of version 0.4 has left no epoch, and has repaired nothing.
    if (sure && recovery.gone.empty()) {
      if (recovery.highest_term >= kTermsSkipped) {
        if (const auto noted = co_await note_older_recovery(client); noted.code() != Errc::not_supported)
          CO_TRY_VOID(noted);
        std::ignore = co_await ask_for_verify(client);
      }
      CO_TRY_VOID(co_await reconcile(client));
    }
    co_return recovery.gone.empty() ? kDone : kFailed;
  }
  if (!sure) {
    fmt::print(
        "{} arcs have lost their majority, and would continue from their most recent remaining replica.\n"
        "The last acknowledged changes are lost if they reached only the lost nodes.\n"
        "Snapshots that were taken or removed around the time of the failure may show wrong contents.\n"
        "The lost nodes' metadata must never come back: such a machine joins again with an empty first data "
        "directory.\n"
        "Keep its further disks, which may have the last copies of blocks: see chordfs disk adopt.\n"
        "To proceed, add --yes.\n",
        recovery.steps.size());
    co_return kFailed;
  }
  auto done = co_await carry_out(client, recovery, lost, [&](std::size_t left) {
    show_status(fmt::format("{} of {} arcs have no leader yet", left, recovery.steps.size()));
  });
  show_status("");
  CO_TRY_VOID(std::move(done));
  if (recovery.gone.empty()) std::ignore = co_await ask_for_verify(client);
  fmt::print(
      "{} arcs go on from one replica; more replicas are being built on the available nodes: see chordfs status\n"
      "Give the data disks of the lost nodes to others with chordfs disk adopt, and then run chordfs verify\n",
      recovery.steps.size());
  if (const auto settings = recovery.gone.empty() ? co_await read_settings(client) : wire::RingSettings();
      settings && (!settings->mirrors().empty() || !settings->holds().empty()))
    fmt::print(
        "Mirrors copy everything again, and keep their last commit until you remove it: see chordfs mirror status\n");
  if (recovery.gone.empty()) CO_TRY_VOID(co_await reconcile(client));
  co_return recovery.gone.empty() ? kDone : kFailed;
}
}  // namespace

void add_recover(Program& program) {
  auto nodes = std::make_shared<std::vector<std::string>>();
  auto sure = std::make_shared<bool>(false);
  const auto sub = add(program,
                       {.name = "recover",
                        .what = "Continues from the remaining replicas after a majority is permanently lost",
                        .example = "chordfs recover 10.0.0.7:6000 10.0.0.8:6000 --via 10.0.0.9:6000",
                        .json = ""},
                       [nodes, sure](const Shared& shared) {
                         return with_client(shared, [&](RingClient& client) { return recover(client, *nodes, *sure); });
                       });
  sub.option("NODE", *nodes,
             "PORT, HOST:PORT, or the first digits of the ID of a node that will never come back; none to finish an "
             "interrupted recovery")
      .check(wrong_node);
  sub.flag("--yes", *sure, "Carry out the recovery; without this flag the command only shows what it would do");
}

}  // namespace chordfs::cli
