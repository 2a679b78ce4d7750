#include "proto/rpc/stream/stream.h"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

namespace chordfs {

namespace {
/// A machine that lost power and came back is noticed this fast; the kernel alone would take up to two minutes. It also
/// ends a connection whose other side lives and reads nothing: 1.5 s were too few for a busy one.
constexpr unsigned kUnacknowledgedMillisecondsMax = 5000;
/// A silent connection is probed after a minute, so that dead clients do not pile up.
constexpr int kKeepAliveIdleSeconds = 60;
constexpr int kKeepAliveIntervalSeconds = 10;

/// A message of up to this size is sent at once, which saves a turn of the event loop. Bulk data yields to other work.
constexpr std::size_t kSentAtOnceBytesMax = 32U << 10;

class TcpStream final : public Stream {
 public:
  explicit TcpStream(asio::ip::tcp::socket socket) : socket_(std::move(socket)) {}

  awaitable<Result<Sender>> open() override { co_return Sender{.role = Role::node, .plain = true}; }
  awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) override {
    auto [error, bytes] = co_await socket_.async_read_some(into, kNoThrow);
    co_return Moved{error, bytes};
  }
  awaitable<Moved> write_some(std::span<const asio::const_buffer> from) override {
    if (from.size() == 1 && from[0].size() <= kSentAtOnceBytesMax) {
      // After a failure the asynchronous call waits for buffer space, or reports that the connection has ended.
      const auto sent = ::send(socket_.native_handle(), from[0].data(), from[0].size(), MSG_DONTWAIT | MSG_NOSIGNAL);
      if (sent > 0) co_return Moved{{}, static_cast<std::size_t>(sent)};
    }
    auto [error, bytes] = co_await socket_.async_write_some(from, kNoThrow);
    co_return Moved{error, bytes};
  }
  void close() override {
    boost::system::error_code ignored;
    socket_.close(ignored);
  }
  /// If any step fails, the socket is left closed, and the next read reports that.
  void move_to(asio::any_io_executor thread) override {
    asio::ip::tcp::socket moved(thread);
    boost::system::error_code error;
    const auto protocol = socket_.local_endpoint(error).protocol();
    const int descriptor = error ? -1 : socket_.release(error);
    if (!error) moved.assign(protocol, descriptor, error);
    if (error && descriptor >= 0) ::close(descriptor);
    socket_ = std::move(moved);
  }

 private:
  asio::ip::tcp::socket socket_;
};

template <class Value>
void set(asio::ip::tcp::socket& socket, int level, int option, Value value) {
  // A peer that has gone already makes these fail; reading will say so.
  (void)::setsockopt(socket.native_handle(), level, option, &value, sizeof(value));
}
}  // namespace

void tolerate_pauses(int socket) {
  constexpr unsigned kPauseMillisecondsMax = 120'000;
  (void)::setsockopt(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, &kPauseMillisecondsMax, sizeof kPauseMillisecondsMax);
}

/// Linux connects to one of its own addresses from that same address.
bool ends_on_this_machine(const asio::ip::tcp::socket& socket) {
  boost::system::error_code error;
  const auto remote = socket.remote_endpoint(error).address();
  return !error && (remote.is_loopback() || remote == socket.local_endpoint(error).address());
}

std::unique_ptr<Stream> tcp_stream(asio::ip::tcp::socket socket) {
  set(socket, IPPROTO_TCP, TCP_NODELAY, 1);
  set(socket, IPPROTO_TCP, TCP_USER_TIMEOUT, kUnacknowledgedMillisecondsMax);
  set(socket, SOL_SOCKET, SO_KEEPALIVE, 1);
  set(socket, IPPROTO_TCP, TCP_KEEPIDLE, kKeepAliveIdleSeconds);
  set(socket, IPPROTO_TCP, TCP_KEEPINTVL, kKeepAliveIntervalSeconds);
  return std::make_unique<TcpStream>(std::move(socket));
}

}  // namespace chordfs
