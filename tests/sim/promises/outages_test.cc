// How long calls wait in an outage, and what a mount that was cut off keeps.
#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_diff.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

template <class T>
awaitable<Result<void>> without_value(awaitable<Result<T>> call) {
  CO_TRY_VOID(co_await std::move(call));
  co_return Result<void>();
}

/// Cuts `far` off for so long, and expects that each kind of call ends within 5 s after the outage or the timeout.
void expect_calls_wait(Duration outage, Duration timeout) {
  Ino dir = 0, file = 0;
  Handle handle = 0;
  const std::map<std::string, Stage::Work> calls{
      {"statfs", [&](FileSystem& files) { return without_value(files.usage()); }},
      {"lookup", [&](FileSystem& files) { return without_value(files.lookup(dir, "new")); }},
      {"readdir", [&](FileSystem& files) { return without_value(files.read_directory(dir, 0, 10, true)); }},
      {"mkdir", [&](FileSystem& files) { return without_value(files.make(dir, "made", kNewDirectory, {})); }},
      {"read", [&](FileSystem& files) { return without_value(files.read(handle, 0, 3)); }},
      {"write", [&](FileSystem& files) { return files.write(handle, 0, Bytes::copy("222")); }},
      {"chmod", [&](FileSystem& files) { return without_value(files.set_attributes(file, {.mode = 0600})); }},
      {"fallocate", [&](FileSystem& files) { return files.allocate(handle, 0, 8192, Allocate::extend); }},
      {"lock", [&](FileSystem& files) { return without_value(files.lock(handle, Bed::byte_lock(0), nullptr)); }}};
  for (const auto& [name, work] : calls) {
    SCOPED_TRACE(name);
    Bed bed;
    dir = bed.dir;
    file = bed.file;
    handle = Bed::open(bed.far, file);
    Bed::files_of(bed.far).client().set_timeout(timeout);
    bed.far.cut_off();
    bed.wait(1s);
    bed.heal_after(outage);
    const auto took =
        bed.time_of([&] { EXPECT_EQ(Bed::outcome(bed.far, work), outage < timeout ? Errc::ok : Errc::unavailable); });
    EXPECT_GE(took, std::min(outage, timeout));
    EXPECT_LT(took, std::min(outage, timeout) + 5s);
  }
}

TEST(WaitingCalls, SucceedAfterAnOutageWithinTheTimeout) {
  expect_calls_wait(5s, 60s);
  expect_calls_wait(55s, 60s);
}
TEST(WaitingCalls, FailAtTheTimeout) {
  expect_calls_wait(100s, 60s);
}
TEST(WaitingCalls, OutlastItOnAHardMount) {
  expect_calls_wait(100s, kNoTimeout);
}

TEST(WaitingCalls, AReadThatJoinsAnEarlierOneHasItsOwnTimeout) {
  for (const auto outage : {80s, 200s, 300s}) {
    Bed bed;
    const auto file =
        Bed::call(bed.near, [&](FileSystem& files) { return make_file(files, bed.dir, "large", 8U << 20, 'x'); });
    const auto handle = Bed::open(bed.far, file.value());
    auto& client = Bed::files_of(bed.far).client();
    auto& world = bed.ring.world();
    bed.network().options().refuse = [&world, until = world.now() + outage](const SimHost&,
                                                                            const Request& request) -> Result<void> {
      if (request.header.has_get_block() && world.now() < until) return Error{Errc::busy, "not yet"};
      return {};
    };
    bed.far.begin(
        [handle](FileSystem& files) -> awaitable<void> { EXPECT_FALSE(co_await files.read(handle, 0, 1U << 20)); });
    bed.wait(40s);
    // An unmount shortens the timeout of calls that wait.
    const auto timeout = outage == 300s ? 30s : 60s;
    world.after(25s, [&client, timeout] { client.set_timeout(timeout); });
    const auto took = bed.time_of(
        [&] { EXPECT_EQ(Bed::pread(bed.far, handle), outage == 80s ? std::string(100, 'x') : "unavailable"); });
    EXPECT_GE(took, std::min(outage - 40s, timeout));
    EXPECT_LT(took, timeout + 5s);
  }
}

