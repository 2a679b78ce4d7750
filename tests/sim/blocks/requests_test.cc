// Reads, writes and deletions of blocks while holders are damaged, full or away.
#include "daemon/node/shared/delete_blocks.h"
#include "daemon/store/blocks/reed_solomon.h"
#include "tests/sim/blocks/block_bed.h"

namespace chordfs {
namespace {

void delete_block(BlockBed& bed, Disposal disposal) {
  Bed::run(bed.near,
           [&](FileSystem& files) { return delete_dead_blocks(ring_client_of(files), 0, {bed.block}, disposal); });
}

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

TEST(BlockWrites, ANodeRefusesRequestsForAnotherNodeOrAnEarlierEpoch) {
  BlockBed bed;
  bed.write_file();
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
    return std::vector{bed.ask(0, put, bed.contents.bytes).code(), bed.ask(0, compare).code(), bed.ask(0, get).code(),
                       bed.ask(0, drop).code()};
  };
  EXPECT_EQ(outcomes(0, epoch), std::vector(4, Errc::ok));
  EXPECT_EQ(outcomes(1, epoch), std::vector(4, Errc::unreachable));
  EXPECT_EQ(outcomes(0, epoch - 1), (std::vector{Errc::not_owner, Errc::stale, Errc::ok, Errc::ok}));
}

TEST(BlockDeletions, ALatePutDoesNotBringTheBlockBack) {
  BlockBed bed;
  bed.write_file();
  Bed::run(bed.far, [&](FileSystem& files) { return files.client().drop_blocks(0, {bed.block}); });
  EXPECT_EQ(bed.shards(), "rrr") << "a client only proposes a deletion";
  ASSERT_EQ(bed.upload(), Errc::ok);
  delete_block(bed, Disposal::erase);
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
        delete_block(bed, disposal);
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
        delete_block(bed, Disposal::quarantine);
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
      for (const auto node : bed.ring.serving_nodes()) {
        const auto view = bed.ring.disk(node).visible();
        IndexEdit index(*view);
        index.set_unconfirmed(stored_blocks(bed.ring.disk(node)).at(0), false);
        bed.ring.disk(node).set_records(index.take());
      }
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
