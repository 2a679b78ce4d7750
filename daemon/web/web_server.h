#pragma once
// WebServer: answers GET and HEAD over HTTP, for browsers and monitoring; one request for each connection.
//
// Owner: whoever has something to show. Thread: the Runtime's. stop() before destruction, if listen() was called.
// Clients may be slow, greedy or many. What one of them takes is limited (web_server.cc): bytes, time, and connections,
// of which the oldest is closed when one too many comes.

#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "daemon/web/web_request.h"
#include "proto/base/result.h"
#include "proto/base/task.h"

namespace chordfs {

class WebServer {
 public:
  /// Answers for a path; it need not hurry more than its client does.
  using Handler = std::function<awaitable<WebAnswer>(std::string path)>;
  /// `names`: as parse_web_request() wants them.
  WebServer(Runtime& runtime, std::vector<std::string> names, Handler handler);

  /// Errors: those of listen_on().
  Result<void> listen(const std::string& host, std::uint16_t port);
  std::uint16_t port() const { return port_; }
  awaitable<void> stop();

 private:
  struct Connection;
  awaitable<void> accept_loop();
  awaitable<void> serve(std::shared_ptr<Connection> connection);
  awaitable<void> answer(Connection& connection);
  /// Closes the connection if it has not got further by then.
  void give(Connection& connection, Duration time);

  Runtime& runtime_;
  const std::vector<std::string> names_;
  const Handler handler_;
  asio::ip::tcp::acceptor acceptor_;
  std::uint16_t port_ = 0;
  std::list<std::shared_ptr<Connection>> connections_;  ///< Oldest first.
  TaskGroup tasks_;
};

}  // namespace chordfs
