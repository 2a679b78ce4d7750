// The status page and the metrics of a simulated ring, fetched over loopback (packaging/manual/monitor.md).
#include "daemon/web/web.h"

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

/// This has the time of a simulated world, and an executor that can serve sockets.
struct SocketRuntime : Runtime {
  explicit SocketRuntime(Runtime& of_world) : simulated(of_world) {}
  asio::any_io_executor executor() override { return io.get_executor(); }
  Time now() const override { return simulated.now(); }
  std::int64_t wall_now() const override { return simulated.wall_now(); }
  std::uint64_t random() override { return simulated.random(); }
  TimerId schedule(Time when, std::move_only_function<void()> callback) override {
    return simulated.schedule(when, std::move(callback));
  }
  void cancel(TimerId timer) override { simulated.cancel(timer); }

  Runtime& simulated;
  asio::io_context io{1};
};

class WebPages : public testing::Test, public Cluster {
 protected:
  using Tcp = asio::ip::tcp;

  WebPages() : Cluster(3, {.arc_bits = 0, .evict_after = 1h}) {}
  void SetUp() override {
    auto asker = std::make_unique<RingClient>(console.runtime(), console.transport(), ring.endpoints());
    EXPECT_TRUE(world.run(asker->connect()));
    web_.emplace(runtime_, std::vector<std::string>(),
                 Web::Sources{.client = std::move(asker), .status = [this] { return own_status(); }});
    // The port is free again before the server binds it, so another process may take it.
    for (int attempt = 0; attempt < 10; ++attempt) {
      address_ = Tcp::acceptor(runtime_.io, {asio::ip::address_v4::loopback(), 0}).local_endpoint();
      if (web_->listen({"127.0.0.1", address_.port()})) return;
    }
    FAIL() << "cannot listen";
  }
  void TearDown() override {
    bool is_stopped = false;
    asio::co_spawn(runtime_.io, web_->stop(), [&](const std::exception_ptr&) { is_stopped = true; });
    while (!is_stopped) step();
  }

  awaitable<Result<wire::Status>> own_status() {
    ++looks_;
    co_return status_;
  }
  void step() {
    wait(1ms);
    runtime_.io.restart();
    runtime_.io.poll();
  }
  /// Sends so many requests at once, and returns all answers.
  std::string get(const std::string& path, int requests = 1) {
    std::vector<Tcp::socket> sockets;
    const auto request = "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n";
    for (int i = 0; i < requests; ++i) {
      sockets.emplace_back(runtime_.io).connect(address_);
      asio::write(sockets.back(), asio::buffer(request));
    }
    std::string answers;
    for (auto& socket : sockets) {
      bool is_read = false;
      asio::async_read(socket, asio::dynamic_buffer(answers), [&](auto, auto) { is_read = true; });
      while (!is_read) step();
    }
    return answers;
  }

  SocketRuntime runtime_{world.runtime()};
  Result<wire::Status> status_ = status(order[0]);
  int looks_ = 0;
  Tcp::endpoint address_;
  std::optional<Web> web_;
};

TEST_F(WebPages, OneNodeExportsTheVerdictsWhileTheyAreRecent) {
  const auto of_leader = std::exchange(status_, status(order[1]));
  EXPECT_FALSE(get("/metrics").contains("ring_healthy"));
  status_ = of_leader;
  status_->mutable_arcs(0)->set_arc(1);
  EXPECT_FALSE(get("/metrics").contains("ring_healthy"));
  status_ = of_leader;
  EXPECT_TRUE(get("/metrics").contains("\nchordfs_ring_healthy 1\n"));
  ring.host(order[2]).crash();
  wait(5s);
  EXPECT_TRUE(get("/metrics").contains("\nchordfs_ring_healthy 0\n"));
  status_->mutable_arcs(0)->set_arc(1);
  wait(1s);
  EXPECT_FALSE(get("/metrics").contains("ring_healthy")) << "a former leader";
  status_ = of_leader;
  power_off_all();
  for (const auto age : {1min, 3min}) {
    wait(age);
    const auto began = world.now();
    const auto answer = get("/metrics");
    EXPECT_LT(world.now() - began, 3s);
    EXPECT_TRUE(answer.contains("chordfs_build_info"));
    EXPECT_EQ(answer.contains("ring_healthy"), age == 1min);
  }
}

TEST_F(WebPages, AsksTheRingOnceASecondAndHidesNoFailure) {
  const auto first = get("/status.json");
  EXPECT_TRUE(first.contains("Cache-Control: no-store"));
  EXPECT_TRUE(get("/status.json") == first);
  wait(1s);
  const auto sound = std::exchange(status_, Error{Errc::io_error, "the disk has failed"});
  for (const auto* path : {"/status.json", "/metrics"}) EXPECT_TRUE(get(path).starts_with("HTTP/1.1 503"));
  status_ = sound;
  looks_ = 0;
  EXPECT_TRUE(get("/status.json", 3).starts_with("HTTP/1.1 200"));
  EXPECT_EQ(looks_, 1);
}

TEST_F(WebPages, ShowsTheLatestNews) {
  for (int i = 0; i < 30; ++i) arcs(0).report_damage(fmt::format("finding {}", i));
  status_ = status(0);
  const auto page = get("/status.json");
  EXPECT_TRUE(page.contains(R"("warns":true,"text":"finding 29.)"));
  EXPECT_FALSE(page.contains("finding 0."));
}

TEST(WebNames, MatchOnlyAsAWhole) {
  for (const auto& [host, is_ours] : {std::pair("a.example.:80", true),
                                      {"ba.example", false},
                                      {"b.a.example", false},
                                      {"a", false},
                                      {"10.0.0.8", true},
                                      {"10.0.0.8.example", false}})
    EXPECT_EQ(
        parse_web_request(fmt::format("GET / HTTP/1.1\r\nHost: {}\r\n\r\n", host), {"first", "a.example"}).has_value(),
        is_ours)
        << host;
}

}  // namespace
}  // namespace chordfs
