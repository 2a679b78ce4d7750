// The promises of "Quotas" in packaging/manual/snapshots-trash-quotas.md.
#include <map>

#include "proto/wire/posix/amount.h"
#include "tests/sim/promises/bed.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

class QuotaLimits : public BedTest {
 protected:
  using Calls = std::map<std::string, std::function<Errc()>>;
  static constexpr std::uint64_t kBytes = 20'000;

  QuotaLimits() : BedTest({.arc_bits = 1, .keep_deleted = 1h}) {
    configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
    wait(15s);
  }

  void set_quota(Ino ino, const wire::Amount& limit) {
    wire::SetQuota quota;
    quota.set_dir(ino);
    *quota.mutable_limit() = limit;
    run(near, [&](FileSystem& files) { return files.set_limit(quota); });
    wait(1s);
  }
  void make_directories(const wire::Amount& limit) {
    outside_ = make(far, kRootIno, std::to_string(++rows_), kNewDirectory);
    inside_ = make(far, outside_, "limited", kNewDirectory);
    EXPECT_EQ(sync(far), Errc::ok);
    set_quota(inside_, limit);
  }
  std::uint64_t used() {
    EXPECT_EQ(sync(far), Errc::ok);
    run(near, [](FileSystem& files) { return settle_sums(files.client()); });
    return bytes_of(call(near, [&](FileSystem& files) { return read_sum(files.client(), inside_); }).value().sum());
  }
  static Ino store(Visitor& host, Ino parent, const std::string& name, std::uint64_t bytes = kBytes) {
    return call(host, [&](FileSystem& files) { return make_file(files, parent, name, bytes, 'x'); }).value();
  }
  Ino leave_dirty(Ino parent) {
    const auto ino = make(far, parent, "source");
    EXPECT_EQ(write_at(open_for_caching(ino), 0, kBytes), Errc::ok);
    return ino;
  }
  Errc write_at(Handle handle, std::uint64_t offset, std::uint64_t bytes) {
    return outcome(
        far, [&](FileSystem& files) { return files.write(handle, offset, Bytes::take(std::string(bytes, 'y'))); });
  }
  static Errc allocate(Visitor& host, Handle handle, std::uint64_t offset, std::uint64_t bytes, Allocate how) {
    return outcome(host, [&](FileSystem& files) { return files.allocate(handle, offset, bytes, how); });
  }
  Errc move(const fs::EntryPlace& from, const fs::EntryPlace& to, Rename how = Rename::plain) {
    return outcome(far, [&](FileSystem& files) { return files.rename(from.dir, from.name, to.dir, to.name, how); });
  }
  Errc link_in(Ino ino) {
    return call(far, [&](FileSystem& files) { return files.link(ino, inside_, "new"); }).code();
  }
  Errc restore_in(Ino parent) {
    return outcome(far, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await files.unlink(parent, "source"));
      CO_TRY_VOID(co_await files.sync_all());
      CO_TRY(const auto removed, co_await list_removed(files.client(), parent));
      co_return co_await files.restore(removed.at(0), inside_, "new");
    });
  }
  Errc make_in(wire::FileType type, const std::string& target = {}) {
    return call(far,
                [&](FileSystem& files) { return files.make(inside_, "new", {.type = type, .target = target}, {}); })
        .code();
  }

  Ino outside_ = 0, inside_ = 0;
  int rows_ = 0;
};

TEST_F(QuotaLimits, WhatIsMovedInIsChargedExactly) {
  const auto subdirectory = [&](Ino parent) { return make(far, parent, "source", kNewDirectory); };
  const std::map<std::string, std::function<void()>> sources{
      {"stored file", [&] { store(far, outside_, "source"); }},
      {"dirty file", [&] { leave_dirty(outside_); }},
      {"preallocated file",
       [&] { allocate(far, open(far, make(far, outside_, "source")), 0, kBytes, Allocate::keep); }},
      {"stored tree", [&] { store(far, subdirectory(subdirectory(outside_)), "source"); }},
      {"dirty tree", [&] { leave_dirty(subdirectory(subdirectory(outside_))); }}};
  const Calls moves{
      {"rename", [&] { return move({outside_, "source"}, {inside_, "new"}); }},
      {"no replace", [&] { return move({outside_, "source"}, {inside_, "new"}, Rename::no_replace); }},
      {"exchange as source", [&] { return move({outside_, "source"}, {inside_, "empty"}, Rename::exchange); }},
      {"exchange as target", [&] { return move({inside_, "empty"}, {outside_, "source"}, Rename::exchange); }},
      {"link", [&] { return link_in(lookup(far, outside_, "source").value().ino()); }},
      {"restore", [&] { return restore_in(outside_); }}};
  for (const auto& [source, make_source] : sources) {
    for (const auto& [how, move_in] : moves) {
      if (source.ends_with("tree") && (how == "link" || how == "restore")) continue;
      for (const auto limit : {kBytes - 1, kBytes}) {
        make_directories(wire::amount_of(limit, 0));
        make(far, inside_, "empty");  // The first use of a quota flushes all dirty data.
        make_source();
        EXPECT_EQ(move_in(), limit < kBytes ? Errc::over_quota : Errc::ok) << source << ", " << how;
      }
    }
  }
}

