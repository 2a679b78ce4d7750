#include "proto/rpc/os/inspection.h"

#include <csignal>

#include "proto/base/activity_report.h"
#include "tests/proto/rpc/captured_log.h"
#include "tests/proto/rpc/loopback_test.h"

namespace chordfs {
namespace {

class InspectionTest : public LoopbackTest {
 public:
  InspectionTest() { Inspection::hold_signal(); }

  awaitable<void> call_that_waits() {
    auto reply = co_await client_.call(server(), unanswered(), 60s);
    EXPECT_TRUE(reply);
  }
};

/// If SIGUSR1 were not harmless, it would end the process of this test.
TEST_F(InspectionTest, SignalIsHarmlessBeforeAndAfter) {
  std::raise(SIGUSR1);
  {
    const Inspection inspection(runtime_);
  }
  std::raise(SIGUSR1);
}

TEST_F(InspectionTest, SignalLogsTheCallAndItsNode) {
  CapturedLog log;
  spdlog::set_level(spdlog::level::err);
  const Inspection inspection(runtime_);
  tasks_.spawn("ask", call_that_waits());
  run([](InspectionTest* t, CapturedLog& seen) -> awaitable<void> {
    co_await until([t] { return t->waiting_ == 1; });
    std::raise(SIGUSR1);
    co_await until([&seen] { return seen.has("neighbours"); });
    t->release();
    co_await t->tasks_.join();
  }(this, log));
  EXPECT_TRUE(log.has(": ask, waits for node " + server().text() + " to answer: neighbours (0.")) << log.text();
  EXPECT_TRUE(log.has(": request from 127.0.0.1:")) << log.text();
  // The level was lowered only for the report.
  EXPECT_EQ(spdlog::get_level(), spdlog::level::err);
}

}  // namespace
}  // namespace chordfs
