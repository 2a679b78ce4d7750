// Each cached view of a directory follows each change, and that of a snapshot follows none.
#include <fmt/format.h>

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "daemon/node/sessions/leases.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/amount.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

std::string stat_line(const wire::Attr& attr) {
  return fmt::format("mode {:o} uid {} size {} links {};", attr.mode(), attr.uid(), attr.size(), attr.nlink());
}

awaitable<Result<std::string>> view_of(FileSystem& files, std::string view, Ino dir, Ino file) {
  std::string text;
  if (view == "read") co_return co_await contents_of(files, file);
  if (view == "getxattr") co_return co_await files.get_xattr(file, "user.a");
  if (view == "stat")
    for (const auto ino : {file, dir}) {
      CO_TRY(const auto attr, co_await files.get_attributes(ino));
      text += stat_line(attr);
    }
  if (view.starts_with("readdir")) {
    const bool plus = view.ends_with("plus");
    CO_TRY(const auto entries, co_await files.read_directory(dir, 0, 100, plus));
    for (const auto& entry : entries) {
      text += entry.name + " ";
      if (!plus) continue;
      Result<wire::Attr> attr = entry.attr.value_or(wire::Attr());
      if (!entry.attr) attr = co_await files.get_attributes(entry.ino);
      text += stat_line(attr.value());
    }
  }
  if (view.starts_with("lookup ")) {
    CO_TRY(const auto attr, co_await files.lookup(dir, view.substr(view.find(' ') + 1)));
    if (attr.type() == wire::FILE_SYMLINK) co_return co_await files.read_link(attr.ino());
    text = stat_line(attr);
  }
  co_return text;
}

constexpr auto kViews = {"stat", "read", "getxattr", "readdir", "readdirplus", "lookup file", "lookup name"};

class ViewBed : public LockBed {
 public:
  ViewBed() : LockBed(1), apart_(directory_apart_from(dir)) {}

  std::string show(Visitor& host, const std::string& view) const { return show(host, view, dir, file); }
  static std::string show(Visitor& host, const std::string& view, Ino parent, Ino ino) {
    const auto text = call(host, [&](FileSystem& files) { return view_of(files, view, parent, ino); });
    return text ? *text : std::string(name_of(text.code()));
  }
  /// Makes the changes one after the other, and calls `check` after each.
  void change(Visitor& host, const std::function<void(const std::string&)>& check) {
    const auto handle = &host == &far ? held : rival;
    const auto step = [&](const char* name, auto work) {
      EXPECT_TRUE(call(host, work)) << name;
      check(name);
    };
    const auto move = [&](const char* name, fs::EntryPlace from, fs::EntryPlace to, Rename how = Rename::plain) {
      step(name, [&](FileSystem& files) { return files.rename(from.dir, from.name, to.dir, to.name, how); });
    };
    check("nothing");
    step("chmod", [&](FileSystem& files) { return files.set_attributes(file, {.mode = 0600}); });
    step("chown", [&](FileSystem& files) { return files.set_attributes(dir, {.uid = 7}); });
    for (int i = 0; i < 3; ++i) EXPECT_EQ(pwrite(host, handle, "222"), Errc::ok);
    step("write", [&](FileSystem& files) { return files.write(handle, 0, Bytes::copy("33333")); });
    step("truncate", [&](FileSystem& files) { return files.set_attributes(file, {.size = 2}); });
    step("fallocate", [&](FileSystem& files) { return files.allocate(handle, 1, 8, Allocate::zero); });
    step("setxattr", [&](FileSystem& files) { return files.set_xattr(file, "user.a", "1", SetXattr::any); });
    step("removexattr", [&](FileSystem& files) { return files.remove_xattr(file, "user.a"); });
    step("mkdir", [&](FileSystem& files) { return files.make(dir, "name", kNewDirectory, {}); });
    step("rmdir", [&](FileSystem& files) { return files.remove_directory(dir, "name"); });
    step("link in another arc", [&](FileSystem& files) { return files.link(file, apart_, "link"); });
    move("rename from another arc", {apart_, "link"}, {dir, "name"});
    move("rename to another arc", {dir, "name"}, {apart_, "link"});
    step("unlink in another arc", [&](FileSystem& files) { return files.unlink(apart_, "link"); });
    make(host, apart_, "foreign");
    move("rename of a foreign inode", {apart_, "foreign"}, {dir, "name"});
    step("unlink of a foreign inode", [&](FileSystem& files) { return files.unlink(dir, "name"); });
    step("symlink",
         [&](FileSystem& files) { return files.make(dir, "name", {.type = wire::FILE_SYMLINK, .target = "to"}, {}); });
    move("exchange", {dir, "name"}, {dir, "file"}, Rename::exchange);
    move("replace", {dir, "file"}, {dir, "name"});
    step("unlink", [&](FileSystem& files) { return files.unlink(dir, "name"); });
  }