TEST_F(QuotaLimits, EveryKindOfInodeCounts) {
  const auto leave_whiteout = [&](FileSystem& files) {
    return files.rename(inside_, "first", inside_, "new", Rename::plain, Caller());
  };
  const Calls additions{{"file", [&] { return make_in(wire::FILE_REGULAR); }},
                        {"directory", [&] { return make_in(wire::FILE_DIRECTORY); }},
                        {"symlink", [&] { return make_in(wire::FILE_SYMLINK, "target"); }},
                        {"device", [&] { return make_in(wire::FILE_CHAR); }},
                        {"rename", [&] { return move({outside_, "source"}, {inside_, "new"}); }},
                        {"whiteout", [&] { return outcome(far, leave_whiteout); }},
                        {"restore", [&] { return restore_in(outside_); }}};
  for (const auto& [what, add] : additions) {
    for (const auto limit : {1U, 2U}) {
      make_directories(wire::amount_of(0, limit));
      make(far, inside_, "first");
      store(far, outside_, "source");
      EXPECT_EQ(add(), limit == 1 ? Errc::over_quota : Errc::ok) << what;
    }
  }
}

TEST_F(QuotaLimits, AnUnnamedFileIsChargedWhenItIsLinked) {
  make_directories(wire::amount_of(100, 0));
  const auto made = call(far, [&](FileSystem& files) { return files.create(inside_, "", {}, {}); }).value();
  EXPECT_EQ(write_at(made.handle, 0, kBytes), Errc::ok);
  EXPECT_EQ(link_in(made.attr.ino()), Errc::over_quota);
  EXPECT_EQ(used(), 0U);
}

TEST_F(QuotaLimits, NestedQuotasAreEachEnforcedAndChargedOnce) {
  for (const bool is_inner_tighter : {false, true}) {
    SCOPED_TRACE(is_inner_tighter);
    make_directories(wire::amount_of(is_inner_tighter ? kBytes : 2 * kBytes, 0));
    set_quota(outside_, wire::amount_of(is_inner_tighter ? 2 * kBytes : kBytes, 0));
    const auto removed = open(far, store(far, outside_, "source"));
    EXPECT_EQ(move({outside_, "source"}, {inside_, "source"}), Errc::ok);
    const auto handle = open(far, make(far, inside_, "new"));
    EXPECT_EQ(write_at(handle, 0, 1), Errc::over_quota);
    run(far, [&](FileSystem& files) { return files.unlink(inside_, "source"); });
    EXPECT_EQ(write_at(handle, 0, kBytes), Errc::ok) << "rm frees quota at once";
    EXPECT_EQ(write_at(removed, kBytes, kBytes), Errc::ok) << "a removed file counts nowhere";
    EXPECT_EQ(used(), kBytes);
  }
}

TEST_F(QuotaLimits, ARangeThatAnotherMountHasFreedIsChargedAgain) {
  Ino ino = 0;
  Handle handle = 0;
  const Calls frees{
      {"punch", [&] { return allocate(near, open(near, ino), 0, kBytes, Allocate::hole); }},
      {"truncate",
       [&] { return call(near, [&](FileSystem& files) { return files.set_attributes(ino, {.size = 0}); }).code(); }}};
  const Calls fills{{"write", [&] { return write_at(handle, 0, kBytes); }},
                    {"fallocate", [&] { return allocate(far, handle, 0, kBytes, Allocate::extend); }},
                    {"zero range", [&] { return allocate(far, handle, 0, kBytes, Allocate::zero); }}};
  for (const auto& [freed_by, free_range] : frees) {
    for (const auto& [filled_by, fill] : fills) {
      SCOPED_TRACE(testing::Message() << freed_by << ", " << filled_by);
      make_directories(wire::amount_of(kBytes, 0));
      ino = store(near, inside_, "shared");
      handle = open(far, ino);
      EXPECT_EQ(fill(), Errc::ok) << "overwriting works at the limit";
      EXPECT_EQ(fsync(far, handle, ino), Errc::ok);
      ASSERT_EQ(free_range(), Errc::ok);
      store(near, inside_, "filler");
      EXPECT_EQ(fill(), Errc::over_quota);
      EXPECT_EQ(used(), kBytes);
    }
  }
}

