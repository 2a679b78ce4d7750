// A signal ends a command while one of its changes is on its way to the ring.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <tuple>
#include <utility>

#include "tools/cli/frame/session.h"
#include "tools/cli/frame/tree.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"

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
    co_await undo.run(files, "put");
  });
  ring.world().run_for(5s);
  Visitor(ring).run([](FileSystem& files) -> awaitable<void> {
    EXPECT_EQ((co_await files.lookup(kRootIno, "temporary")).code(), Errc::not_found);
  });
  network = {};
  for (const auto& violation : ring.violations()) ADD_FAILURE() << violation;
}

}  // namespace
}  // namespace chordfs
