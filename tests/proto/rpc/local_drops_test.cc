// Blocks that the sender's own device queue drops.
#include <fcntl.h>
#include <sched.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <string>

#include "tests/proto/rpc/loopback_test.h"

namespace chordfs {
namespace {

std::string output_of(const char* command) {
  FILE* pipe = popen(command, "re");  // NOLINT(bugprone-command-processor)
  if (pipe == nullptr) return {};
  std::array<char, 256> text{};
  const auto length = fread(text.data(), 1, text.size(), pipe);
  EXPECT_EQ(pclose(pipe), 0) << command;
  return {text.data(), length};
}

class OwnNetwork {
 public:
  OwnNetwork() {
    // However slowly the test runs, the kernel must not abort the connection.
    if (is_own_) output_of("ip link set lo up mtu 1500 && echo 255 >/proc/sys/net/ipv4/tcp_retries2");
  }
  OwnNetwork(const OwnNetwork&) = delete;
  OwnNetwork& operator=(const OwnNetwork&) = delete;
  ~OwnNetwork() {
    if (is_own_) setns(former_, CLONE_NEWNET);
    close(former_);
  }
  bool has_own_network() const { return is_own_; }

 private:
  const int former_ = open("/proc/thread-self/ns/net", O_RDONLY | O_CLOEXEC);
  const bool is_own_ = unshare(CLONE_NEWNET) == 0;
};

class LocalDrops : public OwnNetwork, public LoopbackTest {
 public:
  void SetUp() override {
    if (!has_own_network()) GTEST_SKIP() << "network namespaces need root";
  }
  awaitable<void> call(Request request) { EXPECT_TRUE(co_await client_.call(server(), std::move(request), 1h)); }
  /// Linux alone makes about five attempts in these 2 s.
  awaitable<void> expect_retries(Request request) {
    co_await call(request);
    co_await runtime_.sleep(300ms);
    output_of("tc qdisc add dev lo root bfifo limit 1000");
    tasks_.spawn("call", call(std::move(request)));
    co_await runtime_.sleep(2s);
    EXPECT_GE(std::stoi(output_of("tc -s qdisc show dev lo | sed -n 's/.*dropped //p'")), 15);
    output_of("tc qdisc del dev lo root");
    co_await tasks_.join();
  }
};

TEST_F(LocalDrops, OfARequestAreRetried) {
  run(expect_retries(put(Bytes::take(std::string(kBulkBytesMin, 'b')))));
}

TEST_F(LocalDrops, OfAReplyAreRetried) {
  Request request;
  request.header.mutable_get_block()->set_length(kBulkBytesMin);
  run(expect_retries(request));
}

}  // namespace
}  // namespace chordfs
