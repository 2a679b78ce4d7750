// What a survey concludes from the shards of one block: what is copied, what is deleted, and what `status` hears.
#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/node/blocks/findings.h"
#include "daemon/node/blocks/transfer_rules.h"
#include "proto/wire/block_id.h"
#include "tests/daemon/store/test_runtime.h"

namespace chordfs {
namespace {

/// Nodes 0 to 2 are the holders, and node 3 is a former one. The strings have a letter for each node.
struct Situation {
  std::string shards;  ///< r: a replica, x: a damaged one, 0 to 2: a fragment of 2+1, -: nothing.
  std::string nodes;   ///< s: silent, o: out and silent, b: out but back, l: leaving, -: in.
  bool is_coded = false;
};

struct Survey {
  explicit Survey(const Situation& given) : trace(__FILE__, __LINE__, given.shards + " " + given.nodes) {
    constexpr Layout kCode{2, 1};
    const std::vector<NodeIndex> holders{0, 1, 2}, formers{3}, none;
    table.layout = given.is_coded ? kCode : Layout();
    table.rows[0] = BucketRow(holders, formers, none, 2, given.is_coded ? holders : none);
    for (NodeIndex node = 0; node < 4; ++node) {
      const char state = given.nodes[node], held = given.shards[node];
      wire::Peer peer;
      peer.set_node(std::to_string(node));
      peer.set_port(node + 1U);
      table.nodes.add(peer, state == 'l' ? wire::Roster::LEAVING : wire::Roster::IN);
      if (state == 'o' || state == 'b') table.nodes.put(node, peer, wire::Roster::OUT);
      if (held == '-') continue;
      const auto shard = held > '2' ? Shard() : Shard{kCode, static_cast<std::uint8_t>(held - '0')};
      block.shards.push_back({node, shard, shard.length(200'000), held != 'x'});
    }
    comparison.emplace(runtime, std::make_shared<PlacementTable>(table), Buckets(1),
                       [given](NodeIndex node, Request) { return sums_of(given, node); });
    EXPECT_TRUE(runtime.run(comparison->begin()));
  }
  static awaitable<Result<Reply>> sums_of(Situation given, NodeIndex node) {
    if (given.nodes[node] == 's' || given.nodes[node] == 'o') co_return Error{Errc::timed_out, "silent"};
    Reply reply;
    reply.header.mutable_buckets()->add_sums(0);
    reply.header.mutable_buckets()->add_irregular(false);
    if (given.is_coded) reply.header.mutable_buckets()->add_fragment_sums(0);
    co_return reply;
  }
  std::string nodes_that(decltype(&may_release) may_delete) const {
    std::string nodes;
    for (const auto& stored : block.shards)
      if (may_delete(table, *comparison, block, stored)) nodes += std::to_string(stored.node);
    return nodes;
  }

  testing::ScopedTrace trace;
  TestRuntime runtime;
  PlacementTable table;
  BlockShards block{.id = block_id(1, 1, 1)};
  std::optional<BucketComparison> comparison;
};

using Verdicts = std::vector<std::pair<Situation, std::string>>;

TEST(Surveys, AShardIsReleasedOnlyOnceItsSuccessorsAreComplete) {
  const Verdicts rows{{{"rrrr", "----"}, "3"},       {{"rrrr", "---b"}, ""},       {{"rrxr", "----"}, ""},
                      {{"rr-r", "--o-"}, ""},        {{"rr-r", "--ol"}, "3"},      {{"rr-r", "--sl"}, ""},
                      {{"r--r", "-ool"}, ""},        {{"---x", "----"}, ""},       {{"---x", "---l"}, "3"},
                      {{"---x", "s--l"}, ""},        {{"rr-0", "----"}, ""},       {{"rrr0", "----"}, "3"},
                      {{"012r", "----", true}, "3"}, {{"01rr", "----", true}, ""}, {{"01-2", "--ol", true}, ""},
                      {{"rrrr", "----", true}, "3"}, {{"021r", "----", true}, ""}, {{"---0", "---l", true}, ""},
                      {{"0--0", "---l", true}, "3"}};
  for (const auto& [given, nodes] : rows) {
    const Survey survey(given);
    EXPECT_EQ(survey.nodes_that(may_release), nodes);
  }
}

TEST(Surveys, AShardOfAnUnnamedBlockStaysIfItsPutMayHaveSucceeded) {
  const Verdicts rows{{{"---0", "----", true}, "3"},
                      {{"0---", "----", true}, ""},
                      {{"---0", "-o--", true}, ""},
                      {{"x--0", "----", true}, ""},
                      {{"x--x", "-o--"}, "3"}};
  for (const auto& [given, nodes] : rows) {
    const Survey survey(given);
    EXPECT_EQ(survey.nodes_that(may_discard), nodes);
  }
}

TEST(Surveys, ATransferIsAsUrgentAsTheRiskToItsBlock) {
  constexpr std::array kNames{"urgent ", "repair ", "drain ", "move ", "convert "};
  const Verdicts rows{{{"rrr-", "----"}, ""},
                      {{"rrx-", "----"}, "repair "},
                      {{"rx--", "--s-"}, "urgent "},
                      {{"rr-r", "----"}, "move "},
                      {{"rr-r", "---l"}, "drain "},
                      {{"012-", "----"}, "convert "},
                      {{"01--", "--s-"}, "urgent "},
                      {{"01-2", "---l"}, "drain "},
                      {{"01-2", "--s-"}, ""},
                      {{"01--", "----", true}, "urgent "},
                      {{"0---", "----", true}, ""},
                      {{"01-2", "----", true}, "move "},
                      {{"rr--", "----", true}, "repair convert "},
                      {{"rr-r", "----", true}, "convert "},
                      {{"rr-r", "---l", true}, "drain convert "},
                      {{"rr--", "--s-", true}, ""}};
  for (const auto& [given, expected] : rows) {
    const Survey survey(given);
    std::string needs;
    for (const auto& transfer : transfers_for(survey.table, *survey.comparison, survey.block))
      if (transfer.is_due) needs += kNames.at(std::to_underlying(transfer.need));
    EXPECT_EQ(needs, expected);
  }
}

TEST(Surveys, AHolderReportsWhatItCannotVouchFor) {
  const Verdicts rows{{{"rrr-", "----"}, "settled "},
                      {{"rrr-", "---o"}, "settled "},
                      {{"rr--", "--s-"}, "owed "},
                      {{"rr--", "--so"}, "lacking owed "},
                      {{"rr--", "----"}, "owed "},
                      {{"-rr-", "----"}, "lacking "},
                      {{"-rrr", "----"}, "moving "},
                      {{"xxx-", "---s"}, "lacking "},
                      {{"xxx-", "---o"}, "lost "},
                      {{"-xx-", "----"}, ""},
                      {{"012-", "----", true}, "settled "},
                      {{"01--", "----", true}, "owed degraded risk margin "},
                      {{"01--", "--s-", true}, "owed degraded risk margin "},
                      {{"rr--", "--s-", true}, "owed degraded risk "},
                      {{"0---", "----", true}, "lost risk "},
                      {{"012-", "----"}, "margin "}};
  for (const auto& [given, expected] : rows) {
    const Survey survey(given);
    Findings found;
    found.add(survey.table, 0, *survey.comparison, survey.block);
    found.finish(survey.table, 0, *survey.comparison, Buckets(1));
    std::string report;
    for (const auto& [holds, word] : std::vector<std::pair<bool, std::string>>{{found.settled.any(), "settled "},
                                                                               {found.lacking.any(), "lacking "},
                                                                               {found.moving.any(), "moving "},
                                                                               {!found.owed.empty(), "owed "},
                                                                               {found.lost > 0, "lost "},
                                                                               {found.lacks_fragments, "degraded "},
                                                                               {found.is_at_risk, "risk "},
                                                                               {!found.margins.empty(), "margin "}})
      if (holds) report += word;
    EXPECT_EQ(report, expected);
  }
}

TEST(Surveys, SilentFormerHoldersCountUnlessTheyCannotHaveAcknowledgedABlockAlone) {
  struct Row {
    std::string nodes;
    std::vector<NodeIndex> holders, formers;
    std::size_t min_copies;
    bool share_address, is_settled;
  };
  for (const auto& row : std::vector<Row>{{"---o", {0, 1}, {3}, 1, false, true},
                                          {"---s", {0, 1}, {3}, 1, false, false},
                                          {"---o", {0, 1, 2}, {3}, 1, false, false},
                                          {"--oo", {0, 1}, {2, 3}, 2, false, false},
                                          {"--oo", {0, 1}, {2, 3}, 2, true, true},
                                          {"--so", {0, 1}, {2, 3}, 2, true, false}}) {
    Survey survey({"----", row.nodes});
    auto& table = survey.table;
    table.rows[0] = BucketRow(row.holders, row.formers, {}, row.min_copies);
    for (const auto node : row.formers) {
      auto peer = table.nodes[node].peer();
      if (row.share_address) peer.set_port(table.nodes[1].peer().port());
      table.nodes.put(node, peer, table.nodes[node].state());
    }
    Findings found;
    found.finish(table, 0, *survey.comparison, Buckets(1));
    EXPECT_EQ(found.settled.any(), row.is_settled);
  }
}

TEST(Surveys, AnEmptyHolderMayHaveAcknowledgedACodedBlock) {
  for (const bool is_coded : {false, true}) {
    const Survey survey({"----", "--s-", is_coded});
    Findings found;
    found.finish(survey.table, 0, *survey.comparison, Buckets());
    EXPECT_EQ(found.owed.contains("2"), is_coded);
    EXPECT_FALSE(found.is_at_risk);
  }
}

TEST(Surveys, ABlockWithASpareFragmentIsDegradedButNotAtRisk) {
  for (const auto& given :
       std::vector<Situation>{{"012-", "----", true}, {"012-", "---s", true}, {"01--", "--ss", true}}) {
    Survey survey(given);
    const std::vector<NodeIndex> slots{0, 1, 2, 3};
    survey.table.layout = {2, 2};
    survey.table.rows[0] = BucketRow(std::span(slots).first(3), {}, {}, 2, slots);
    for (auto& stored : survey.block.shards) stored.shard.layout = survey.table.layout;
    Findings found;
    found.add(survey.table, 0, *survey.comparison, survey.block);
    found.finish(survey.table, 0, *survey.comparison, Buckets(1));
    const auto spare = survey.block.shards.size() - 2;
    EXPECT_TRUE(found.lacks_fragments);
    EXPECT_EQ(found.is_at_risk, spare == 0);
    EXPECT_EQ(found.margins.size(), spare + 1);
    EXPECT_EQ(std::ssize(found.silent), std::ranges::count(given.nodes, 's'));
  }
}

}  // namespace
}  // namespace chordfs
