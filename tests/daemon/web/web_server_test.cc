#include "daemon/web/web_server.h"

#include <gmock/gmock.h>

#include <boost/asio/connect.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/stream/stream.h"
#include "tests/proto/rpc/paced_runtime.h"

namespace chordfs {
namespace {

using ::testing::EndsWith;
using ::testing::StartsWith;
using Socket = asio::ip::tcp::socket;

class WebServerTest : public ::testing::Test {
 public:
  using Self = WebServerTest*;

  WebServerTest() { EXPECT_TRUE(server_.listen("127.0.0.1", 0)); }
  void TearDown() override { run_to_end(io_, server_.stop()); }

  awaitable<Socket> connect() {
    Socket socket(runtime_.executor());
    const asio::ip::tcp::endpoint at(asio::ip::make_address("127.0.0.1"), server_.port());
    std::ignore = co_await socket.async_connect(at, kNoThrow);
    co_return socket;
  }
  /// Everything until the server closes.
  static awaitable<std::string> answer_to(Socket& socket, std::string request) {
    std::string answer;
    std::ignore = co_await asio::async_write(socket, asio::buffer(request), kNoThrow);
    std::ignore = co_await asio::async_read(socket, asio::dynamic_buffer(answer), kNoThrow);
    co_return answer;
  }

  asio::io_context io_{1};
  PacedRuntime runtime_{io_};
  WebServer server_{
      runtime_, {}, [](std::string path) -> awaitable<WebAnswer> { co_return WebAnswer{.body = "this is " + path}; }};
};

TEST_F(WebServerTest, AnswersARequestThatComesInPieces) {
  run_to_end(io_, [](Self t) -> awaitable<void> {
    auto socket = co_await t->connect();
    const std::string first = "GET /a HTTP/1.1\r\nHo";
    std::ignore = co_await asio::async_write(socket, asio::buffer(first), kNoThrow);
    co_await t->runtime_.sleep(1ms);
    EXPECT_THAT(co_await answer_to(socket, "st: localhost\r\n\r\n"), EndsWith("\r\n\r\nthis is /a"));
  }(this));
}

TEST_F(WebServerTest, RefusesARequestWithoutEnd) {
  run_to_end(io_, [](Self t) -> awaitable<void> {
    auto socket = co_await t->connect();
    EXPECT_THAT(co_await answer_to(socket, "GET / HTTP/1.1\r\nHost: " + std::string(100'000, 'a')),
                StartsWith("HTTP/1.1 400 "));
  }(this));
}

TEST_F(WebServerTest, AnswersThoughManyOthersSayNothing) {
  run_to_end(io_, [](Self t) -> awaitable<void> {
    std::vector<Socket> silent;
    for (int i = 0; i < 200; ++i) silent.push_back(co_await t->connect());
    auto socket = co_await t->connect();
    EXPECT_THAT(co_await answer_to(socket, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"), StartsWith("HTTP/1.1 200 "));
  }(this));
}

}  // namespace
}  // namespace chordfs
