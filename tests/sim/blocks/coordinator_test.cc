// How one node writes, finds, deletes and compares blocks. The holders and the arc are mocks.
#include <numeric>

#include "daemon/node/blocks/block_finder.h"
#include "daemon/node/blocks/block_writer.h"
#include "daemon/node/blocks/deleter.h"
#include "proto/client/ring_client.h"
#include "tests/sim/blocks/scripted_arc.h"
#include "tests/sim/blocks/store_bed.h"

namespace chordfs {
namespace {

class MockHolders : public StoreBed, public Transport {
 protected:
  using Nodes = std::vector<NodeIndex>;

  MockHolders() {
    client.adopt(Uuid(1, 1), ArcMap(0));
    arc.script = [this](const wire::Query&, wire::QueryAnswer& answer) {
      *answer.mutable_placement() = table->to_wire();
    };
  }
  ~MockHolders() override {
    runtime.run(writer.stop());
    runtime.run(finder.stop());
    runtime.run(tables.stop());
    runtime.run(client.stop());
  }

  /// Each new node has a letter. f: full, o: out and down, e: fails once, x: has no disk, l: lags, s: slow,
  /// -: sound.
  void set_holders(const std::string& letters, Layout layout = {}) {
    states = letters;
    table = std::make_shared<PlacementTable>();
    table->version = table->epoch = ++versions;
    table->layout = layout;
    Nodes all(letters.size());
    std::iota(all.begin(), all.end(), NodeIndex{0});
    for (const auto node : all) {
      wire::Peer peer;
      peer.set_node(Uuid(versions, node).bytes());
      peer.set_host(std::to_string(versions));
      peer.set_port(node);
      table->nodes.add(peer, letters[node] == 'o' ? wire::Roster::OUT : wire::Roster::IN);
    }
    const auto holders = std::span(all).first(layout.is_coded() ? 3 : all.size());
    table->rows.fill(BucketRow(holders, {}, {}, write_quorum(holders.size()), layout.is_coded() ? all : Nodes()));
  }
  void post(Endpoint, Request) override {}
  void serve(Handler) override {}
  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout) override {
    if (request.header.has_relay()) co_return Error{Errc::unreachable, "down"};
    const char state = to.port < states.size() ? states[to.port] : 'o';
    if (state == 'o') co_return Error{Errc::unreachable, "down"};
    Reply reply;
    if (request.header.has_ping()) {
      *reply.header.mutable_ping()->mutable_peer() = table->nodes[to.port].peer();
      co_return reply;
    }
    Duration delay = state == 'l' ? 250ms : 1ms;
    if (state == 's') delay = 1500ms;
    co_await runtime.sleep(std::min(delay, timeout));
    if (delay > timeout) co_return Error{Errc::timed_out, "slow"};
    if (state == 'e') states[to.port] = '-';
    if (state == 'x') co_return error_reply({Errc::read_only, "injected"});
    if (state == 'e' || state == 'f')
      co_return error_reply({state == 'f' ? Errc::disk_full : Errc::io_error, "injected"});
    script(to.port, request.header, reply);
    co_return reply;
  }
  Errc write() {
    return runtime.run(writer.put(table, name(++written).id, contents.bytes, contents.block_crc)).result.code();
  }
  Errc find(const TablePtr& known) {
    return runtime.run(finder.find(known, whole_block(0, name(0).id, Priority::user))).code();
  }

