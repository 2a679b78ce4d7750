// The promises of "Trash" in packaging/manual/snapshots-trash-quotas.md.
#include <map>
#include <vector>

#include "tests/sim/promises/bed.h"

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

}  // namespace
}  // namespace chordfs