TEST(WaitingCalls, QueuedStatfsCallsShareOneTimeout) {
  Bed bed;
  bed.far.cut_off();
  bed.wait(1s);
  const auto statfs = [](FileSystem& files) -> awaitable<void> { EXPECT_FALSE(co_await files.usage()); };
  for (int i = 0; i < 10; ++i) bed.far.begin(statfs);
  EXPECT_LT(bed.time_of([&] { bed.far.run(statfs); }), 65s);
}

class CutOffFor : public testing::TestWithParam<int>, public Bed {};

TEST_P(CutOffFor, AMountLosesOnlyWhatAnotherHostHasTaken) {
  set_dirsync();
  std::map<std::string, Ino> inos;
  std::map<std::string, Handle> handles;
  for (const auto* name : {"dirty", "overwritten", "log", "locked", "unlinked"})
    handles[name] = open_for_caching(inos[name] = make(far, dir, name));
  ASSERT_EQ(lock(far, handles["locked"]), Errc::ok);
  unlink(far, "unlinked");
  const auto delegated = make(far, kRootIno, "delegated", kNewDirectory);
  far.cut_off();
  make(far, delegated, "cached");
  for (const auto* name : {"dirty", "overwritten"}) ASSERT_EQ(pwrite(far, handles[name], "222"), Errc::ok);
  run(far, [&](FileSystem& files) { return files.append(handles["log"], 3, Bytes::copy("tail")); });

  EXPECT_LT(time_of([&] { EXPECT_EQ(read(near, "dirty"), "111"); }), 3s);
  EXPECT_LT(time_of([&] { EXPECT_FALSE(lookup(near, delegated, "cached")); }), 3s);
  for (const auto* name : {"overwritten", "log"})
    run(near, [&](FileSystem& files) { return rewrite(files, inos[name], "3333"); });
  wait(GetParam() * 1s - 3s);
  reconnect();

  for (const auto& [name, handle] : handles)
    EXPECT_EQ(fsync(far, handle, inos[name]) == Errc::ok, name != "overwritten") << name;
  EXPECT_EQ(read(near, "dirty"), "222");
  EXPECT_EQ(read(near, "overwritten"), "3333");
  EXPECT_EQ(read(near, "log"), "3333tail");
  EXPECT_TRUE(lookup(near, delegated, "cached"));
  EXPECT_EQ(lock(near, open(near, inos["locked"])), Errc::would_block);
  EXPECT_EQ(pread(far, handles["unlinked"]), "111");
}

INSTANTIATE_TEST_SUITE_P(Seconds, CutOffFor, testing::Values(5, 60, 3600), testing::PrintToStringParamName());

using CutOff = BedTest;

TEST_F(CutOff, OfTheFilesThatAreClosedMeanwhile32OutlastTheTimeout) {
  set_dirsync();
  std::vector<Handle> handles;
  for (int i = 0; i < 34; ++i) handles.push_back(open_for_caching(make(far, dir, std::to_string(i))));
  far.cut_off();
  for (const auto handle : handles) ASSERT_EQ(pwrite(far, handle, "222"), Errc::ok);
  for (const auto handle : handles) far.begin([handle](FileSystem& files) { return files.release(handle); });
  wait(150s);
  reconnect();
  int saved = 0;
  for (int i = 0; i < 34; ++i) saved += read(near, std::to_string(i)) == "222" ? 1 : 0;
  EXPECT_EQ(saved, 32);
  EXPECT_NE(sync(far), Errc::ok);
}