 private:
  Ino apart_;
};

TEST(CachedViews, ShowWhatANewMountSeesAfterEachChange) {
  std::map<std::pair<std::string, std::string>, std::string> expected;
  {
    ViewBed bed;
    bed.change(bed.near, [&](const std::string& change) {
      Visitor fresh(bed.ring);
      for (const auto* view : kViews) expected[{change, view}] = bed.show(fresh, view);
      fresh.unmount();
    });
  }
  for (const auto* view : kViews)
    for (const bool is_local : {false, true})
      for (const bool lists : {false, true}) {
        SCOPED_TRACE(testing::Message() << view << ", local: " << is_local << ", after a listing: " << lists);
        ViewBed bed;
        bed.change(is_local ? bed.far : bed.near, [&](const std::string& change) {
          const auto check = [&] { EXPECT_EQ(bed.show(bed.far, view), expected.at({change, view})) << change; };
          check();
          bed.wait(150ms);
          if (lists) bed.show(bed.far, "readdirplus");
          check();
          EXPECT_EQ(bed.time_of(check), 0s) << change;
        });
      }
}

TEST(CachedViews, OfASnapshotShowItsMoment) {
  ViewBed bed;
  Bed::make(bed.near, bed.dir, "name", {.type = wire::FILE_SYMLINK, .target = "old"});
  std::map<std::string, std::string> expected;
  for (const auto* view : kViews) expected[view] = bed.show(bed.near, view);
  ASSERT_TRUE(
      Bed::call(bed.near, [&](FileSystem& files) { return take_snapshot(ring_client_of(files), bed.dir, "s"); }));
  bed.unlink(bed.near, "name");
  const auto top = Bed::lookup(bed.far, Bed::lookup(bed.far, bed.dir, ".snapshots").value().ino(), "s").value().ino();
  bed.change(bed.near, [&](const std::string& change) {
    if (change != "setxattr" && change != "unlink") return;
    const auto file = Bed::lookup(bed.far, top, "file").value().ino();
    for (const auto* view : kViews) EXPECT_EQ(ViewBed::show(bed.far, view, top, file), expected.at(view)) << view;
  });
}

TEST(CachedViews, OfANewMountIncludeDirtyData) {
  for (const auto* view : {"stat", "lookup file", "readdirplus"}) {
    ViewBed bed;
    Visitor fresh(bed.ring);
    bed.write_dirty(bed.file);
    EXPECT_TRUE(bed.show(fresh, view).contains("size 5 ")) << view;
  }
}

using CachedAttributes = LockBedTest;

TEST_F(CachedAttributes, FollowAChangeThatCrossesTheirQuery) {
  network().options().latency = [](const SimHost&, const SimHost&) -> Duration { return 2ms; };
  for (std::uint32_t uid = 1; uid < 40; ++uid) {
    set(near, {.uid = 0});
    const auto changed = start(near, [&](FileSystem& files) -> awaitable<Result<wire::Attr>> {
      co_await files.client().runtime().sleep(8ms);
      co_return co_await files.set_attributes(file, {.uid = uid});
    });
    const auto owner = [&] {
      return call(far, [&](FileSystem& files) { return files.get_attributes(file); }).value().uid();
    };
    wait(uid * 500us);
    owner();
    ASSERT_EQ(within(1s, changed), Errc::ok);
    EXPECT_EQ(owner(), uid);
  }
}

