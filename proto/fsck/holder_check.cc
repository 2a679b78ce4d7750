#include "proto/fsck/holder_check.h"

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/client/bucket_comparison.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/arc_queries.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::fsck {

namespace {
/// A node waits 30 s for a disk that hangs.
constexpr Duration kScrubStepTimeout = 60s, kListTimeout = 10s, kCheckAgainAfter = 200ms;
constexpr int kScrubFailuresMax = 5, kComparisonRounds = 5, kRepairRounds = 6;
constexpr std::size_t kRepairsConfirmedAtOnce = 16;
/// The comparison of an arc stops naming blocks here, as after the loss of a large disk.
TUNABLE(std::size_t, kFindingsPerArcMax, 1000, 2);

void add_findings(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                  std::set<Finding>& findings) {
  const auto add = [&](Finding::Kind kind, NodeIndex node) {
    if (findings.size() < kFindingsPerArcMax)
      findings.insert({kind, table.id.arc(), endpoint_of(table.nodes[node].peer()).text(), block.id});
  };
  if (block.lengths_differ())
    for (const auto& stored : block.shards)
      if (stored.is_sound) add(Finding::Kind::block_differs, stored.node);
  const auto wanted = block.wanted_layout(table), present = block.present_layout(table);
  if (block.has_full_margin(table, present)) return;
  // A block in an earlier code is repaired by its conversion.
  for (const auto& place : block.lacking(table, present.is_coded() ? wanted : present))
    if (comparison.has_answered(place.node)) add(Finding::Kind::block_missing, place.node);
}

/// A failed put leaves too few fragments as well, so only a block that is named counts. One stands for its file.
awaitable<Result<void>> add_lost(RingClient& client, ArcNumber arc, std::vector<std::string> unreadable,
                                 std::set<Finding>& findings) {
  CO_TRY(const auto named, co_await named_among(client, std::move(unreadable)));
  for (const auto& block : named) {
    const auto first =
        findings.lower_bound({Finding::Kind::block_lost, arc, "", block.substr(0, sizeof(std::uint64_t))});
    const Finding lost{Finding::Kind::block_lost, arc, "", block};
    if (first == findings.end() || first->kind != lost.kind || ino_of(*first) != ino_of(lost)) findings.insert(lost);
  }
  co_return Result<void>();
}

awaitable<Result<std::set<Finding>>> compare_once(RingClient& client, std::shared_ptr<const PlacementTable> table,
                                                  std::set<std::string>& silent) {
  BucketComparison comparison(client.runtime(), table, ~Buckets(),
                              [&](NodeIndex node, Request request) -> awaitable<Result<Reply>> {
                                const auto at = endpoint_of(table->nodes[node].peer());
                                if (silent.contains(at.text())) co_return Error{Errc::unreachable, at.text()};
                                auto reply = co_await client.call(at, std::move(request), kListTimeout);
                                if (!reply && !table->is_out(node)) silent.insert(at.text());
                                co_return answered(std::move(reply));
                              });
  CO_TRY_VOID(co_await comparison.begin());
  std::set<Finding> findings;
  // Other nodes have taken over from a former holder that is out, and they are compared. Nobody waits for one that is
  // forgotten.
  for (const auto node : comparison.silent())
    if (table->nodes[node].state() != wire::Roster::FORGOTTEN && (!table->is_out(node) || table->held_by(node).any()))
      findings.insert({Finding::Kind::no_answer, table->id.arc(), endpoint_of(table->nodes[node].peer()).text()});
  while (!comparison.is_done()) {
    CO_TRY(const auto blocks, co_await comparison.next());
    std::vector<std::string> unreadable;
    for (const auto& block : blocks) {
      if (!block.has_fragments() || block.margin() >= 0)
        add_findings(*table, comparison, block, findings);
      else if (comparison.is_lost(block))
        unreadable.push_back(block.id);
    }
    CO_TRY_VOID(co_await add_lost(client, table->id.arc(), std::move(unreadable), findings));
  }
  co_return findings;
}

/// Returns true if the node has shards of the block, and can read all of them. Errors: those of the node.
awaitable<Result<bool>> has_sound_shards(RingClient& client, const Finding& finding) {
  CO_TRY(const auto at, parse_endpoint(finding.node));
  Request request;
  auto& get = *request.header.mutable_get_block();
  get.set_table(client.table_of_block(finding.block).number());
  get.set_block(finding.block);
  get.set_here(true);
  get.set_inventory(true);
  CO_TRY(const auto listed, answered(co_await client.call(at, request, kListTimeout)));
  get.set_inventory(false);
  for (const auto& shard : listed.header.block().inventory()) {
    if (shard.missing()) co_return false;
    get.set_shard(shard.shard());
    get.set_length(shard.length());
    CO_TRY_VOID(answered(co_await client.call(at, request, kListTimeout)));
  }
  co_return !listed.header.block().inventory().empty();
}
}  // namespace

awaitable<Result<void>> drop_unnamed(RingClient& client, std::set<Finding>& findings) {
  const auto needs_repair = [](const Finding& one) {
    return one.kind == Finding::Kind::block_missing || (one.kind == Finding::Kind::block_bad && !one.is_repaired);
  };
  std::vector<std::string> blocks;
  for (const auto& finding : findings)
    if (needs_repair(finding)) blocks.push_back(finding.block);
  const auto named = co_await named_among(client, std::move(blocks));
  if (ends_check(named.code())) co_return named.error();
  if (named)
    std::erase_if(findings, [&](const Finding& one) { return needs_repair(one) && !named->contains(one.block); });
  co_return Result<void>();
}

awaitable<Result<void>> review_quarantines(RingClient& client, const std::vector<wire::Status>& statuses,
                                           Report& report) {
  const auto review = [&](std::size_t i) -> awaitable<Result<void>> {
    Request request;
    request.header.mutable_scrub()->set_quarantine(true);
    bool has_skipped = false;
    for (bool more = std::ranges::any_of(statuses[i].blocks().disks(), &wire::DiskStatus::quarantined_blocks); more;) {
      const auto reply = answered(co_await client.call(endpoint_of(statuses[i].peer()), request, kScrubStepTimeout));
      if (ends_check(reply.code())) co_return reply.error();
      has_skipped = has_skipped || !reply || reply->header.scrub().blocks() > 0;
      if (!reply) break;
      REACHED("verify reviews a quarantine");
      report.restored += reply->header.scrub().restored();
      request.header.mutable_scrub()->set_after(reply->header.scrub().after());
      more = !request.header.scrub().after().empty();
    }
    if (has_skipped)
      report.unchecked.push_back("part of the quarantine of " + endpoint_of(statuses[i].peer()).text() +
                                 ": run chordfs verify again when all nodes and arcs answer");
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(client.runtime(), statuses.size(), statuses.size(), review));
  co_return Result<void>();
}

awaitable<Result<std::vector<Finding>>> scrub_nodes(RingClient& client, const Options& options,
                                                    const std::vector<wire::Status>& statuses) {
  std::uint64_t total = 0, done = 0;
  for (const auto& status : statuses) total += status.blocks().bytes();
  std::vector<Finding> findings;
  CO_TRY_VOID(co_await at_once(
      client.runtime(), statuses.size(), statuses.size(), [&](std::size_t i) -> awaitable<Result<void>> {
        const auto at = endpoint_of(statuses[i].peer());
        Request request;
        request.header.mutable_scrub();
        auto progressed = client.runtime().now();
        for (int failures = 0; statuses[i].has_blocks();) {
          const auto reply = answered(co_await client.call(at, request, kScrubStepTimeout));
          if (ends_check(reply.code())) co_return reply.error();
          if (!reply) {
            // A node that is cut off from the others stays busy with its parity.
            if (reply.code() == Errc::busy ? client.runtime().now() >= progressed + kScrubStepTimeout
                                           : ++failures == kScrubFailuresMax) {
              findings.push_back({Finding::Kind::no_answer, 0, at.text()});
              break;
            }
            co_await client.runtime().sleep(kCheckAgainAfter);
            continue;
          }
          failures = 0;
          progressed = client.runtime().now();
          const auto& step = reply->header.scrub();
          for (const auto& block : step.damaged())
            findings.push_back({Finding::Kind::block_bad, table_in(block).arc(), at.text(), block.id()});
          done += step.bytes();
          options.progress(Phase::scrub, std::min(done, total), total);
          if (step.after().empty()) break;
          request.header.mutable_scrub()->set_after(step.after());
        }
        co_return Result<void>();
      }));
  co_return findings;
}

awaitable<Result<std::vector<Finding>>> compare_holders(RingClient& client, std::shared_ptr<const PlacementTable> table,
                                                        std::set<std::string>& silent) {
  // Blocks that are being written or deleted differ for a moment, so only what lasts through all rounds is a finding.
  std::optional<std::set<Finding>> lasting;
  // A list that was cut off says nothing about the blocks behind its end.
  bool is_cut_off = false;
  const auto id = table->id;
  const auto has_only_silence = [&] {
    return lasting && std::ranges::all_of(*lasting, [&](const Finding& one) {
             return one.kind == Finding::Kind::no_answer && silent.contains(one.node);
           });
  };
  for (int round = 1;; ++round) {
    auto found = co_await compare_once(client, table, silent);
    if (ends_check(found.code())) co_return found.error();
    if (found) {
      const bool was_cut_off = std::exchange(is_cut_off, found->size() >= kFindingsPerArcMax);
      REACHED_IF(is_cut_off, "verify has too many findings in an arc");
      if (lasting && !was_cut_off)
        std::erase_if(*found, [&](const Finding& one) {
          return one.kind != Finding::Kind::no_answer && !lasting->contains(one);
        });
      lasting = *std::move(found);
      CO_TRY_VOID(co_await drop_unnamed(client, *lasting));
    }
    if (round == kComparisonRounds || (!is_cut_off && has_only_silence())) break;
    co_await client.runtime().sleep(round * kCheckAgainAfter);
    if (const auto newest = co_await fetch_table(client, id); newest && *newest) table = *newest;
  }
  std::vector<Finding> findings;
  if (lasting) findings.assign(lasting->begin(), lasting->end());
  if (!lasting || (is_cut_off && has_only_silence())) findings.push_back({Finding::Kind::changing, id.arc()});
  co_return findings;
}

awaitable<Result<void>> confirm_repairs(RingClient& client, std::vector<Finding>& findings) {
  std::set<std::string> lost, silent;
  for (const auto& finding : findings)
    if (finding.kind == Finding::Kind::block_lost) lost.insert(finding.block);
  std::vector<Finding*> open;
  for (auto& finding : findings)
    if (finding.kind == Finding::Kind::block_bad && !lost.contains(finding.block)) open.push_back(&finding);
  const auto confirm = [&](std::size_t i) -> awaitable<Result<void>> {
    if (silent.contains(open[i]->node)) co_return Result<void>();
    const auto is_sound = co_await has_sound_shards(client, *open[i]);
    if (ends_check(is_sound.code())) co_return is_sound.error();
    if (is_sound.code() == Errc::unreachable || is_sound.code() == Errc::timed_out) silent.insert(open[i]->node);
    open[i]->is_repaired = is_sound && *is_sound;
    co_return Result<void>();
  };
  for (int round = 0; round < kRepairRounds && !open.empty(); ++round) {
    co_await client.runtime().sleep(round * kCheckAgainAfter);
    CO_TRY_VOID(co_await at_once(client.runtime(), open.size(), kRepairsConfirmedAtOnce, confirm));
    std::erase_if(open, [&](const Finding* one) { return one->is_repaired || silent.contains(one->node); });
  }
  co_return Result<void>();
}

}  // namespace chordfs::fsck
