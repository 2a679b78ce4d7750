// Reads, writes and deletions of blocks while holders are damaged, full or away.
#include "daemon/store/blocks/reed_solomon.h"
#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"

namespace chordfs {
namespace {

TEST(BlockReads, AHolderThatCannotReadItsReplicaTurnsToAnother) {
  BlockBed bed;
  bed.write_file();
  bed.ring.disk(0).fail_next(DiskOperation::read_file, Errc::busy);
  EXPECT_EQ(bed.get_from(0), Errc::ok);
  for (const auto code : {Errc::io_error, Errc::no_block, Errc::corrupt}) {
    const auto fails = std::make_shared<bool>(true);
    bed.ring.world().after_step([&bed, fails, code] {
      if (*fails) bed.ring.disk(0).fail_next(DiskOperation::read_file, code);
    });
    EXPECT_EQ(bed.get_from(0), Errc::ok) << name_of(code);
    *fails = false;
    bed.wait(3s);
    EXPECT_EQ(bed.shards(), "rrr");
  }
}

TEST(BlockReads, ABlockIsNotLostWhileASilentNodeMayHaveIt) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.write_file();
    bed.ring.host(2).crash();
    bed.wait(5s);
    bed.damage(0);
    if (!layout.is_coded()) bed.damage(1);
    const auto code = bed.get_from(0);
    EXPECT_TRUE(code == Errc::busy || code == Errc::unavailable) << name_of(code);
    bed.wait(layout.is_coded() ? 70s : 10s);
    EXPECT_EQ(bed.get_from(0), Errc::unavailable);
    bed.reboot(2);
    bed.wait(10s);
    EXPECT_EQ(bed.shards().size(), 3U);
  }
}

TEST(BlockReads, ALostBlockIsCountedOnceIfAFileNamesItAndItsSoundPartsAreRead) {
  for (const auto layout : {Layout(), BlockBed::kCode})
    for (const bool is_named : {true, false}) {
      BlockBed bed(layout);
      if (is_named) bed.write_file();
      if (!is_named) ASSERT_EQ(bed.upload(), Errc::ok);
      for (const auto node : bed.ring.serving_nodes()) bed.damage(node);
      EXPECT_EQ(bed.get_from(0), Errc::corrupt);
      bed.wait(10s);
      EXPECT_EQ(bed.status(0).lost() + bed.status(1).lost() + bed.status(2).lost(), is_named ? 1U : 0U);
      EXPECT_TRUE(Bed::call(bed.near, [&](FileSystem& files) { return files.client().get_block(bed.block, 0, 100); }));
    }
}

TEST(BlockReads, OtherContentsUnderTheSameIdentifierNeverReachAProgram) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.write_file();
    const std::string other(BlockBed::kLength, 'x');
    EXPECT_EQ(bed.put(Bytes::copy(other)), Errc::exists);
    const auto foreign = encode_block(layout, BlockPart::whole(Bytes::copy(other), crc32c(other))).value();
    const auto sound = encode_block(layout, bed.contents).value();
    for (const unsigned nodes : {0b001, 0b010, 0b100, 0b111}) {
      for (const auto node : bed.ring.serving_nodes()) {
        const auto name = stored_blocks(bed.ring.disk(node)).at(0);
        const auto& part = ((nodes >> node & 1U) != 0 ? foreign : sound).at(name.shard.slot);
        bed.ring.disk(node).set_file(name.file(),
                                     Bytes::copy(BlockHeader::of(name, part)->encode(name).append(part.bytes.view())));
      }
      for (const auto length : {100U, 70'000U, BlockBed::kLength}) {
        const auto read = Bed::call(bed.far, [&](FileSystem& files) {
          return files.client().get_block(bed.block, 0, length, {BlockBed::kLength, bed.contents.crc});
        });
        EXPECT_EQ(read.code(), nodes == 0b111 ? Errc::corrupt : Errc::ok) << nodes;
        EXPECT_TRUE(!read || *read == bed.contents.bytes.slice(0, length)) << nodes;
      }
    }
  }
}

