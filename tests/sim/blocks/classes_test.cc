// A full class or a failed disk holds up no more writers than it must.
#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"
#include "tools/tree/class_walk.h"

namespace chordfs {
namespace {

TEST(FullClass, HoldsUpNoWriterOfAnotherClassOnTheSameMount) {
  for (const auto source : {Source::call, Source::mapping}) {
    BlockBed bed;
    bed.configure([](wire::RingSettings& settings) { extend_classes(*settings.mutable_classes(), 2); });
    wire::SetClass change;
    change.set_ino(bed.file);
    change.set_storage_class(1);
    Bed::run(bed.far, [&](FileSystem& files) { return files.set_class(change); });
    const auto full = Bed::open(bed.far, bed.file), other = Bed::open(bed.far, Bed::make(bed.far, bed.dir, "other"));
    const Refusal refusal(
        bed, [](const wire::Request& request) { return !table_in(request.put_block()).is_default(); }, Errc::disk_full);
    const auto mebibyte = Bytes::take(std::string(1U << 20, 'x'));
    bool is_written = false;
    for (std::uint64_t offset = 0; offset < 1U << 30; offset += 4 * mebibyte.size())
      bed.far.begin([&, offset](FileSystem& files) -> awaitable<void> {
        std::ignore = co_await files.write(full, offset, mebibyte, 0, source);
      });
    bed.wait(1s);
    bed.far.begin([&](FileSystem& files) -> awaitable<void> {
      if (co_await files.write(other, 0, mebibyte)) is_written = (co_await files.flush(other)).has_value();
    });
    bed.wait(1s);
    EXPECT_TRUE(is_written) << std::to_underlying(source);
    bed.far.die();
  }
}

TEST(FullClass, LeavesAFileWritableThatBeganToMoveIntoIt) {
  BlockBed bed;
  bed.configure([](wire::RingSettings& settings) { extend_classes(*settings.mutable_classes(), 2); });
  const auto ino = Bed::make(bed.far, bed.dir, "large");
  const auto handle = Bed::open(bed.far, ino);
  const auto store = [&](char letter) {
    EXPECT_EQ(Bed::pwrite(bed.far, handle, std::string(1U << 20, letter)), Errc::ok);
    return Bed::fsync(bed.far, handle, ino);
  };
  ASSERT_EQ(store('1'), Errc::ok);
  const Refusal refusal(
      bed, [](const wire::Request& request) { return !table_in(request.put_block()).is_default(); }, Errc::disk_full);
  Bed::run(bed.far, [&](FileSystem& files) { return cli::set_directory_class(files, bed.dir, 1, true); });
  const auto applied = Bed::call(bed.far, [&](FileSystem& files) {
    return cli::apply_classes(ring_client_of(files), files, {.dir = bed.dir, .path = "/dir", .ignores_health = true});
  });
  ASSERT_TRUE(applied) << applied.error().text();
  EXPECT_TRUE(std::ranges::contains(applied->left, "/dir/large", &cli::Applied::Left::path));
  EXPECT_EQ(store('2'), Errc::ok);
}

TEST(FailedDisk, WritersOfItsClassTurnToOtherNodesAtOnce) {
  auto options = BlockBed::defaults();
  options.further_disks = 1;
  BlockBed bed({}, options);
  bed.configure([](wire::RingSettings& settings) {
    extend_classes(*settings.mutable_classes(), 2);
    settings.mutable_classes(1)->set_tag("ssd");
    settings.mutable_classes(1)->set_replicas(1);
  });
  bed.wait(10s);
  bed.ring.disk(0).set_state(further_disk(0), VolumeState::unmounted);
  bed.wait(5s);
  const auto ino = Bed::make(bed.far, bed.dir, "fast", {.storage_class = 1});
  const auto handle = Bed::open(bed.far, ino);
  const auto took = bed.time_of([&] {
    for (int i = 0; i < 20; ++i) {
      EXPECT_EQ(Bed::pwrite(bed.far, handle, std::string(100'000, static_cast<char>(i))), Errc::ok);
      EXPECT_EQ(Bed::fsync(bed.far, handle, ino), Errc::ok);
    }
  });
  EXPECT_LT(took, 2s);
}

TEST(FailedDisk, AClassOnTwoNodesGoesDownToOneReplicaOnceOneOfThemIsEvicted) {
  auto options = BlockBed::defaults();
  options.further_disks = 1;
  BlockBed bed({}, options);
  bed.ring.disk(0).set_state(further_disk(0), VolumeState::unmounted);
  bed.wait(90s);
  bed.configure([](wire::RingSettings& settings) {
    extend_classes(*settings.mutable_classes(), 2);
    settings.mutable_classes(1)->set_tag("ssd");
  });
  bed.wait(20s);
  bed.ring.host(1).crash();
  bed.wait(90s);
  bed.configure([](wire::RingSettings& settings) { settings.mutable_classes(1)->set_replicas(1); });
  bed.wait(20s);
  const auto ino = Bed::make(bed.far, bed.dir, "fast", {.storage_class = 1});
  const auto handle = Bed::open(bed.far, ino);
  EXPECT_EQ(Bed::pwrite(bed.far, handle, std::string(100'000, 'x')), Errc::ok);
  EXPECT_EQ(Bed::fsync(bed.far, handle, ino), Errc::ok);
}

}  // namespace
}  // namespace chordfs
