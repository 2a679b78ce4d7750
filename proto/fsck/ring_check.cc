#include "proto/fsck/ring_check.h"

#include <algorithm>
#include <set>
#include <tuple>

#include "proto/base/reached.h"
#include "proto/fsck/arc_queries.h"
#include "proto/fsck/block_probe.h"
#include "proto/fsck/holder_check.h"
#include "proto/fsck/paths.h"
#include "proto/fsck/record_scan.h"
#include "proto/fsck/replica_check.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::fsck {

namespace {
/// Several phases may find the same fault.
void drop_duplicates(std::vector<Finding>& findings) {
  using enum Finding::Kind;
  std::set<std::pair<std::string, std::string>> bad_shards;
  std::set<std::uint64_t> probed;
  std::set<std::string> lost_in_files;
  for (const auto& one : findings) {
    if (one.kind == block_bad || one.kind == block_wrong) bad_shards.emplace(one.node, one.block);
    if (one.kind != block_lost || !one.use) continue;
    probed.insert(ino_of(one));
    if (!one.use->is_old) lost_in_files.insert(one.block);
  }
  std::erase_if(findings, [&](const Finding& one) {
    if (one.kind == block_missing || one.kind == block_differs) return bad_shards.contains({one.node, one.block});
    if (one.kind != block_lost) return false;
    return one.use ? one.use->is_old && lost_in_files.contains(one.block) : probed.contains(ino_of(one));
  });
  const auto key = [](const Finding& one) {
    return std::tie(one.arc, one.node, one.block, one.ino, one.entry, one.kind, one.detail);
  };
  std::ranges::sort(findings, {}, key);
  findings.erase(std::ranges::unique(findings, {}, key).begin(), findings.end());
}
}  // namespace

awaitable<Result<Report>> check_ring(RingClient& client, Options options) {
  CO_TRY(auto statuses, co_await client.walk(false));
  Report report{.arcs = client.arcs().count()};
  auto& findings = report.findings;
  for (std::set<Endpoint> scrubbed; options.depth == Depth::blocks;) {
    auto left = statuses;
    std::erase_if(left, [&](const wire::Status& one) { return !scrubbed.insert(endpoint_of(one.peer())).second; });
    if (left.empty()) break;
    REACHED_IF(left.size() < scrubbed.size(), "verify scrubs a node that its first walk has missed");
    CO_TRY_VOID(co_await review_quarantines(client, left, report));
    CO_TRY(auto found, co_await scrub_nodes(client, options, left));
    std::ranges::move(found, std::back_inserter(findings));
    // The scrub may have taken hours, and a node that was down may be back.
    CO_TRY(statuses, co_await client.walk(false));
  }
  const bool can_tell_garbage = std::ranges::all_of(statuses, &wire::Status::has_blocks);
  std::set<std::string> silent;
  CO_TRY_VOID(co_await compare_replicas(client, options, std::move(statuses), silent, report));

  ArcQueries arcs(client);
  for (const auto& finding : findings)
    if (finding.kind == Finding::Kind::no_leader) arcs.give_up(finding.arc, {Errc::unavailable, "it has no leader"});
  const auto leaderless = arcs.failed();
  BlockProbe probe(client, arcs, silent, findings);
  CO_TRY_VOID(co_await scan_records(arcs, options, std::bind_front(&BlockProbe::check, &probe), report));
  for (const auto& [arc, error] : arcs.failed())
    if (!leaderless.contains(arc))
      findings.push_back({.kind = Finding::Kind::files_unchecked, .arc = arc, .detail = error.text()});

  drop_duplicates(findings);
  CO_TRY_VOID(co_await confirm_repairs(client, findings));
  if (can_tell_garbage) {
    std::set<Finding> kept(findings.begin(), findings.end());
    CO_TRY_VOID(co_await drop_unnamed(client, kept));
    std::erase_if(findings, [&](const Finding& one) { return !kept.contains(one); });
  }
  if (options.with_paths) CO_TRY_VOID(co_await add_places(arcs, options, findings));
  co_return report;
}

}  // namespace chordfs::fsck
