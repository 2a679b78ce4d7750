// The promises of "Snapshots" in packaging/manual/snapshots-trash-quotas.md.
#include <map>

#include "proto/snapshots/catalog.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

class SnapshotViews : public BedTest {
 protected:
  using Outcomes = std::map<std::string, Errc>;
  struct View {
    wire::Snapshot snapshot;
    Ino top = 0, file = 0;
  };

  View take(const std::string& name) {
    View view;
    view.snapshot =
        call(near, [&](FileSystem& files) { return take_snapshot(ring_client_of(files), dir, name); }).value();
    view.top = lookup(far, lookup(far, dir, ".snapshots").value().ino(), name).value().ino();
    view.file = lookup(far, view.top, "file").value().ino();
    return view;
  }
  void remove(const View& view) {
    run(near, [&](FileSystem& files) { return remove_snapshot(ring_client_of(files), view.snapshot); });
  }
  Errc code_of(const auto& work) { return call(far, work).code(); }
  Outcomes uncached_reads(const View& view) {
    return {{"lookup", lookup(far, view.top, "new").code()},
            {"readdir", code_of([&](FileSystem& files) { return files.read_directory(view.top, 0, 10, false); })},
            {"readdirplus", code_of([&](FileSystem& files) { return files.read_directory(view.top, 0, 10, true); })},
            {"read", code_of([&](FileSystem& files) { return contents_of(files, view.file); })}};
  }
  static void expect_all(const Outcomes& outcomes, Errc expected) {
    for (const auto& [what, code] : outcomes) EXPECT_EQ(name_of(code), name_of(expected)) << what;
  }
};

TEST_F(SnapshotViews, ARemovedSnapshotIsStaleAndTheOthersStay) {
  write(near, std::string(100'000, 'x'));
  const auto older = take("older"), middle = take("middle"), newer = take("newer");
  write(near, "live");
  remove(middle);
  for (const auto delay : {2s, 30s}) {
    SCOPED_TRACE(delay.count());
    wait(delay);
    expect_all(uncached_reads(middle), Errc::bad_handle);
  }
  const auto namesake = take("middle");
  expect_all(uncached_reads(middle), Errc::bad_handle);
  EXPECT_EQ(pread(far, open(far, namesake.file, Access::read_only)), "live");
  for (const auto& view : {older, newer}) {
    expect_all(uncached_reads(view), Errc::ok);
    EXPECT_EQ(pread(far, open(far, view.file, Access::read_only)), std::string(100, 'x'));
  }
  for (const auto& view : {older, namesake, newer}) {
    EXPECT_EQ(lookup(far, view.top, "absent").code(), Errc::not_found);
    remove(view);
    wait(2s);
    EXPECT_EQ(lookup(far, view.top, "uncached").code(), Errc::bad_handle) << view.snapshot.name();
  }
}

TEST_F(SnapshotViews, NoCallChangesASnapshotOrTakesItsName) {
  const auto view = take("snapshot");
  const auto handle = open(far, view.file);
  expect_all(
      {{"write", pwrite(far, handle, "x")},
       {"punch", code_of([&](FileSystem& files) { return files.allocate(handle, 0, 1, Allocate::hole); })},
       {"truncate", code_of([&](FileSystem& files) { return files.set_attributes(view.file, {.size = 0}); })},
       {"chmod", code_of([&](FileSystem& files) { return files.set_attributes(view.file, {.mode = 0}); })},
       {"setxattr",
        code_of([&](FileSystem& files) { return files.set_xattr(view.file, "user.a", "", SetXattr::any); })},
       {"create", code_of([&](FileSystem& files) { return files.create(view.top, "a", {}, {}); })},
       {"link", code_of([&](FileSystem& files) { return files.link(file, view.top, "a"); })},
       {"unlink", code_of([&](FileSystem& files) { return files.unlink(view.top, "file"); })},
       {"move out", code_of([&](FileSystem& files) { return files.rename(view.top, "new", dir, "a", Rename::plain); })},
       {"move in", code_of([&](FileSystem& files) { return files.rename(dir, "new", view.top, "a", Rename::plain); })},
       {"rename to .snapshots", rename(far, "new", ".snapshots")}},
      Errc::read_only);
  EXPECT_EQ(pread(far, handle), "111");
  EXPECT_EQ(read(near), "111");
}

}  // namespace
}  // namespace chordfs
