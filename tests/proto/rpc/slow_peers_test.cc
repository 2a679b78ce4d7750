// What the TCP transport does about slow name servers, and about peers that do not read.
#include <future>

#include "proto/rpc/stream/resolver.h"
#include "tests/proto/rpc/loopback_test.h"
#include "tests/proto/rpc/raw_peer.h"

namespace chordfs {
namespace {

class SlowPeers : public LoopbackTest {
 public:
  awaitable<void> call(std::uint16_t port, Request request, Transport::KeepWaiting keep) {
    codes.push_back((co_await client_.call_while({"127.0.0.1", port}, std::move(request), 1h, std::move(keep))).code());
  }
  static awaitable<RawPeer> greet(RawListener& listener) {
    auto peer = co_await listener.accept();
    co_await peer.send(hello_bytes());
    EXPECT_TRUE(co_await peer.receive());
    co_return peer;
  }
  std::vector<Errc> codes;
};

TEST_F(SlowPeers, TheLastAddressOutlastsTheNameServer) {
  run([](SlowPeers* t) -> awaitable<void> {
    std::promise<void> fails;
    const auto is_known = std::make_shared<std::atomic<bool>>();
    Resolver resolver(t->runtime_, [is_known, failed = fails.get_future().share()](const std::string& host) {
      if (host == "other" || !is_known->exchange(true)) return Resolver::ask_system("127.0.0.7");
      failed.wait();
      return Result<Addresses>(Errc::unreachable, "no answer");
    });
    const Addresses expected{{asio::ip::make_address("127.0.0.7"), 6000}};
    for (const auto* host : {"node", "node", "other"})
      EXPECT_EQ((co_await resolver.resolve({host, 6000})).value_or(Addresses()), expected) << host;
    fails.set_value();
    EXPECT_EQ((co_await resolver.resolve({"new", 6000})).code(), Errc::unreachable);
    EXPECT_EQ((co_await resolver.resolve({"node", 6000})).value_or(Addresses()), expected);
  }(this));
}

TEST_F(SlowPeers, ARenewalPassesASmallBlockAndARetryItsOriginal) {
  run([](SlowPeers* t) -> awaitable<void> {
    RawListener listener(t->runtime_);
    const auto block = Bytes::take(std::string(kBlockBytesMax, 'b'));
    const auto until_stalled = [](CallState state) -> Duration { return state == CallState::held ? 0s : 10ms; };
    t->tasks_.spawn("put", t->call(listener.port(), put(block), until_stalled));
    const auto stalled = co_await greet(listener);
    co_await t->tasks_.join();
    Request renewal;
    renewal.header.mutable_renew_leases();
    // Each comes first on a connection of its own.
    std::vector<RawPeer> peers;
    for (const auto& request : {put(block), put(block.slice(0, 4096)), renewal}) {
      t->tasks_.spawn("call", t->call(listener.port(), request, nullptr));
      auto& peer = peers.emplace_back(co_await greet(listener));
      const auto frame = (co_await peer.receive()).value_or(Frame());
      EXPECT_EQ(frame.payload.size(), request.payload.size());
      co_await peer.send(pong_bytes(frame.header.call()));
    }
    co_await t->tasks_.join();
    EXPECT_EQ(t->codes, (std::vector{Errc::timed_out, Errc::ok, Errc::ok, Errc::ok}));
  }(this));
}

TEST_F(SlowPeers, SendQueuesShareOneBudget) {
  Budget budget(1U << 20);
  wire::Request request;
  request.set_ring(std::string(100'000, 'x'));
  {
    Link stalled(nullptr, "stalled", &budget), other(nullptr, "other", &budget);
    while (stalled.send(kOneWay, request, {})) ASSERT_LT(budget.bytes(), 2 * budget.limit());
    EXPECT_TRUE(budget.over());
    EXPECT_TRUE(other.send(kOneWay, request, {}));
  }
  EXPECT_EQ(budget.bytes(), 0U);
}

}  // namespace
}  // namespace chordfs