TEST_F(CachedAttributes, OfADirectoryThatChangesAllTheTimeStayCurrent) {
  for (unsigned i = 0; i < 10; ++i) {
    const auto name = std::to_string(i);
    make(far, dir, "own " + name);
    ASSERT_FALSE(lookup(far, dir, name));
    make(near, dir, name, kNewDirectory);
    EXPECT_EQ(call(far, [&](FileSystem& files) { return files.get_attributes(dir); }).value().nlink(), 3U + i);
    EXPECT_TRUE(lookup(far, dir, name));
  }
}

TEST(KernelDentry, ExpiresBeforeAChangeOfAnotherMountReturns) {
  for (const std::string how : {"file", "directory", "new directory"}) {
    SCOPED_TRACE(how);
    LockBed bed;
    const auto target = Bed::make(bed.far, bed.dir, "target", kNewDirectory);
    const auto attr = Bed::lookup(bed.far, bed.dir, "file").value();
    ASSERT_EQ(Bed::files_of(bed.far).entry_timeout(attr, bed.dir, "file"), 4ms);
    const auto took = bed.time_of([&] {
      if (how == "file") return bed.set(bed.near, {.mode = 0600});
      if (how == "new directory")
        Bed::run(bed.far,
                 [&](FileSystem& files) { return files.rename(bed.dir, "file", target, "file", Rename::plain); });
      Bed::make(bed.near, how == "directory" ? bed.dir : target, "made");
    });
    EXPECT_GE(took, 4ms + 2 * 10ms) << "the kernel rounds to ticks";
  }
}

TEST(KernelDentry, NeverOutlastsItsLease) {
  LockBed bed;
  auto& files = Bed::files_of(bed.far);
  const auto attr = Bed::lookup(bed.far, bed.dir, "file").value();
  ASSERT_EQ(files.entry_timeout(attr, bed.dir, "file"), 4ms);
  EXPECT_EQ(files.entry_timeout(attr, bed.dir, "another"), 0s);
  const auto stamp = files.client().lease_stamp(0);
  bed.far.cut_off();
  while (files.client().holds(0, stamp, 20ms)) bed.wait(1ms);
  EXPECT_EQ(files.entry_timeout(attr, bed.dir, "file"), 0s);
}

TEST(KernelDentry, IsNotGrantedForAnAnswerThatHasBecomeOld) {
  for (const bool is_replaced : {false, true}) {
    LockBed bed;
    auto attr = Bed::lookup(bed.far, bed.dir, "file").value();
    bed.set(bed.near, {.mode = 0600});
    if (is_replaced) {
      Bed::run(bed.near,
               [&](FileSystem& files) { return files.rename(bed.dir, "file", bed.dir, "new", Rename::exchange); });
      attr = Bed::lookup(bed.far, bed.dir, "new").value();
    }
    const auto current = Bed::lookup(bed.far, bed.dir, "file").value();
    EXPECT_EQ(Bed::files_of(bed.far).entry_timeout(attr, bed.dir, "file"), 0s);
    EXPECT_EQ(Bed::files_of(bed.far).entry_timeout(current, bed.dir, "file"), 4ms);
  }
}

TEST(LateReply, BringsNeitherALeaseNorADelegationThatWasRecalledMeanwhile) {
  for (const std::string how : {"chmod", "create", "write", "second write"}) {
    SCOPED_TRACE(how);
    ViewBed bed;
    if (how == "second write") ASSERT_EQ(Bed::pwrite(bed.far, bed.held, "222"), Errc::ok);
    bed.network().options().latency = [host = &bed.far.host(), delay = Duration(150ms)](const SimHost&,
                                                                                        const SimHost& to) mutable {
      return &to == host ? std::exchange(delay, {}) : Duration();
    };
    const auto late = LockBed::start(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
      if (how == "chmod") CO_TRY_VOID(co_await files.set_attributes(bed.file, {.mode = 0600}));
      if (how == "create") CO_TRY_VOID(co_await files.create(bed.dir, "name", {}, {}));
      if (how.ends_with("write")) CO_TRY_VOID(co_await files.write(bed.held, 0, Bytes::copy("222")));
      co_return Result<void>();
    });
    bed.wait(30ms);
    if (how == "create") bed.unlink(bed.near, "name");
    bed.set(bed.near, {.size = 1});
    ASSERT_FALSE(*late);
    ASSERT_EQ(bed.within(1s, late), Errc::ok);
    for (const auto* view : {"lookup name", "read", "stat"})
      EXPECT_EQ(bed.show(bed.far, view), bed.show(bed.near, view));
    ASSERT_EQ(Bed::pwrite(bed.far, bed.held, "444"), Errc::ok);
    EXPECT_EQ(bed.read(bed.near), "444");
  }
}

