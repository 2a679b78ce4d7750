// These tests run bulk connections with TLS on real I/O threads. ThreadSanitizer runs them too.
#include "proto/rpc/os/io_threads.h"

#include <gmock/gmock.h>

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <filesystem>
#include <fstream>
#include <thread>

#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/tcp/tcp_transport.h"
#include "proto/wire/block_layout.h"
#include "tests/proto/keys/keys_of.h"
#include "tests/proto/rpc/paced_runtime.h"

namespace chordfs {
namespace {

using ::testing::AnyOf;
using ::testing::Each;

constexpr std::size_t kThreads = 3;

std::size_t running_io_threads() {
  std::size_t count = 0;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string name;
    std::ifstream(task.path() / "comm") >> name;
    count += name == "chordfs-io" ? 1 : 0;
  }
  return count;
}

class IoThreadsTest : public ::testing::Test {
 protected:
  void SetUp() override {
    IoThreads::of(runtime).set_count(kThreads);
    ASSERT_TRUE(keyring.keep(ring.founder()));
    guard.belong_to(*keyring.find(kRing), false);
    node.serve([this](Request request, const Sender&) { return echo(std::move(request)); });
    ASSERT_TRUE(node.listen("127.0.0.1", 0));
  }
  void TearDown() override {
    run([this]() -> awaitable<void> {
      co_await caller.stop();
      co_await node.stop();
      co_await tasks.join();
    });
  }
  void run(const std::function<awaitable<void>()>& work) { run_to_end(io, work()); }

  awaitable<Reply> echo(Request request) {
    const auto size = request.payload.size();
    const auto address = reinterpret_cast<std::uintptr_t>(request.payload.data());
    if (size >= kDirectBytesMin) EXPECT_EQ(address % kPageBytes, block_header_bytes(size));
    ++requests;
    requested.notify_all();
    co_return Reply{.header = {}, .payload = std::move(request.payload)};
  }
  awaitable<void> put(std::size_t size) {
    std::string text(size, '\0');
    for (std::size_t at = 0; at < size; at += 509) text[at] = static_cast<char>(at + size);
    Request request{.header = {}, .payload = Bytes::copy(text)};
    request.header.mutable_put_block();
    const auto reply = co_await caller.call(address(), std::move(request), 10min);
    codes.push_back(reply.code());
    if (reply) EXPECT_TRUE(reply->payload.view() == text) << size;
  }
  void start_puts(std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) tasks.spawn("put", put(kBulkBytesMin + i * 65'537));
  }
  awaitable<void> stop_amid_puts(TcpTransport& side) {
    start_puts(24);
    while (requests < 3) co_await requested.wait();
    co_await side.stop();
    co_await tasks.join();
  }
  Endpoint address() const { return {"127.0.0.1", node.port()}; }

  asio::io_context io{1};
  PacedRuntime runtime{io};
  TestRing ring{kRing};
  TestDirectory directory;
  Keyring keyring{directory.path()};
  Guard guard{runtime, keyring};
  TcpTransport node{runtime, "node", &guard}, caller{runtime, "caller", &guard};
  TaskGroup tasks{runtime};
  std::vector<Errc> codes;
  int requests = 0;
  Signal requested;
};

TEST(IoThreadCount, TwoProcessorsGetNoneAndLargeMachinesAFew) {
  EXPECT_EQ(io_threads_for(0), 0);
  EXPECT_EQ(io_threads_for(2), 0);
  EXPECT_EQ(io_threads_for(4), 2);
  EXPECT_EQ(io_threads_for(256), 8);
}

TEST_F(IoThreadsTest, SmallCallsStayOnTheEventLoop) {
  EXPECT_FALSE(caller.is_local(address()));
  run([this] { return put(kBulkBytesMin - 1); });
  EXPECT_EQ(codes, std::vector{Errc::ok});
  EXPECT_EQ(running_io_threads(), 0);
  EXPECT_TRUE(caller.is_local(address()));
}

TEST_F(IoThreadsTest, BlocksGoBothWaysOverSeveralThreads) {
  run([this]() -> awaitable<void> {
    co_await put(kBlockBytesMax);
    for (int round = 0; round < 3; ++round) {
      start_puts(24);
      co_await tasks.join();
    }
  });
  EXPECT_EQ(codes.size(), 73);
  EXPECT_THAT(codes, Each(Errc::ok));
  EXPECT_EQ(running_io_threads(), kThreads);
}

TEST_F(IoThreadsTest, TheNodeStopsInTheMiddleOfTransfers) {
  run([this] { return stop_amid_puts(node); });
  EXPECT_EQ(codes.size(), 24);
  EXPECT_THAT(codes, Each(AnyOf(Errc::ok, Errc::timed_out, Errc::unreachable)));
}

TEST_F(IoThreadsTest, TheCallerStopsInTheMiddleOfTransfers) {
  run([this] { return stop_amid_puts(caller); });
  EXPECT_EQ(codes.size(), 24);
  EXPECT_THAT(codes, Each(AnyOf(Errc::ok, Errc::cancelled)));
}

TEST_F(IoThreadsTest, ACancelledCallerWaitsForItsWork) {
  std::atomic<bool> interrupted = false;
  bool ended = false;
  const auto work = [&]() -> awaitable<void> {
    interrupted.wait(false);
    ended = true;
    co_return;
  };
  run([&]() -> awaitable<void> {
    tasks.spawn("work", IoThreads::run(IoThreads::of(runtime).next(), work(), [&] {
                  interrupted = true;
                  interrupted.notify_one();
                }));
    tasks.stop();
    co_await tasks.join();
    EXPECT_TRUE(ended);
  });
}

}  // namespace
}  // namespace chordfs
