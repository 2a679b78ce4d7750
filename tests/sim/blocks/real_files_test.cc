// What the stores promise of real directories. This program has its own fsync(2), which counts calls and can fail.
#include <gtest/gtest.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "daemon/store/files/damaged_records.h"
#include "daemon/store/files/data_directory.h"
#include "daemon/store/records/record_engine.h"
#include "tests/daemon/store/all_files.h"
#include "tests/sim/blocks/real_directory.h"

namespace {
std::atomic<int> syncs_made = 0, failing_sync = 0;
thread_local std::function<void()> at_next_sync;
}  // namespace

extern "C" int fsync(int) {
  if (const auto call = std::exchange(at_next_sync, nullptr)) call();
  if (++syncs_made != failing_sync) return 0;
  errno = EIO;
  return -1;
}
extern "C" int fdatasync(int file) {
  return fsync(file);
}

namespace chordfs {
namespace {

/// The call syncs so many files and directories, and fails if any of these syncs does.
void expect_syncs(int count, bool is_open, const std::function<Result<void>(RealDirectory&)>& call) {
  for (int failing = 0; failing <= count; ++failing) {
    RealDirectory disk;
    if (is_open) ASSERT_TRUE(disk.open());
    failing_sync = syncs_made + failing;
    EXPECT_EQ(call(disk).code(), failing == 0 ? Errc::ok : Errc::io_error) << failing << " of " << count;
    failing_sync = 0;
  }
}

TEST(RealFiles, ContentsAndNamesAreSyncedBeforeACallReturns) {
  expect_syncs(4, false, &RealDirectory::open);
  expect_syncs(2, true, &RealDirectory::put);
  expect_syncs(2, true, [](RealDirectory& disk) { return disk.runtime.run(disk.volume.set_owner("owner")); });
  expect_syncs(5, false, [](RealDirectory& disk) {
    std::filesystem::create_directories(disk.path / "records" / "table");
    return DamagedRecords(disk.path).set_aside("reason");
  });
}

TEST(RealFiles, AListingSyncsTheNamesThatAKilledProcessHasLeft) {
  RealDirectory disk;
  ASSERT_TRUE(disk.open() && disk.put());
  const int before = syncs_made;
  EXPECT_EQ(disk.runtime.run(disk.volume.list_files(""))->names.size(), 1U);
  EXPECT_GT(syncs_made, before);
}

TEST(RealFiles, ASyncedCommitAmongUnsyncedOnesReportsAFailedSync) {
  for (const bool is_empty : {false, true}) {
    RealDirectory place;
    const auto disk = place.open_as_first().value();
    Batch batch;
    batch.put("key", "value");
    ASSERT_TRUE(place.runtime.run(disk->commit(batch, Sync::yes)));
    ASSERT_TRUE(place.runtime.run(disk->commit(batch, Sync::no)));
    failing_sync = syncs_made + 1;
    std::vector<awaitable<Result<void>>> commits;
    for (int i = 0; i < 20; ++i)
      commits.push_back(disk->commit(is_empty ? Batch() : batch, i == 10 ? Sync::yes : Sync::no));
    EXPECT_EQ(place.runtime.run(std::move(commits[10])).code(), Errc::io_error);
    EXPECT_FALSE(place.runtime.run(disk->commit(batch, Sync::yes))) << "a later sync would not cover what was lost";
    failing_sync = 0;
  }
}

TEST(RealFiles, ADiskThatIsUnmountedOrAdoptedElsewhereIsNotChanged) {
  for (const bool is_adopted : {false, true}) {
    RealDirectory disk;
    ASSERT_TRUE(disk.open() && disk.runtime.run(disk.volume.set_owner("this node")) && disk.put());
    EXPECT_EQ(disk.probe().owner, "this node");
    if (is_adopted)
      ASSERT_TRUE(write_durably(disk.path / kDiskMarker, "marker\nanother node\n"));
    else
      std::filesystem::remove(disk.path / kDiskMarker);
    EXPECT_EQ(disk.put().code(), Errc::io_error);
    EXPECT_EQ(disk.runtime.run(disk.volume.erase_file("00")).code(), Errc::io_error);
    EXPECT_EQ(disk.runtime.run(disk.volume.sizes_of({"01"})).code(), Errc::io_error);
    EXPECT_EQ(disk.runtime.run(disk.volume.space()).code(), Errc::io_error);
  }
}

TEST(RealFiles, OnlyANewFilesystemCountsAsEmpty) {
  RealDirectory disk;
  for (const std::string name : {"lost+found", "photos"}) {
    std::filesystem::create_directory(disk.path / name);
    EXPECT_EQ(disk.probe().is_empty, name == "lost+found");
  }
  ASSERT_TRUE(disk.open());
  EXPECT_EQ(disk.runtime.run(disk.volume.open("another marker")).code(), Errc::not_permitted);
}

TEST(RealFiles, AreHiddenFromOtherUsers) {
  for (const bool is_first : {true, false}) {
    RealDirectory disk;
    std::filesystem::permissions(disk.path, std::filesystem::perms::all);
    ASSERT_EQ(is_first ? disk.open_as_first().code() : disk.open().code(), Errc::ok);
    EXPECT_EQ(std::filesystem::status(disk.path).permissions(), std::filesystem::perms::owner_all);
  }
}

TEST(RealFiles, AFurtherDiskIsKnownByItsMarker) {
  RealDirectory disk;
  EXPECT_FALSE(has_usable_marker(disk.path));
  ASSERT_TRUE(disk.open());
  EXPECT_TRUE(has_usable_marker(disk.path));
  const auto as_first = look_at_data_directory(disk.path);
  EXPECT_TRUE(!as_first && as_first.error().context.contains("additional disk"));
  ASSERT_TRUE(write_durably(disk.path / kDiskMarker, "\n"));
  EXPECT_FALSE(has_usable_marker(disk.path));
}

TEST(RealFiles, ADatabaseIsSetAsideOnlyWhenClosedAndAnEmptyOneDoesNotReplaceIt) {
  RealDirectory place;
  const DamagedRecords damaged(place.path);
  for (const std::string reason : {"first", "second"}) {
    auto disk = place.open_as_first().value();
    Batch batch;
    batch.put("key", "value");
    ASSERT_TRUE(place.runtime.run(disk->commit(batch, Sync::yes)));
    EXPECT_FALSE(damaged.set_aside(reason));
    disk.reset();
    ASSERT_TRUE(damaged.set_aside(reason));
    // A start was cut short.
    ASSERT_TRUE(std::filesystem::create_directory(place.path / "records"));
    ASSERT_TRUE(damaged.set_aside(reason));
    EXPECT_EQ(damaged.reason(), reason);
    EXPECT_TRUE(std::filesystem::exists(damaged.path() / "records" / "CURRENT"));
  }
}

std::unique_ptr<RecordEngine> open_engine(const TemporaryDirectory& directory) {
  std::filesystem::create_directory(directory.path() / "records");
  return RecordEngine::open(directory.path() / "records",
                            {.block_cache_bytes = 1U << 20, .memtable_bytes = 1U << 20, .table_bytes = 1U << 20})
      .value();
}

TEST(RealFiles, ASmallFileIsSyncedWithTheLog) {
  const TemporaryDirectory directory;
  const auto engine = open_engine(directory);
  ASSERT_TRUE(engine->put_file("00", {}));
  failing_sync = syncs_made + 1;
  EXPECT_EQ(engine->put_file("01", {}).code(), Errc::io_error);
  failing_sync = 0;
}

TEST(RealFiles, ASmallFileInADamagedTableDoesNotPassForAbsent) {
  const TemporaryDirectory directory;
  ASSERT_TRUE(open_engine(directory)->put_file("00", {}));
  // A start turns the log into a table.
  ASSERT_TRUE(open_engine(directory)->read_file("00", 0, 1));
  for (const auto& entry : std::filesystem::directory_iterator(directory.path() / "records"))
    if (entry.path().extension() == ".sst") std::fstream(entry.path()) << "damage";
  const auto engine = open_engine(directory);
  EXPECT_EQ(engine->read_file("00", 0, 1).code(), Errc::corrupt);
  EXPECT_TRUE(engine->damage());
  EXPECT_EQ(engine->size_of_file("00").code(), Errc::corrupt);
  EXPECT_EQ(engine->list_files("", 1).code(), Errc::corrupt);
  EXPECT_EQ(engine->erase_file("00").code(), Errc::corrupt);
}

TEST(RealFiles, SkipGapCheckOpensADatabaseWithAGapOnce) {
  for (const std::string lost : {".log", "records.synced", "CURRENT"}) {
    SCOPED_TRACE(lost);
    RealDirectory place;
    const auto write_and_lose = [&] {
      Batch batch;
      batch.put("key", "value");
      ASSERT_TRUE(place.runtime.run(place.open_as_first().value()->commit(batch, Sync::yes)));
      for (const auto& folder : {place.path, place.path / "records"})
        for (const auto& entry : std::filesystem::directory_iterator(folder))
          if (entry.path().string().ends_with(lost)) std::filesystem::remove(entry);
      EXPECT_EQ(place.open_as_first().code(), Errc::corrupt);
    };
    ASSERT_TRUE(place.open_as_first());
    ASSERT_EQ(look_at_data_directory(place.path).value(), DirectoryState::marked);
    ASSERT_TRUE(mark_data_directory(place.path, kFormat));
    write_and_lose();
    ASSERT_TRUE(write_durably(place.path / "skip-gap-check", ""));
    ASSERT_EQ(place.open_as_first().has_value(), lost != "CURRENT");
    if (lost != "CURRENT") write_and_lose();
    ASSERT_TRUE(DamagedRecords(place.path).set_aside("a gap"));
    EXPECT_TRUE(place.open_as_first());
    const int before = syncs_made;
    EXPECT_TRUE(mark_data_directory(place.path, kFormat));
    EXPECT_EQ(syncs_made, before) << "a node must start on a full disk";
  }
}

TEST(RealFiles, ADamagedDatabaseGoesAtOnceIfSpaceIsShort) {
  const TemporaryDirectory directory;
  const auto table = directory.path() / "records" / "sparse";
  ASSERT_TRUE(create_directories_durably(table.parent_path()) && write_durably(table, ""));
  std::filesystem::resize_file(table, std::filesystem::space(table).available / 10 * 9);
  const DamagedRecords damaged(directory.path());
  ASSERT_TRUE(damaged.set_aside("reason"));
  EXPECT_FALSE(std::filesystem::exists(damaged.path() / "records"));
  EXPECT_EQ(damaged.reason(), "reason");
  std::filesystem::create_directory(directory.path() / "keys");
  EXPECT_EQ(look_at_data_directory(directory.path()).code(), Errc::ok);
  damaged.remove();
  EXPECT_FALSE(std::filesystem::exists(damaged.path()));
}

TEST(RealFiles, AllSmallFilesAreListed) {
  RealDirectory place;
  auto engine = open_engine(place.directory);
  for (int i = 0; i <= 10'000; ++i) ASSERT_TRUE(engine->put_file(std::to_string(10 + i), {}));
  engine.reset();
  EXPECT_EQ(all_files(place.runtime, *place.open_as_first().value()).size(), 10'001U);
}

TEST(RealFiles, ATemporaryFileOutlastsAListingButNotItsFailedPut) {
  const TemporaryDirectory directory;
  FileDirectory files(directory.path());
  ASSERT_TRUE(files.create_folders());
  failing_sync = syncs_made + 1;
  EXPECT_FALSE(files.put("00", {}));
  EXPECT_TRUE(std::filesystem::is_empty(directory.path() / "00"));
  at_next_sync = [&] { EXPECT_TRUE(files.list("").value().names.empty()); };
  EXPECT_TRUE(files.put("00", {}));
  EXPECT_FALSE(std::exchange(at_next_sync, nullptr));
}

TEST(RealFiles, ABadFolderDoesNotPassForAnEmptyOne) {
  const TemporaryDirectory directory;
  FileDirectory files(directory.path());
  ASSERT_TRUE(write_durably(directory.path() / "00", ""));
  EXPECT_EQ((std::vector{files.list("").code(), files.size_of("00").code(), files.read("00", 0, 1).code(),
                         files.erase("00").code()}),
            std::vector(4, Errc::io_error));
}

}  // namespace
}  // namespace chordfs