TEST_F(CachedAttributes, FollowAChangeThatCommitsAfterItsRequestHasTimedOut) {
  const auto is_set = [&] {
    return call(far, [&](FileSystem& files) { return files.get_xattr(file, "user.a"); }).has_value();
  };
  network().limit_uplink(*ring.leader_of(0), 20'000);
  start(near,
        [&](FileSystem& files) { return files.set_xattr(file, "user.a", std::string(65'536, 'x'), SetXattr::any); });
  wait(20ms);
  near.die();
  wait(2s);
  ASSERT_FALSE(is_set());
  network().limit_uplink(*ring.leader_of(0), 0);
  wait(2s);
  EXPECT_TRUE(is_set());
}

TEST_F(CachedAttributes, StayCurrentAndCachedWhenTheLeasesOverflow) {
  kLeasesMax = 16;
  const AtEnd restore([] { kLeasesMax = kLeasesMaxTunable.usual; });
  const auto owner = [&](Ino ino) {
    return call(far, [&](FileSystem& files) { return files.get_attributes(ino); }).value().uid();
  };
  const auto stamp = files_of(far).client().lease_stamp(0);
  for (std::uint32_t uid = 1; uid < 40; ++uid) {
    owner(make(near, dir, std::to_string(uid)));
    set(near, {.uid = uid});
    EXPECT_EQ(owner(file), uid);
  }
  EXPECT_NE(files_of(far).client().lease_stamp(0), stamp);
  wait(1s);
  owner(file);
  EXPECT_EQ(time_of([&] { owner(file); }), 0s);
}

TEST_F(CachedAttributes, DoNotHideANewAcl) {
  auto acl = Acl::from_mode(0775).value();
  acl.insert(acl.size() - 8, std::string("\x10\0\5\0\xff\xff\xff\xff", 8));  // mask::r-x
  const std::string name(kAccessAcl);
  for (const std::string how : {"own", "after a lookup", "later"}) {
    const auto ino = make(far, dir, how);
    const auto get = [&](FileSystem& files) { return files.get_xattr(ino, name); };
    ASSERT_EQ(call(far, get).code(), Errc::no_attribute);
    run(how == "own" ? far : near, [&](FileSystem& files) { return files.set_xattr(ino, name, acl, SetXattr::any); });
    if (how == "after a lookup") ASSERT_TRUE(lookup(far, dir, how));
    if (how == "later") wait(50ms);
    EXPECT_TRUE(call(far, get)) << how;
  }
}

TEST(CachedName, OfADelegatedDirectoryFollowsItsRemoval) {
  for (const bool lists : {false, true}) {
    ViewBed bed;
    const auto inner = Bed::make(bed.far, kRootIno, "name", kNewDirectory);
    if (lists) ViewBed::show(bed.far, "readdirplus", kRootIno, 0);
    ASSERT_TRUE(Bed::lookup(bed.far, kRootIno, "name"));
    Bed::run(bed.near,
             [&](FileSystem& files) { return files.rename(kRootIno, "name", kRootIno, "moved", Rename::plain); });
    for (int i = 0; bed.time_of([&] { Bed::make(bed.far, inner, std::to_string(i)); }) > 0s; ++i) {
      ASSERT_LT(i, 500) << "no delegation";
      bed.wait(50ms);
    }
    EXPECT_FALSE(Bed::lookup(bed.far, kRootIno, "name")) << lists;
  }
}

TEST(CachedViews, OfADirectoryStayCurrentWhileItSplits) {
  for (const bool plus : {false, true}) {
    Bed bed({.arc_bits = 2, .entries_max = 8});
    bed.set_dirsync();
    const auto count = [&] {
      std::size_t names = 0;
      for (std::uint64_t cookie = 0;;) {
        const auto page = Bed::call(bed.far, [&](FileSystem& files) {
                            return files.read_directory(bed.dir, cookie, 5, plus);
                          }).value();
        if (page.empty()) return names;
        names += page.size();
        cookie = page.back().cookie;
      }
    };
    for (unsigned i = 0; i < 60; ++i) {
      const auto name = std::to_string(i % 30);
      auto& host = i % 3 == 0 ? bed.far : bed.near;
      const bool grows = i < 30;
      bed.wait(150ms);
      const auto before = count();
      ASSERT_EQ(Bed::lookup(bed.far, bed.dir, name).has_value(), !grows);
      if (grows)
        Bed::make(host, bed.dir, name);
      else
        bed.unlink(host, name);
      ASSERT_EQ(Bed::lookup(bed.far, bed.dir, name).has_value(), grows) << i;
      ASSERT_EQ(count(), grows ? before + 1 : before - 1) << i;
    }
  }
}

TEST(CachedAncestors, FollowAMoveIntoAndOutOfAQuotaAtOnce) {
  LockBed bed;
  const auto inside = Bed::make(bed.far, bed.dir, "inside", kNewDirectory);
  const auto outside = Bed::make(bed.far, kRootIno, "outside", kNewDirectory);
  const auto leaving = Bed::open(bed.far, Bed::make(bed.far, inside, "file"));
  const auto entering = Bed::open(bed.far, Bed::make(bed.far, outside, "file"));
  bed.configure([](auto& settings) { settings.set_quotas(true); });
  bed.wait(15s);
  wire::SetQuota quota;
  quota.set_dir(bed.dir);
  *quota.mutable_limit() = wire::amount_of(100'000, 0);
  Bed::run(bed.near, [&](FileSystem& files) { return files.set_limit(quota); });
  bed.wait(5s);
  const std::string large(200'000, 'x');
  ASSERT_NE(Bed::pwrite(bed.far, leaving, large), Errc::ok);
  ASSERT_EQ(Bed::pwrite(bed.far, entering, "1"), Errc::ok);
  Bed::run(bed.far,
           [&](FileSystem& files) { return files.rename(kRootIno, "outside", bed.dir, "inside", Rename::exchange); });
  EXPECT_EQ(Bed::pwrite(bed.far, leaving, large), Errc::ok);
  EXPECT_NE(Bed::pwrite(bed.far, entering, large), Errc::ok);
}

TEST(SnapshotGate, HoldsAChangeOfTwoArcsAndNoneOfOne) {
  LockBed bed(1);
  const auto apart = bed.directory_apart_from(bed.dir), other = Bed::make(bed.near, apart, "other");
  for (const ArcNumber arc : {0U, 1U}) {
    Request request;
    auto& cut = *request.header.mutable_cut();
    cut.set_step(wire::CutRequest::QUIET);
    cut.set_number(arc + 1);
    cut.add_arcs(arc);
    cut.set_milliseconds(200);
    ASSERT_TRUE(Bed::call(bed.near, [&](FileSystem& files) { return ring_client_of(files).call_arc(arc, request); }));
  }
  const auto moved = LockBed::start(
      bed.near, [&](FileSystem& files) { return files.rename(bed.dir, "file", apart, "file", Rename::plain); });
  const auto changed =
      LockBed::start(bed.far, [&](FileSystem& files) { return files.set_attributes(other, {.mode = 0600}); });
  EXPECT_FALSE(bed.within(1s, moved));
  EXPECT_EQ(*changed, Errc::ok);
  EXPECT_EQ(bed.within(3s, moved), Errc::ok);
}

}  // namespace
}  // namespace chordfs
