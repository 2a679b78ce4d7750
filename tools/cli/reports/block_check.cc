#include "tools/cli/reports/block_check.h"

#include <algorithm>

#include "proto/base/at_once.h"
#include "proto/client/bucket_comparison.h"
#include "proto/client/whole_ring.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/holders.h"

namespace chordfs::cli {

namespace {
/// A node waits 30 s for a disk that hangs.
constexpr Duration kScrubStepTimeout = 60s, kListTimeout = 10s, kCheckAgainAfter = 200ms;
constexpr int kScrubFailuresMax = 5, kComparisonRounds = 5;
/// The comparison of an arc stops naming blocks here, as after the loss of a large disk.
constexpr std::size_t kFindingsPerArcMax = 1000;

void add_findings(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                  std::set<Finding>& findings) {
  const auto add = [&](Finding::Kind kind, NodeIndex node) {
    if (findings.size() < kFindingsPerArcMax)
      findings.insert({kind, table.arc, address(table.nodes[node].peer()), hex(block.id)});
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
        findings.lower_bound({Finding::Kind::block_lost, arc, "", hex(block.substr(0, sizeof(std::uint64_t)))});
    const Finding lost{Finding::Kind::block_lost, arc, "", hex(block)};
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
  for (const auto node : comparison.silent())
    findings.insert({Finding::Kind::no_answer, table->arc, address(table->nodes[node].peer())});
  while (!comparison.is_done()) {
    CO_TRY(const auto blocks, co_await comparison.next());
    std::vector<std::string> unreadable;
    for (const auto& block : blocks) {
      if (!block.has_fragments() || block.margin() >= 0)
        add_findings(*table, comparison, block, findings);
      else if (comparison.is_lost(block))
        unreadable.push_back(block.id);
    }
    CO_TRY_VOID(co_await add_lost(client, table->arc, std::move(unreadable), findings));
  }
  co_return findings;
}
}  // namespace

awaitable<Result<std::vector<Finding>>> scrub_nodes(RingClient& client, const std::vector<wire::Status>& statuses) {
  std::uint64_t total = 0, done = 0;
  for (const auto& status : statuses) total += status.blocks().bytes();
  ProgressBar bar(client.runtime(), "reading blocks", total);
  std::vector<Finding> findings;
  CO_TRY_VOID(co_await at_once(
      client.runtime(), statuses.size(), statuses.size(), [&](std::size_t i) -> awaitable<Result<void>> {
        const auto at = endpoint_of(statuses[i].peer());
        Request request;
        request.header.mutable_scrub();
        for (int failures = 0; statuses[i].has_blocks();) {
          const auto reply = answered(co_await client.call(at, request, kScrubStepTimeout));
          if (reply.code() == Errc::cancelled || reply.code() == Errc::not_permitted) co_return reply.error();
          if (!reply) {
            if (reply.code() != Errc::busy && ++failures == kScrubFailuresMax) {
              findings.push_back({Finding::Kind::no_answer, 0, at.text()});
              break;
            }
            co_await client.runtime().sleep(kCheckAgainAfter);
            continue;
          }
          failures = 0;
          const auto& step = reply->header.scrub();
          for (const auto& block : step.damaged())
            findings.push_back({Finding::Kind::block_bad, block.arc(), at.text(), hex(block.id())});
          done += step.bytes();
          bar.reached(std::min(done, total));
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
  const auto arc = table->arc;
  for (int round = 1;; ++round) {
    auto found = co_await compare_once(client, table, silent);
    if (found.code() == Errc::cancelled) co_return found.error();
    if (found && lasting)
      std::erase_if(
          *found, [&](const Finding& one) { return one.kind != Finding::Kind::no_answer && !lasting->contains(one); });
    if (found) lasting = *std::move(found);
    const auto is_final = [&](const Finding& one) {
      return one.kind == Finding::Kind::no_answer && silent.contains(one.node);
    };
    if (round == kComparisonRounds || (lasting && std::ranges::all_of(*lasting, is_final))) break;
    co_await client.runtime().sleep(round * kCheckAgainAfter);
    if (const auto newest = co_await fetch_table(client, arc); newest && *newest) table = *newest;
  }
  co_return lasting ? std::vector(lasting->begin(), lasting->end())
                    : std::vector<Finding>{{Finding::Kind::changing, arc}};
}

}  // namespace chordfs::cli