  std::string states, sole_voter;
  std::function<void(NodeIndex, const wire::Request&, Reply&)> script = [](auto, const auto&, auto&) {};
  unsigned versions = 0, written = 0;
  Nodes missed;
  std::shared_ptr<PlacementTable> table;
  ScriptedArc arc{runtime};
  TableCache tables{arc, true, [](TableId, const TablePtr&) {}};
  RingClient client{runtime, *this, {}};
  BlockPeers peers{client,
                   {},
                   {.call = std::bind_front(&RingClient::call_holder, &client),
                    .post = {},
                    .latest = [](wire::Peer peer) { return peer; },
                    .last_heard = [](const Uuid&) { return Time() - 1h; }}};
  BlockWriter writer{runtime,
                     peers,
                     {.missed = [this](const PlacementTable&, NodeIndex node, Bucket) { missed.push_back(node); },
                      .sole_voter = [this](ArcNumber) { return sole_voter; }}};
  BlockFinder finder{runtime, tables, peers};
};

TEST_F(MockHolders, AWriteNeedsTheQuorumOfItsLayoutAndReportsWhoHasMissedIt) {
  struct Row {
    std::string holders;
    Layout layout;
    std::string outcome;
    Nodes missed;
  };
  contents = counting_block(200'000);
  for (const auto& row : std::vector<Row>{{"---ff", {}, "replicas", {3, 4}},
                                          {"--fff", {}, "disk_full", {}},
                                          {"---oooo", {}, "unavailable", {}},
                                          {"-ef", {}, "replicas", {2}},
                                          {"-xf", {}, "disk_full", {}},
                                          {"-so", {}, "replicas", {2}},
                                          {"--s", {}, "replicas", {2}},
                                          {"-----o", {4, 2}, "fragments", {5}},
                                          {"----fo", {4, 2}, "replicas", {4, 5}},
                                          {"----f", {2, 3}, "fragments", {4}},
                                          {"---ff", {2, 3}, "replicas", {3, 4}},
                                          {"----ff", {2, 4}, "fragments", {4, 5}}}) {
    SCOPED_TRACE(row.holders);
    set_holders(row.holders, row.layout);
    std::string kind = "fragments";
    script = [&](NodeIndex, const wire::Request& request, Reply&) {
      if (request.put_block().shard() == 0) kind = "replicas";
    };
    const auto code = write();
    runtime.run(writer.wait_for_stragglers());
    EXPECT_EQ(code == Errc::ok ? kind : std::string(name_of(code)), row.outcome);
    EXPECT_EQ(std::exchange(missed, {}), row.missed);
    runtime.advance(5s);
  }
}

TEST_F(MockHolders, AWriteIsTurnedAwayIfAnotherBucketHasAQuorum) {
  contents = counting_block(1000);
  for (const auto& [holders, code, named] : {std::tuple("-xx-", Errc::unavailable, 2U),
                                             {"-xo-", Errc::unavailable, 2U},
                                             {"-oo-", Errc::unavailable, 2U},
                                             {"-ooo", Errc::unavailable, 0U},
                                             {"-xxo", Errc::busy, 0U}}) {
    SCOPED_TRACE(holders);
    set_holders(holders);
    table->id = TableId(0, 1);
    const auto block = name(++written).id;
    table->rows.fill(BucketRow(Nodes{0, 1, 3}, {}, {}, 2));
    table->rows.at(bucket_of(block)) = BucketRow(Nodes{0, 1, 2}, {}, {}, 2);
    for (const auto node : Nodes{1, 2, 3}) std::ignore = runtime.run(peers.call(*table, node, Request(), 1s));
    const auto outcome = runtime.run(writer.put(table, block, contents.bytes, contents.block_crc));
    EXPECT_EQ(outcome.result.code(), code);
    EXPECT_EQ(outcome.full.size(), named);
    runtime.advance(5s);
  }
}

TEST_F(MockHolders, ABucketOfTwoIsUsableWithTheSoleVoterAlone) {
  set_holders("--");
  const auto is_first = [](NodeIndex node) { return node == 0; };
  EXPECT_FALSE(writer.has_usable_bucket(*table, is_first));
  for (const auto voter : Nodes{0, 1}) {
    sole_voter = table->nodes[voter].peer().node();
    EXPECT_EQ(writer.has_usable_bucket(*table, is_first), voter == 0);
  }
}

TEST_F(MockHolders, WritersWaitBeyondTheBacklogUnlessTheHolderKeepsLagging) {
  contents = counting_block(kBlockBytesMax);
  set_holders("---");
  for (const auto& [state, is_awaited] : {std::pair('l', true), {'l', false}, {'-', false}, {'l', true}}) {
    states[2] = state;
    for (int block = 1; block <= 5; ++block) {
      const auto began = runtime.now();
      EXPECT_EQ(write(), Errc::ok);
      EXPECT_EQ(runtime.now() > began + 100ms, is_awaited && block == 5);
    }
    runtime.advance(1s);
  }
}

TEST_F(MockHolders, ASearchFollowsABlockThatMovesUnderTheSameTableOrANewerOne) {
  for (const auto layout : {Layout(), Layout{2, 1}})
    for (const int epochs : {1, 2}) {
      set_holders("---", layout);
      const auto known = table;
      if (epochs == 2) set_holders("---", layout);
      int misses = epochs * (layout.is_coded() ? 3 : 2) - 1;
      script = [&](NodeIndex node, const wire::Request&, Reply& reply) {
        if (node != 0 || misses-- > 0) return;
        auto& block = *reply.header.mutable_block();
        block.add_inventory()->set_length(kLength);
        block.set_block_length(kLength);
        block.set_crc(contents.block_crc);
        reply.payload = contents.bytes;
      };
      EXPECT_EQ(find(known), Errc::ok);
    }
}

TEST_F(MockHolders, ABlockIsNotAbsentWhileEvictedHoldersMayHaveAcknowledgedIt) {
  set_holders("--o");
  EXPECT_EQ(find(table), Errc::no_block);
  set_holders("-oo");
  EXPECT_EQ(find(table), Errc::unavailable);
  set_holders("---");
  arc.script = [](const wire::Query&, wire::QueryAnswer& answer) {
    answer.set_error(std::to_underlying(Errc::unavailable));
  };
  EXPECT_EQ(find(table), Errc::busy) << "the table may be outdated";
}

TEST_F(MockHolders, ANodeFollowsATableThatARecoveryHasTakenBack) {
  set_holders("---");
  for (const unsigned version : {5, 7, 3}) {
    table->version = version;
    tables.heard(0, version);
    runtime.advance(1s);
    EXPECT_EQ(tables.known(0)->version, version);
  }
}

TEST_F(MockHolders, ADeletionNeedsAHolderOfEachLayoutAndLeavesTombstonesForAbsentNodes) {
  struct Row {
    std::string nodes;
    Nodes hints;
    std::string told;
    Errc outcome;
  };
  Deleter deleter(arc, *store, peers);
  for (const auto& row : std::vector<Row>{{"------", {}, "ddddd.", Errc::ok},
                                          {"-----o", {5}, "ttttt.", Errc::ok},
                                          {"----o-", {}, "tttt..", Errc::ok},
                                          {"-oo---", {}, "t..tt.", Errc::ok},
                                          {"-ooo--", {}, "t...t.", Errc::unavailable},
                                          {"o-----", {}, ".tttt.", Errc::unavailable}}) {
    set_holders(row.nodes, {2, 1});
    table->rows.fill(BucketRow(Nodes{0}, Nodes{4}, row.hints, 1, Nodes{1, 2, 3}));
    std::string told(6, '.');
    script = [&](NodeIndex node, const wire::Request& request, Reply&) {
      told[node] = request.drop_block().remember() ? 't' : 'd';
      EXPECT_TRUE(request.drop_block().quarantine());
    };
    EXPECT_EQ(runtime.run(deleter.delete_everywhere(table, {name(0).id}, Disposal::quarantine)).code(), row.outcome);
    EXPECT_EQ(told, row.told);
  }
}

TEST_F(MockHolders, AComparisonMergesPagesOfAnySize) {
  set_holders("---");
  std::set<std::string> positions;
  for (unsigned number = 0; number < 10; ++number) positions.insert(position_in_arc(name(number).id));
  script = [&](NodeIndex node, const wire::Request& request, Reply& reply) {
    auto& page = *reply.header.mutable_buckets();
    page.mutable_sums()->Resize(kBuckets, node);
    page.mutable_irregular()->Resize(kBuckets, false);
    auto next = positions.upper_bound(request.buckets().after());
    for (; next != positions.end() && page.blocks_size() < 4 - node; ++next) page.add_blocks()->set_id(next->substr(1));
    page.set_more(next != positions.end());
  };
  auto comparison = peers.compare(table, ~Buckets());
  ASSERT_TRUE(runtime.run(comparison.begin()));
  std::vector<std::size_t> replicas;
  while (!comparison.is_done()) {
    const auto blocks = runtime.run(comparison.next()).value();
    for (const auto& block : blocks) replicas.push_back(block.shards.size());
  }
  EXPECT_EQ(replicas, std::vector<std::size_t>(10, 3));
}

}  // namespace
}  // namespace chordfs