TEST(BlockWrites, NeedAMajorityWithSpaceAndAreCompletedLater) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.ring.disk(0).fill(Room::copies, 0);
    EXPECT_EQ(bed.upload(), Errc::ok);
    EXPECT_TRUE(bed.shards().ends_with("rr"));
    bed.wait(10s);
    EXPECT_TRUE(bed.status(0).stalled().contains("full"));
    bed.ring.disk(0).unfill();
    bed.wait(15s);
    EXPECT_EQ(bed.shards(), layout.is_coded() ? "fff" : "rrr");
    for (const auto node : {0U, 1U}) bed.ring.disk(node).fill(Room::blocks, 0);
    EXPECT_EQ(bed.upload(), Errc::disk_full);
  }
}

TEST(BlockWrites, OfTwoHoldersOnlyTheSoleVoterIsEnough) {
  BlockBed bed;
  bed.ring.leave(2);
  bed.wait(20s);
  ASSERT_TRUE(bed.ring.gone(2));
  const auto voter = bed.ring.index_of(*bed.ring.leader_of(0)), other = 1 - voter;
  for (const auto full : {other, voter}) {
    bed.ring.disk(full).fill(Room::blocks, 0);
    EXPECT_EQ(bed.upload(), full == voter ? Errc::disk_full : Errc::ok);
    bed.ring.disk(full).unfill();
    bed.wait(10s);
  }
  bed.ring.disk(voter).options().latency.put_file = 3s;
  ASSERT_EQ(bed.upload(), Errc::ok);
  EXPECT_TRUE(bed.ring.disk(voter).has_file(BlockName{0, bed.block}.file()));
  bed.ring.disk(voter).options().latency = {};
  bed.ring.host(other).crash();
  EXPECT_EQ(bed.upload(), Errc::ok);
}

TEST(BlockWrites, OneFullAndOneDownIsALackOfSpace) {
  BlockBed bed;
  bed.ring.host(2).crash();
  ASSERT_EQ(bed.upload(), Errc::ok);
  bed.wait(10s);
  bed.ring.disk(1).fill(Room::blocks, 0);
  EXPECT_EQ(bed.upload(), Errc::disk_full);
}

