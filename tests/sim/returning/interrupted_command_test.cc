// A signal ends a command while one of its changes is on its way to the ring.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <tuple>
#include <utility>

#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/inode_flags.h"
#include "tools/cli/frame/session.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/tree/paths.h"
#include "tools/tree/roll_back.h"

namespace chordfs {
namespace {

awaitable<void> make_temporary(FileSystem& files) {
  std::ignore = co_await files.make(kRootIno, "temporary", {.mode = 0644}, {});
  ADD_FAILURE() << "the call was not cancelled";
}

TEST(InterruptedCommand, UndoesAChangeThatArrivesLate) {
  spdlog::set_level(spdlog::level::off);
  RingWorld ring({.arc_bits = 0});
  found_calmly(ring, 3);
  Visitor command(ring);
  auto& network = ring.world().network().options();
  bool is_sending = false, has_sent = false;
  network.refuse = [&](const SimHost& from, const Request& request) {
    is_sending = &from == &command.host() && request.header.has_transaction() && !std::exchange(has_sent, true);
    return Result<void>();
  };
  network.latency = [&](const SimHost&, const SimHost&) { return std::exchange(is_sending, false) ? 500ms : 0ms; };

  command.run([&](FileSystem& files) -> awaitable<void> {
    auto& runtime = files.client().runtime();
    files.client().make_transient();
    cli::Undo undo;
    undo.add("remove it", [](FileSystem& same) { return cli::remove_all(same, {kRootIno, "temporary"}, "temporary"); });
    TaskGroup work(runtime);
    work.spawn("make", make_temporary(files));
    while (!has_sent) co_await runtime.sleep(1ms);
    work.stop();
    co_await work.join();
    co_await undo.run(files, [](const std::string& what, const Error&) { ADD_FAILURE() << what; });
  });
  ring.world().run_for(5s);
  Visitor(ring).run([](FileSystem& files) -> awaitable<void> {
    EXPECT_EQ((co_await files.lookup(kRootIno, "temporary")).code(), Errc::not_found);
  });
  network = {};
  for (const auto& violation : ring.violations()) ADD_FAILURE() << violation;
}

awaitable<void> restore_as_new(FileSystem& files, cli::Undo& undo) {
  const auto then = co_await cli::resolve(files, "/old/.snapshots/first", cli::LastLink::follow);
  std::ignore = co_await cli::roll_back(files, undo, then.value(), {.path = "/new", .place = {kRootIno, "new"}});
  ADD_FAILURE() << "the restore was not cancelled";
}

TEST(InterruptedCommand, SaysThatARestoredCopyIsIncomplete) {
  spdlog::set_level(spdlog::level::off);
  RingWorld ring({.arc_bits = 0});
  found_calmly(ring, 3);
  std::string said;
  Visitor(ring).run([&](FileSystem& files) -> awaitable<void> {
    auto& client = dynamic_cast<RingClient&>(files.client());
    const auto old = (co_await files.make(kRootIno, "old", kNewDirectory, {})).value().ino();
    // The restore has to ask the ring for each attribute, so it is still at work when it is cancelled.
    for (int i = 0; i < 100; ++i) {
      const auto made = co_await files.make(old, std::to_string(i), kNewDirectory, {});
      EXPECT_TRUE(co_await files.set_xattr(made.value().ino(), "user.a", "1", SetXattr::any));
    }
    EXPECT_TRUE(co_await take_snapshot(client, old, "first"));
    cli::Undo undo;
    TaskGroup work(client.runtime());
    work.spawn("restore", restore_as_new(files, undo));
    while (work.size() > 0) {
      if (co_await files.lookup(kRootIno, "new")) break;
      co_await client.runtime().sleep(100us);
    }
    work.stop();
    co_await work.join();
    co_await undo.run(files, [&](const std::string& what, const Error& error) { said += what + ": " + error.context; });
  });
  EXPECT_TRUE(said.contains("complete /new: it may hold only a part")) << said;
}

enum class Ending { success, refusal, failure };

/// Restores a snapshot of a schedule that keeps one, and takes several turns of it.
awaitable<void> restore_scheduled(FileSystem& files, Ending ending) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  const auto name = std::to_string(std::to_underlying(ending));
  const auto dir = (co_await files.make(kRootIno, name, kNewDirectory, {})).value().ino();
  EXPECT_TRUE(co_await files.make(dir, "file", {}, {}));
  wire::Schedule schedule;
  schedule.set_dir(dir);
  schedule.set_every_seconds(10);
  schedule.set_keep(1);
  EXPECT_TRUE(co_await set_schedule(client, schedule));
  co_await client.runtime().sleep(15s);
  const auto snapshot = (co_await list_snapshots(client, dir)).value().at(0);
  const auto then = co_await cli::resolve(files, "/" + name + "/.snapshots/" + snapshot.name(), cli::LastLink::follow);
  EXPECT_TRUE(co_await files.unlink(dir, "file"));
  const SetAttributes immutable{.flags = kFlagImmutable};
  if (ending == Ending::refusal) EXPECT_TRUE(co_await files.set_attributes(dir, immutable));

  cli::RollBackTarget target{.path = name};
  target.directory = (co_await files.get_attributes(dir)).value();
  target.check_exclusive = [&]() -> awaitable<Result<void>> {
    co_await client.runtime().sleep(15s);
    co_return ending == Ending::failure ? Error{Errc::io_error, "injected"} : Result<void>();
  };
  cli::Undo undo;
  const auto done = co_await cli::roll_back(files, undo, then.value(), target, snapshot);
  EXPECT_EQ(done.has_value(), ending == Ending::success) << name;
  std::string said;
  if (!done) co_await undo.run(files, [&](const std::string&, const Error& error) { said += error.context; });
  EXPECT_EQ(said.contains("it is kept"), ending == Ending::failure) << said;
  co_await client.runtime().sleep(15s);
  const auto left = co_await find_snapshot(client, dir, snapshot.name());
  EXPECT_EQ(left.value().has_value(), ending == Ending::failure) << name;
}

TEST(InterruptedCommand, AScheduleSparesTheSnapshotOfAnUnfinishedRestore) {
  spdlog::set_level(spdlog::level::off);
  RingWorld ring({.arc_bits = 0});
  found_calmly(ring, 3);
  for (const auto ending : {Ending::success, Ending::refusal, Ending::failure})
    Visitor(ring).run([ending](FileSystem& files) { return restore_scheduled(files, ending); });
}

}  // namespace
}  // namespace chordfs
