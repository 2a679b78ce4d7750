// The promises of "Trash" in packaging/manual/snapshots-trash-quotas.md.
#include <map>
#include <vector>

#include "proto/fsck/ring_check.h"
#include "tests/sim/promises/bed.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

class TrashBed : public Bed {
 public:
  static constexpr Duration kUntilOrphansArePurged = 20s;

  TrashBed() : Bed({.arc_bits = 0, .keep_deleted = kKeepDeleted}) { set_dirsync(); }

  Ino store(const std::string& name, std::size_t bytes = 3) {
    return call(far, [&](FileSystem& files) { return make_file(files, dir, name, bytes, 'x'); }).value();
  }
  /// Restores the oldest removal of the name.
  Errc restore(const std::string& name) {
    return outcome(near, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto removed, co_await list_removed(files.client(), dir, name));
      if (removed.empty()) co_return Error{Errc::not_found, name};
      co_return co_await files.restore(removed.front(), dir, name);
    });
  }
  bool keeps(Ino ino) {
    return call(near, [&](FileSystem& files) { return restorable(files.client(), ino); }).value().has_value();
  }
};

TEST(TrashRetention, AnInodeStaysWhileOneOfItsNamesIsAmongTheLastFourRemovals) {
  struct Row {
    std::vector<int> later_removals;  ///< One number for each hard link.
    bool stays = false;
  };
  for (const auto& [later_removals, stays] : std::vector<Row>{
           {{3}, true}, {{4}, false}, {{4, 0}, true}, {{3, 4}, true}, {{4, 4}, false}, {{4, 0, 4}, true}}) {
    SCOPED_TRACE(testing::PrintToString(later_removals));
    TrashBed bed;
    std::map<std::string, int> names;
    for (const int count : later_removals) names.emplace(std::to_string(names.size()), count);
    ASSERT_EQ(bed.rename(bed.far, "file", "0"), Errc::ok);
    for (std::size_t i = 1; i < names.size(); ++i)
      ASSERT_TRUE(
          Bed::call(bed.far, [&](FileSystem& files) { return files.link(bed.file, bed.dir, std::to_string(i)); }));
    for (const auto& [name, count] : names) bed.unlink(bed.far, name);
    for (const auto& [name, count] : names) {
      for (int i = 0; i < count; ++i) {
        bed.store(name);
        bed.unlink(bed.far, name);
      }
    }
    bed.wait(TrashBed::kUntilOrphansArePurged);
    EXPECT_EQ(bed.keeps(bed.file), stays);
    for (const auto& [name, count] : names) {
      EXPECT_EQ(bed.restore(name), Errc::ok);
      EXPECT_EQ(bed.read(bed.near, name), count < 4 ? "111" : "xxx");
    }
  }
}

TEST(TrashRetention, EveryKindOfRemovalIsKeptFor24Hours) {
  TrashBed bed;
  const std::vector<Ino> removed{bed.file, bed.store("replaced"), Bed::make(bed.far, bed.dir, "empty", kNewDirectory)};
  bed.unlink(bed.far);
  ASSERT_EQ(bed.rename(bed.far, "new", "replaced"), Errc::ok);
  Bed::run(bed.far, [&](FileSystem& files) { return files.remove_directory(bed.dir, "empty"); });
  bed.wait(TrashBed::kUntilOrphansArePurged);
  bed.skip(23h + 59min);
  EXPECT_EQ(bed.restore("replaced"), Errc::exists);
  for (const auto ino : removed) EXPECT_TRUE(bed.keeps(ino));
  bed.skip(20min);
  for (const auto ino : removed) EXPECT_FALSE(bed.keeps(ino));
}

TEST(TrashRetention, TheNoDumpFlagOfAFileOrItsDirectoryBypassesIt) {
  for (const bool is_on_directory : {false, true}) {
    SCOPED_TRACE(is_on_directory);
    TrashBed bed;
    ASSERT_TRUE(Bed::call(bed.far, [&](FileSystem& files) {
      return files.set_attributes(is_on_directory ? bed.dir : bed.file, {.flags = kFlagNoDump});
    }));
    bed.unlink(bed.far);
    bed.wait(TrashBed::kUntilOrphansArePurged);
    EXPECT_FALSE(bed.keeps(bed.file));
    EXPECT_TRUE(
        Bed::call(bed.near, [&](FileSystem& files) { return list_removed(files.client(), bed.dir); }).value().empty());
  }
}