TEST_F(QuotaLimits, TheSmallestOf257PreallocatedRangesCountsOnlyWithItsData) {
  constexpr std::uint64_t kRange = 1000, kSmallest = 100, kAt = 7 * kBytes + 2 * kRange;
  make_directories({});
  const auto handle = open(far, make(far, inside_, "image"));
  for (std::uint64_t i = 0; i < 256; ++i)
    ASSERT_EQ(allocate(far, handle, i * kBytes, kRange, Allocate::extend), Errc::ok);
  const Calls additions{{"fallocate", [&] { return allocate(far, handle, kAt, kSmallest, Allocate::keep); }},
                        {"punch", [&] {
                           EXPECT_EQ(allocate(far, handle, kAt - kRange, kRange + kSmallest, Allocate::keep), Errc::ok);
                           return allocate(far, handle, kAt - kRange, kRange, Allocate::hole);
                         }}};
  for (const auto& [how, add_range] : additions) {
    for (const auto written : {0U, 30U}) {
      SCOPED_TRACE(testing::Message() << how << ", " << written);
      EXPECT_EQ(write_at(handle, kAt, written), Errc::ok);
      EXPECT_EQ(add_range(), Errc::ok);
      EXPECT_EQ(used(), 256 * kRange + written);
      EXPECT_EQ(write_at(handle, kAt, kSmallest), Errc::ok);
      EXPECT_EQ(used(), 256 * kRange + kSmallest);
      EXPECT_EQ(allocate(far, handle, kAt, kSmallest, Allocate::hole), Errc::ok);
    }
  }
}

TEST_F(QuotaLimits, AChangedLimitReachesAMountWithAGrantWithinASecond) {
  make_directories(wire::amount_of(100 * kBytes, 0));
  const auto handle = open(far, store(far, inside_, "file"));
  set_quota(inside_, wire::amount_of(1, 0));
  EXPECT_EQ(write_at(handle, kBytes, 1), Errc::over_quota);
  EXPECT_EQ(write_at(handle, 0, kBytes), Errc::ok) << "overwriting works above the limit";
  EXPECT_EQ(make_in(wire::FILE_REGULAR), Errc::ok);
  set_quota(inside_, wire::amount_of(2 * kBytes, 0));
  EXPECT_EQ(write_at(handle, kBytes, kBytes), Errc::ok);
  EXPECT_EQ(write_at(handle, 2 * kBytes, 1), Errc::over_quota);
  set_quota(inside_, {});
  EXPECT_EQ(write_at(handle, 2 * kBytes, kBytes), Errc::ok);
  EXPECT_TRUE(call(near, [](FileSystem& files) { return list_quotas(files.client()); }).value().empty());
  set_quota(inside_, wire::amount_of(3 * kBytes, 0));
  EXPECT_EQ(write_at(handle, 3 * kBytes, 1), Errc::over_quota);
}

TEST_F(QuotaLimits, AMovedDirectoryIsNoticedAtOnceByItsMoverAndWithinASecondByOthers) {
  for (auto* mover : {&far, &near}) {
    make_directories(wire::amount_of(kBytes, 0));
    const auto handle = open(far, store(far, make(far, outside_, "moved", kNewDirectory), "file"));
    run(*mover, [&](FileSystem& files) { return files.rename(outside_, "moved", inside_, "moved", Rename::plain); });
    if (mover == &near) wait(1s);
    EXPECT_EQ(write_at(handle, kBytes, 1), Errc::over_quota);
  }
}

TEST_F(QuotaLimits, TheGrantOfASilentMountEndsWithin25SecondsAndStaysVoid) {
  make_directories(wire::amount_of(10 * kBytes, 0));
  const auto handle = open(far, store(far, inside_, "first"));
  const auto other = open(near, store(near, inside_, "second"));
  far.host().pause();
  const auto took = time_of([&] { EXPECT_EQ(allocate(near, other, 0, 9 * kBytes, Allocate::extend), Errc::ok); });
  EXPECT_GT(took, 5s);
  EXPECT_LT(took, 25s);
  far.host().resume();
  EXPECT_EQ(write_at(handle, kBytes, 1), Errc::over_quota);
}