TEST(BlockWrites, WarnOfTheCapacityWhileTheyStillFit) {
  auto options = BlockBed::defaults();
  options.configure = [](std::size_t, NodeConfig& config) { config.capacity = kBlockBytesMax + 150'000; };
  BlockBed bed({}, options);
  for (const unsigned number : {1, 2}) {
    wire::Request request;
    request.mutable_put_block()->set_block(block_id(bed.file, 1, number));
    request.mutable_put_block()->set_crc(bed.contents.block_crc);
    request.mutable_put_block()->set_direct(true);
    EXPECT_EQ(bed.ask(0, request, bed.contents.bytes).value().header.full().empty(), number == 1);
  }
}

TEST(BlockWrites, AHolderThatHasMissedOneGetsItSoon) {
  for (const auto layout : {Layout(), BlockBed::kCode})
    for (const auto outage : {0s, 10s}) {
      BlockBed bed(layout);
      bed.network().partition({{&bed.ring.host(bed.ring.holders(0).back())}});
      bed.wait(outage);
      EXPECT_EQ(bed.upload(), Errc::ok);
      bed.wait(outage + 1s);
      EXPECT_EQ(std::ranges::count(bed.shards(), 'r'), 2);
      bed.reconnect();
      EXPECT_EQ(bed.shards(), layout.is_coded() ? "fff" : "rrr");
    }
}

TEST(BlockWrites, ANodeRefusesRequestsForAnotherNodeOrAnEarlierEpochOrOnceItHasLeft) {
  BlockBed bed;
  bed.write_file();
  const auto node = bed.ring.holders(0).back();
  const auto epoch = bed.ring.table(0)->epoch;
  const auto outcomes = [&](BlockBed::Index addressee, std::uint64_t version) {
    const auto to = bed.ring.node(addressee)->self().node();
    wire::Request put, get, compare, drop;
    put.mutable_put_block()->set_block(bed.block);
    put.mutable_put_block()->set_crc(bed.contents.block_crc);
    put.mutable_put_block()->set_passed_on(true);
    put.mutable_put_block()->set_version(version);
    put.mutable_put_block()->mutable_to()->mutable_peer()->set_node(to);
    *get.mutable_get_block() = whole_block(0, bed.block, Priority::user);
    get.mutable_get_block()->set_here(true);
    get.mutable_get_block()->set_to(to);
    compare.mutable_buckets()->set_version(version);
    compare.mutable_buckets()->set_to(to);
    drop.mutable_drop_block()->add_blocks(block_id(1, 1, 1));
    drop.mutable_drop_block()->set_passed_on(true);
    drop.mutable_drop_block()->set_to(to);
    return std::vector{bed.ask(node, put, bed.contents.bytes).code(), bed.ask(node, compare).code(),
                       bed.ask(node, get).code(), bed.ask(node, drop).code()};
  };
  EXPECT_EQ(outcomes(node, epoch), std::vector(4, Errc::ok));
  EXPECT_EQ(outcomes((node + 1) % 3, epoch), std::vector(4, Errc::unreachable));
  EXPECT_EQ(outcomes(node, epoch - 1), (std::vector{Errc::not_owner, Errc::stale, Errc::ok, Errc::ok}));
  const Refusal refusal(bed, &wire::Request::has_heartbeat);
  bed.ring.world().run(bed.service(node).say_farewell());
  EXPECT_EQ(outcomes(node, epoch), (std::vector{Errc::not_owner, Errc::unreachable, Errc::ok, Errc::ok}));
}

TEST(BlockWrites, ALeaderForwardsOnePastADeadHolderAndPassesOnALackOfSpace) {
  BlockBed bed;
  bed.add_node();
  const auto leader = bed.ring.index_of(*bed.ring.leader_of(0));
  std::vector holders{leader};
  while (std::ranges::count(holders, leader) > 0) {
    bed.block = bed.new_block(bed.far);
    holders = bed.ring.holders(BlockName{0, bed.block});
  }
  wire::Request request;
  request.mutable_put_block()->set_block(bed.block);
  request.mutable_put_block()->set_crc(bed.contents.block_crc);
  for (const auto node : holders) bed.ring.disk(node).fill(Room::blocks, 0);
  EXPECT_EQ(bed.ask(leader, request, bed.contents.bytes).code(), Errc::disk_full);
  EXPECT_GE(Bed::files_of(bed.near).client().placement_cost(bed.block), 4) << "the refusal names two holders at least";
  for (const auto node : holders) bed.ring.disk(node).unfill();
  bed.ring.host(holders[0]).crash();
  bed.wait(10ms);
  EXPECT_EQ(bed.ask(leader, request, bed.contents.bytes).code(), Errc::ok);
  EXPECT_EQ(bed.shards(), "rr");
  request.mutable_put_block()->set_direct(true);
  EXPECT_EQ(bed.ask(leader, request, bed.contents.bytes).code(), Errc::not_owner);
}

TEST(BlockWrites, AMountAvoidsAFullHolderForAWhileAndASilentOne) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed;
    bed.add_node();
    bed.set_layout(layout);
    bed.set_paused(true);
    auto& client = Bed::files_of(bed.far).client();
    const auto expect_avoided = [&](bool is_avoided) {
      for (int i = 0; i < 16; ++i) ASSERT_EQ(bed.upload(), Errc::ok);
      const auto table = bed.ring.table(0);
      const auto held = table->held_by(table->index_of(bed.ring.node(3)->self().node()));
      for (unsigned number = 0; number < 100; ++number) {
        const auto block = block_id(bed.file, 1, number);
        ASSERT_EQ(client.placement_cost(block) > 0, is_avoided && held[bucket_of(block)]);
      }
    };
    bed.ring.disk(3).fill(Room::blocks, 0);
    expect_avoided(true);
    EXPECT_EQ(client.is_erasure_coded(kDefaultClass), layout.is_coded());
    bed.ring.disk(3).unfill();
    bed.wait(11s);
    expect_avoided(false);
    bed.network().options().relays = false;
    bed.network().cut_both(bed.far.host(), bed.ring.host(3));
    expect_avoided(true);
  }
}

