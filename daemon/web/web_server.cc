#include "daemon/web/web_server.h"

#include <array>
#include <boost/asio/write.hpp>

#include "proto/rpc/stream/listening.h"
#include "proto/rpc/stream/stream.h"

namespace chordfs {

namespace {
constexpr std::size_t kConnectionsMax = 64;
constexpr std::size_t kRequestBytesMax = 8U << 10;
/// For the request; for the answer, which may have to wait for nodes that are down; and for the client to close.
constexpr Duration kRequestTime = 5s, kAnswerTime = 20s, kFarewell = 1s;
/// When the process has no descriptor left, accept fails at once, again and again.
constexpr Duration kPauseWithoutDescriptors = 100ms;
}  // namespace

struct WebServer::Connection {
  explicit Connection(asio::ip::tcp::socket from) : socket(std::move(from)) {}

  void close() {
    boost::system::error_code ignored;
    socket.close(ignored);
  }
  /// Nothing: the client has gone, or its time is over.
  awaitable<std::size_t> read() {
    auto [error, bytes] = co_await socket.async_read_some(asio::buffer(buffer), kNoThrow);
    co_return error ? 0 : bytes;
  }

  asio::ip::tcp::socket socket;
  std::array<char, 4096> buffer;
  Runtime::TimerId deadline = 0;
};

WebServer::WebServer(Runtime& runtime, std::vector<std::string> names, Handler handler)
    : runtime_(runtime),
      names_(std::move(names)),
      handler_(std::move(handler)),
      acceptor_(runtime.executor()),
      tasks_(runtime) {}

Result<void> WebServer::listen(const std::string& host, std::uint16_t port) {
  TRY_VOID(listen_on(acceptor_, host, port));
  port_ = acceptor_.local_endpoint().port();
  tasks_.spawn("accept web connections", accept_loop());
  return {};
}

awaitable<void> WebServer::stop() {
  boost::system::error_code ignored;
  acceptor_.close(ignored);
  for (const auto& connection : connections_) connection->close();
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> WebServer::accept_loop() {
  for (;;) {
    auto [error, socket] = co_await acceptor_.async_accept(kNoThrow);
    if (!acceptor_.is_open()) co_return;
    if (error) {
      co_await runtime_.sleep(kPauseWithoutDescriptors);
      continue;
    }
    if (connections_.size() >= kConnectionsMax) {
      connections_.front()->close();
      connections_.pop_front();
    }
    auto connection = connections_.emplace_back(std::make_shared<Connection>(std::move(socket)));
    tasks_.spawn("answer a web request", serve(std::move(connection)));
  }
}

void WebServer::give(Connection& connection, Duration time) {
  runtime_.cancel(connection.deadline);
  connection.deadline = runtime_.schedule(runtime_.now() + time, [&connection] { connection.close(); });
}

awaitable<void> WebServer::serve(std::shared_ptr<Connection> connection) {
  const AtEnd end([&] {
    runtime_.cancel(connection->deadline);
    connections_.remove(connection);
  });
  co_await answer(*connection);
}

awaitable<void> WebServer::answer(Connection& connection) {
  give(connection, kRequestTime);
  std::string bytes;
  while (!is_whole(bytes) && bytes.size() < kRequestBytesMax) {
    const auto came = co_await connection.read();
    if (came == 0) co_return;
    bytes.append(connection.buffer.data(), came);
  }
  const auto request = parse_web_request(bytes, names_);
  give(connection, kAnswerTime);
  const auto answer = request ? co_await handler_(request->path) : request.error();
  const auto encoded = encode(answer, request && request->without_body);
  auto [error, written] = co_await asio::async_write(connection.socket, asio::buffer(encoded), kNoThrow);
  if (error) co_return;
  // If we closed while more of the request is on its way, the client would lose the answer.
  give(connection, kFarewell);
  connection.socket.shutdown(asio::socket_base::shutdown_send, error);
  while (co_await connection.read() > 0) continue;
}

}  // namespace chordfs