TEST(TrashRetention, IsCutShortOnlyWhileProgramsWriteToANearlyFullRing) {
  struct Row {
    std::string activity;
    std::uint64_t free_bytes = 0;
    bool stays = false;
  };
  for (const auto& [activity, free_bytes, stays] :
       std::vector<Row>{{"none", 0, true}, {"read", 0, true}, {"write", 64U << 20, true}, {"write", 0, false}}) {
    SCOPED_TRACE(testing::Message() << activity << ", " << free_bytes << " bytes free");
    TrashBed bed;
    bed.unlink(bed.far);
    bed.store("ballast", 2U << 20);
    bed.wait(100s);
    for (const auto node : bed.ring.serving_nodes()) bed.ring.disk(node).fill(Room::blocks, free_bytes);
    if (activity == "read") bed.read(bed.near, "ballast");
    if (activity == "write") bed.store("small");
    bed.wait(40s);
    EXPECT_EQ(bed.restore("file"), stays ? Errc::ok : Errc::not_found);
  }
}

TEST(TrashRetention, IsNotCutShortByRefusalsThatOtherHoldersMakeUpFor) {
  TrashBed bed;
  while (bed.ring.node_count() < 6) bed.ring.add_node({0});
  bed.wait(60s);
  bed.configure([](wire::RingSettings& settings) { settings.set_rebalance_paused(true); });
  bed.unlink(bed.far);
  for (const auto node : {4U, 5U}) bed.ring.disk(node).fill(Room::blocks, 0);
  for (int i = 0; i < 60; ++i) {
    bed.store(std::to_string(i), 100'000);
    // The mount forgets which holders are full.
    bed.wait(11s);
  }
  EXPECT_EQ(bed.restore("file"), Errc::ok);
}

TEST(TrashRetention, TheSettingAppliesToEarlierRemovalsAndOutlastsARestart) {
  for (const auto keep : {0h, 1h, 168h}) {
    SCOPED_TRACE(keep.count());
    ShellBed bed({.arc_bits = 1, .keep_deleted = 24h});
    ShellBed::shrink_pages();
    bed.sh("write dir/f; fragment dir/f; rm dir/f; rm dir/file; rm dir/new; sweep");
    ASSERT_EQ(bed.blocks(), 1U);
    bed.configure([&](wire::RingSettings& settings) { settings.set_keep_deleted_seconds(keep / 1s); });
    if (keep > 0h) {
      bed.skip(keep - 5min);
      bed.sh("restart; sweep");
      EXPECT_EQ(bed.trash(bed.dir).size(), 3U);
      EXPECT_EQ(bed.blocks(), 1U);
      bed.skip(10min + keep / 50);
    }
    bed.sh("sweep");
    EXPECT_EQ(bed.trash(bed.dir).size(), 0U);
    EXPECT_EQ(bed.blocks(), 0U);
  }
}

TEST(TrashRetention, RunsFromTheLastRemoval) {
  for (const auto* script : {"rm f; sweep; restore f", "rm f; restore f", "ln f g; rm g"}) {
    SCOPED_TRACE(script);
    ShellBed bed({.arc_bits = 0, .keep_deleted = 24h});
    bed.sh("write f");
    const auto then = bed.picture("f");
    bed.sh(script);
    bed.skip(20h);
    bed.sh("rm f; sweep");
    bed.skip(20h);
    bed.sh("restore f");
    bed.skip(20h);
    EXPECT_EQ(bed.picture("f"), then);
  }
}

TEST(TrashRetention, AnOpenFileOutlastsIt) {
  ShellBed bed({.arc_bits = 0, .keep_deleted = 14s});
  bed.sh("write f");
  const auto handle = Bed::open(bed.near, ShellBed::resolve(bed.near, "f"));
  bed.sh("rm f; sweep; sweep");
  EXPECT_EQ(Bed::pread(bed.near, handle).size(), 100U);
  EXPECT_EQ(bed.blocks(), 1U);
  bed.near.run([&](FileSystem& files) { return files.release(handle); });
  bed.sh("sweep");
  EXPECT_EQ(bed.blocks(), 0U);
}

TEST(TrashRetention, AWriterAtFullDisksWaitsWhileTheOldestFilesArePurged) {
  ShellBed bed({.arc_bits = 1, .keep_deleted = 24h});
  bed.sh("write old 4000000; rm old; sweep");
  bed.skip(20h);
  bed.sh("rm dir/file; sweep");
  for (const auto node : bed.ring.serving_nodes()) bed.ring.disk(node).fill(Room::blocks, 0);
  bed.sh("write f; restore dir/file");
  EXPECT_EQ(bed.attempt("restore old"), Errc::not_found);
}

TEST(TrashRetention, APurgeGoesOnAfterARestartAndBehindManyOpenFiles) {
  ShellBed bed({.arc_bits = 0, .keep_deleted = 0s});
  ShellBed::shrink_pages();
  bed.set_dirsync();
  for (int i = 0; i < 40; ++i) {
    Bed::open(bed.far, Bed::make(bed.far, bed.dir, "open"));
    bed.unlink(bed.far, "open");
  }
  bed.sh("write dir/f; fragment dir/f; rm dir/f; restart");
  EXPECT_EQ(bed.blocks(), 1U);
  bed.sh("sweep; sweep");
  EXPECT_EQ(bed.blocks(), 0U);
}

TEST(TrashContents, ASplitDirectoryComesBackWithAllItsNames) {
  ShellBed bed({.arc_bits = 2, .entries_max = 4, .keep_deleted = 24h});
  ShellBed::shrink_pages();
  bed.sh("crowd dir; chown dir; setfattr dir user.a");
  const auto then = bed.picture("dir");
  const auto names = ShellBed::ls(bed.far, "dir");
  for (const auto& name : names) bed.sh("rm dir/" + name);
  bed.sh("rmdir dir; sweep; restore dir; rmdir dir; restore dir");
  EXPECT_EQ(bed.trash(bed.dir).size(), names.size());
  for (const auto& name : names) bed.sh("restore dir/" + name);
  EXPECT_EQ(bed.picture("dir"), then);
  const auto report =
      ShellBed::must(bed.near, [](FileSystem& files) { return fsck::check_ring(ring_client_of(files)); });
  for (const auto& finding : report.findings) ADD_FAILURE() << describe(finding);
  EXPECT_EQ(bed.trash(bed.dir).size(), 0U);
}

TEST(TrashContents, ARemovalNotesItsUserAndWhetherTheCreatorMadeIt) {
  ShellBed bed({.arc_bits = 0, .keep_deleted = 24h});
  std::set<std::uint64_t> processes;
  for (const std::string how : {"unlink", "rmdir", "rename"}) {
    for (const auto& [process, uid] : {std::pair(1U, 7U), {2U, 7U}, {1U, 8U}}) {
      const auto name = how + std::to_string(process) + std::to_string(uid);
      const Caller remover{.uid = uid, .process = process};
      bed.sh("write dir/new 1");
      Bed::run(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
        const auto object = how == "rmdir" ? kNewDirectory : NewObject();
        CO_TRY_VOID(co_await files.make(bed.dir, name, object, {.uid = 7, .process = 1}));
        CO_TRY_VOID(co_await files.sync_all());
        if (how == "unlink") co_return co_await files.unlink(bed.dir, name, 0, remover);
        if (how == "rmdir") co_return co_await files.remove_directory(bed.dir, name, 0, remover);
        co_return co_await files.rename(bed.dir, "new", bed.dir, name, Rename::plain, std::nullopt, 0, remover);
      });
      const auto removal = bed.trash(bed.dir, name).at(0).what;
      EXPECT_EQ(removal.uid(), uid) << name;
      EXPECT_EQ(removal.by_creator(), process == 1 && uid == 7) << name;
      processes.insert(removal.process());
    }
  }
  Bed::run(bed.near, [&](FileSystem& files) { return files.unlink(bed.dir, "file", 0, {.process = 1}); });
  EXPECT_EQ(Bed::sync(bed.near), Errc::ok);
  processes.insert(bed.trash(bed.dir, "file").at(0).what.process());
  EXPECT_EQ(processes.size(), 3U);
}

}  // namespace
}  // namespace chordfs
