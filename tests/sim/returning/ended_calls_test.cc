// A call that has ended does not act later, however it has ended and wherever its request was.
#include <tuple>

#include "proto/base/at_once.h"
#include "tests/sim/returning/two_hosts.h"

namespace chordfs {
namespace {

enum class Job { write, two_writes, append, truncate, punch, rename, unlink, journaled_lock_file, dsync_append };
enum class End { killed, timed_out };
/// A delayed request arrives after the outage, as from a socket's buffer.
enum class Link { cut, delayed };

class EndedCalls : public testing::TestWithParam<std::tuple<Job, End, Link>>, public TwoHosts {
 protected:
  static constexpr CallNumber kCall = 1;
  static constexpr Duration kOutage = 30s;

  awaitable<Result<void>> work(FileSystem& files, Job job) {
    const auto dead = Bytes::copy("D");
    switch (job) {
      case Job::write:
        co_return co_await files.write(handle, 0, dead, kCall);
      case Job::two_writes:
        co_return co_await at_once(files.client().runtime(), 2, 2,
                                   [&](std::size_t i) { return files.write(handle, i, dead, kCall + i); });
      case Job::append:
        co_return co_await files.append(handle, 3, dead, 0, kCall);
      case Job::dsync_append:
        CO_TRY_VOID(co_await files.append(handle, 3, dead, 0, kCall, Source::synchronous_call));
        co_return co_await files.sync(handle, file);
      case Job::truncate:
        // As in open(O_TRUNC), the step does not name its call.
        CO_TRY_VOID(co_await files.set_attributes(file, {.size = 0}));
        break;
      case Job::punch:
        co_return co_await files.allocate(handle, 0, 2, Allocate::hole, kCall);
      case Job::rename:
        co_return co_await files.rename(dir, "new", dir, "file", Rename::plain, {}, kCall);
      case Job::unlink:
        co_return co_await files.unlink(dir, "file", kCall);
      case Job::journaled_lock_file:
        // The lock shares its batch with changes that were acknowledged.
        CO_TRY_VOID(co_await files.make(dir, "before", {}, {}));
        CO_TRY_VOID(co_await files.make(dir, "lock", {}, {}, kCall));
    }
    co_return Result<void>();
  }
  awaitable<void> failing(FileSystem& files, Job job) {
    EXPECT_FALSE(co_await work(files, job));
    has_ended = true;
  }
  awaitable<void> kill(FileSystem& files) {
    auto& runtime = files.client().runtime();
    co_await runtime.sleep(500ms);
    const auto settled = std::max(files.abandon(kCall), runtime.now());
    EXPECT_LE(settled - runtime.now(), Patience::kNodeMax);
    co_await runtime.sleep(settled - runtime.now());
    has_ended = true;
  }

  Handle handle = 0;
  bool has_ended = false;
};

TEST_P(EndedCalls, DoNotActLater) {
  const auto [job, end, link] = GetParam();
  if (job != Job::journaled_lock_file && job != Job::dsync_append)
    run(near, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await make_file(files, dir, "makes the directory shared", 1, 'x'));
      co_return Result<void>();
    });
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    files.client().set_timeout(end == End::killed ? kNoTimeout : 5s);
    for (const auto* name : {"file", "new"}) CO_TRY_VOID(co_await files.lookup(dir, name));
    CO_TRY(const auto opened, co_await files.open(file));
    handle = opened.handle;
    co_return Result<void>();
  });
  auto& world = ring.world();
  const auto back = world.now() + kOutage;
  if (link == Link::cut)
    far.cut_off();
  else
    world.network().options().latency = [&world, back, host = &far.host()](const SimHost& from, const SimHost&) {
      return &from == host ? std::max<Duration>(back - world.now(), {}) : Duration();
    };
  far.begin([&](FileSystem& files) { return files.serve(kCall, failing(files, job)); });
  if (end == End::killed) far.begin([&](FileSystem& files) { return kill(files); });
  ASSERT_TRUE(world.run_until([&] { return has_ended; }, kOutage - 5s));

  write(near, "redone");
  EXPECT_EQ(sync(near), Errc::ok);
  wait(back - world.now());
  reconnect();
  EXPECT_EQ(sync(far), Errc::ok) << "nothing that was acknowledged is lost";
  for (auto* host : {&near, &far}) {
    EXPECT_EQ(read(*host), "redone");
    EXPECT_EQ(read(*host, "lock"), "not_found");
    EXPECT_EQ(read(*host, "before"), job == Job::journaled_lock_file ? "" : "not_found");
  }
}

TEST_F(EndedCalls, AKilledWriteIsDroppedWithoutTheMappedPageBesideIt) {
  write(near, "111");
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    files.client().set_timeout(kNoTimeout);
    CO_TRY(const auto opened, co_await files.open(file));
    handle = opened.handle;
    co_return Result<void>();
  });
  far.cut_off();
  far.begin([&](FileSystem& files) { return files.serve(kCall, failing(files, Job::write)); });
  far.begin([&](FileSystem& files) -> awaitable<void> {
    EXPECT_TRUE(co_await files.write(handle, 2, Bytes::copy("M"), kCall + 1, Source::mapping));
  });
  far.begin([&](FileSystem& files) { return kill(files); });
  wait(5s);
  reconnect();
  EXPECT_EQ(sync(far), Errc::ok);
  EXPECT_EQ(read(near), "11M");
}

INSTANTIATE_TEST_SUITE_P(Sim, EndedCalls,
                         testing::Combine(testing::Values(Job::write, Job::two_writes, Job::append, Job::truncate,
                                                          Job::punch, Job::rename, Job::unlink,
                                                          Job::journaled_lock_file, Job::dsync_append),
                                          testing::Values(End::killed, End::timed_out),
                                          testing::Values(Link::cut, Link::delayed)));

}  // namespace
}  // namespace chordfs