TEST_F(QuotaLimits, ARefusedMountNoticesAnotherMountsRemovalWithinASecond) {
  make_directories(wire::amount_of(kBytes, 0));
  const auto below = make(near, inside_, "below", kNewDirectory);
  const auto handle = open(far, make(far, inside_, "file"));
  store(near, below, "filler");
  EXPECT_LT(time_of([&] { EXPECT_EQ(write_at(handle, 0, kBytes), Errc::over_quota); }), 2s);
  run(near, [&](FileSystem& files) { return files.unlink(below, "filler"); });
  wait(1s);
  EXPECT_EQ(write_at(handle, 0, kBytes), Errc::ok);
}

TEST_F(QuotaLimits, DfShowsTheInnermostLimitAndTheLeastRoom) {
  make_directories(wire::amount_of(20 * kBytes, 100));
  set_quota(outside_, wire::amount_of(10 * kBytes, 0));
  const auto df = [](Visitor& host, Ino ino) {
    return call(host, [&](FileSystem& files) { return files.usage(ino); }).value();
  };
  const auto below = make(far, inside_, "below", kNewDirectory), stored = store(far, below, "first");
  for (const auto ino : {inside_, below, stored}) {
    EXPECT_EQ(df(far, ino).bytes_total, 20 * kBytes);
    EXPECT_EQ(df(far, ino).bytes_free, 9 * kBytes);
    EXPECT_EQ(df(far, ino).inodes_free, 98U);
  }
  store(far, below, "second");
  wait(3100ms);
  EXPECT_EQ(df(near, inside_).bytes_free, 8 * kBytes);
}

TEST_F(QuotaLimits, AQuotaGoesIntoTheTrashAndComesBackWithItsDirectory) {
  make_directories(wire::amount_of(0, 1));
  const auto listed = [&] {
    return call(near, [](FileSystem& files) { return list_quotas(files.client()); }).value().size();
  };
  run(far, [&](FileSystem& files) { return files.remove_directory(outside_, "limited"); });
  wait(20s);
  EXPECT_EQ(listed(), 0U);
  const auto removed = call(far, [&](FileSystem& files) { return list_removed(files.client(), outside_); }).value();
  run(far, [&](FileSystem& files) { return files.restore(removed.at(0), outside_, "limited"); });
  make(far, inside_, "first");
  EXPECT_EQ(listed(), 1U) << "a grant is no quota";
  EXPECT_EQ(make_in(wire::FILE_REGULAR), Errc::over_quota);
}

TEST(DirectoryUsage, ReachesTheTopUnaskedAfterARestartOrAnUpgrade) {
  for (const std::string event : {"sync", "restart", "upgrade"}) {
    ShellBed bed({.arc_bits = 1, .level = event == "upgrade" ? kLevelFirst : kLevelCurrent});
    ShellBed::shrink_pages();
    std::string path = "dir";
    for (int depth = 0; depth < 8; ++depth) bed.sh(fmt::format("mkdir a; mv a {0}; write {0}/f 100", path += "/a"));
    bed.sh("ln dir/file dir/a/link; " + event);
    bed.wait(event == "sync" ? 4s : 10s);
    const auto sum =
        ShellBed::must(bed.near, [&](FileSystem& files) { return read_sum(files.client(), bed.dir); }).sum();
    EXPECT_EQ(sum.bytes(), 806) << event;
    EXPECT_EQ(sum.files(), 18) << event;
  }
}

TEST_F(QuotaLimits, ACreateSucceedsAfterTwoMountsHaveSwappedItsAncestors) {
  const auto outer = make(far, dir, "x", kNewDirectory), inner = make(far, outer, "y", kNewDirectory);
  make(far, inner, "f");
  run(near, [&](FileSystem& files) { return files.rename(outer, "y", dir, "y", Rename::plain); });
  run(far, [&](FileSystem& files) { return files.rename(dir, "x", inner, "x", Rename::plain); });
  EXPECT_TRUE(call(far, [&](FileSystem& files) { return files.make(outer, "g", {}, {}); }));
}

TEST_F(QuotaLimits, AWriteIntoAPreallocatedRangeOfASmallFileAddsNothing) {
  for (const std::uint64_t offset : {0U, 200U, 3900U}) {
    const auto ino = make(far, dir, std::to_string(offset));
    const auto handle = open(far, ino);
    run(far, [&](FileSystem& files) { return files.allocate(handle, offset, 3, Allocate::extend); });
    run(far, [&](FileSystem& files) { return files.write(handle, offset, Bytes::copy("new")); });
    const auto attr = lookup(near, dir, std::to_string(offset)).value();
    EXPECT_EQ(attr.allocated() + attr.unwritten(), 3U) << offset;
  }
}

}  // namespace
}  // namespace chordfs