TEST_F(CutOff, ALookupByNumberDoesNotShowDirtyDataThatHasLost) {
  set_dirsync();
  const auto handle = open_for_caching(file);
  far.cut_off();
  ASSERT_EQ(pwrite(far, handle, "22222222"), Errc::ok);
  run(near, [&](FileSystem& files) { return rewrite(files, file, "3333"); });
  network().heal();
  EXPECT_EQ(lookup(far, file, ".").value().size(), 4U);
}

/// The dirty data of `far` can reach the leader only through a relay, which takes longer to find than its lease lasts.
class BrokenLink : public BedTest {
 protected:
  /// Returns the cut of a snapshot from before the write.
  std::uint64_t write_and_cut() {
    set_dirsync();
    const auto handle = open_for_caching(file);
    const auto before = snapshot("before");
    EXPECT_EQ(pwrite(far, handle, "2222"), Errc::ok);
    network().cut_both(far.host(), *ring.leader_of(0));
    return before;
  }
  std::uint64_t snapshot(const std::string& name) {
    return call(near, [&](FileSystem& files) { return take_snapshot(ring_client_of(files), dir, name); }).value().cut();
  }
};

TEST_F(BrokenLink, KeepsNoDirtyDataOutOfASnapshot) {
  write_and_cut();
  snapshot("after");
  const auto top = lookup(near, lookup(near, dir, ".snapshots").value().ino(), "after").value().ino();
  EXPECT_EQ(lookup(near, top, "file").value().size(), 4U);
}

TEST_F(BrokenLink, HidesNoDirtyDataFromADiff) {
  const auto before = write_and_cut();
  const auto found =
      call(near, [&](FileSystem& files) { return diff_trees(files.client(), {.dir = dir, .older = before}); });
  EXPECT_EQ(std::ranges::count(found.value(), "file", &Difference::path), 1);
}

void stall_flush(Bed& bed) {
  bed.set_dirsync();
  ASSERT_EQ(Bed::pwrite(bed.far, bed.open_for_caching(bed.file), "222"), Errc::ok);
  bed.network().options().refuse = [far = &bed.far.host()](const SimHost& from,
                                                           const Request& request) -> Result<void> {
    if (&from == far && request.header.has_transaction()) return Error{Errc::timed_out, "the request is lost"};
    return {};
  };
}

TEST(StalledFlush, HoldsUpOtherMountsAndSnapshotsFor10S) {
  for (const std::string waiter : {"read", "snapshot", "snapshot before the upgrade"}) {
    SCOPED_TRACE(waiter);
    const bool is_upgraded = !waiter.ends_with("upgrade");
    Bed bed(is_upgraded ? RingWorldOptions{.arc_bits = 0} : RingWorldOptions{.arc_bits = 0, .level = 8});
    stall_flush(bed);
    const auto took = bed.time_of([&] {
      if (waiter == "read")
        EXPECT_EQ(bed.read(bed.near), "111");
      else
        EXPECT_TRUE(
            Bed::call(bed.near, [](FileSystem& files) { return take_snapshot(ring_client_of(files), kRootIno, "s"); }));
    });
    EXPECT_GE(took, 10s);
    EXPECT_LT(took, 12s + 100ms);
  }
}

TEST(StalledFlush, IsGivenUpWithinOneRequestOfATakerOfVersion04) {
  Bed bed({.arc_bits = 0, .level = 8});
  stall_flush(bed);
  const auto leader = bed.ring.endpoints().at(bed.ring.holders(0).at(0));
  const auto flush = [&](std::uint64_t number) {
    Request request;
    request.header.mutable_cut()->set_number(number);
    request.header.mutable_cut()->add_arcs(0);
    request.header.mutable_cut()->set_milliseconds(40);
    return answered(
        Bed::call(bed.near, [&](FileSystem& files) { return ring_client_of(files).call(leader, request, 7s); }));
  };
  // After `busy` it begins anew. The mount's first seconds count as progress.
  EXPECT_TRUE(flush(1) || flush(2));
}

}  // namespace
}  // namespace chordfs