TEST(BlockWrites, ACopyTakesItsRangeFromWhereverTheSourceIs) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.write_file();
    const auto copy = bed.new_block(bed.far);
    const auto crc =
        Bed::call(bed.far, [&](FileSystem& files) { return files.client().copy_block(copy, bed.block, 7, 80'000); });
    EXPECT_EQ(crc.value(), crc32c(bed.contents.bytes.view().substr(7, 80'000)));
    EXPECT_TRUE(Bed::call(
        bed.far, [&](FileSystem& files) { return files.client().get_block(copy, 0, 80'000, {80'000, *crc}); }));
  }
}

TEST(BlockDeletions, ALatePutDoesNotBringTheBlockBack) {
  BlockBed bed;
  bed.write_file();
  Bed::run(bed.far, [&](FileSystem& files) { return files.client().drop_blocks(0, {bed.block}); });
  EXPECT_EQ(bed.shards(), "rrr") << "a client only proposes a deletion";
  ASSERT_EQ(bed.upload(), Errc::ok);
  bed.drop(Disposal::erase);
  EXPECT_EQ(bed.put(bed.contents.bytes), Errc::stale);
  EXPECT_EQ(bed.shards(), "rrr");
}

TEST(BlockDeletions, ANodeThatWasAwayFollowsTheTombstonesUnlessAFileNamesTheBlock) {
  for (const auto disposal : {Disposal::erase, Disposal::quarantine})
    for (const bool is_named : {false, true})
      for (const bool restarts : {false, true}) {
        SCOPED_TRACE(testing::Message() << (disposal == Disposal::erase) << is_named << restarts);
        BlockBed bed;
        if (is_named) bed.write_file();
        if (!is_named) ASSERT_EQ(bed.upload(), Errc::ok);
        bed.network().partition({{&bed.ring.host(2)}});
        bed.drop(disposal);
        ASSERT_EQ(bed.shards(), "r");
        if (restarts) bed.reboot_all();
        bed.reconnect();
        EXPECT_EQ(bed.shards(), is_named ? "rrr" : "");
        EXPECT_EQ(bed.ring.disk(2).files().empty(), !is_named && disposal == Disposal::erase);
      }
}

TEST(BlockDeletions, AReadRestoresFromTheQuarantineOnlyWhatAFileNames) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.write_file();
    for (const auto expected : {Errc::ok, Errc::no_block}) {
      for (const bool restarts : {false, true}) {
        bed.drop(Disposal::quarantine);
        if (restarts) bed.reboot_all();
        EXPECT_EQ(bed.shards().empty(), expected == Errc::ok);
        EXPECT_EQ(bed.get_from(0), expected);
        bed.wait(5s);
        EXPECT_EQ(bed.shards().size(), 3U);
      }
      ASSERT_EQ(bed.upload(), Errc::ok);
    }
  }
}

TEST(BlockDeletions, GarbageIsQuarantinedOnAllHoldersOnceItsSessionHasEnded) {
  for (const bool was_confirmed : {false, true}) {
    auto options = BlockBed::defaults();
    options.sweep_every = 5s;
    BlockBed bed(BlockBed::kCode, options);
    ASSERT_EQ(bed.upload(), Errc::ok);
    if (was_confirmed) {
      bed.confirm_blocks();
      bed.reboot_all();
    }
    bed.wait(15s);
    EXPECT_EQ(bed.shards(), "fff");
    bed.far.unmount();
    bed.wait(30s);
    for (const auto node : bed.ring.serving_nodes()) EXPECT_EQ(bed.status(node).disks(0).quarantined_blocks(), 1U);
  }
}

}  // namespace
}  // namespace chordfs
