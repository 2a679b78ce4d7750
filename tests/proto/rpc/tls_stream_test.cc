#include "proto/rpc/stream/tls_stream.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <deque>

#include "proto/base/task.h"
#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/stream/guard.h"
#include "tests/proto/keys/keys_of.h"

namespace chordfs {
namespace {

/// One direction of a connection in memory.
struct Pipe {
  std::string bytes;
  std::size_t passed = 0;
  std::size_t flip_at = std::string::npos;  ///< This byte is changed on its way.
  bool closed = false;
  Signal changed;
};

class PipeStream final : public Stream {
 public:
  PipeStream(Pipe& in, Pipe& out) : in_(in), out_(out) {}

  awaitable<Result<Sender>> open() override { co_return Sender{.role = Role::node, .plain = true}; }
  awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) override {
    while (in_.bytes.empty() && !in_.closed) co_await in_.changed.wait();
    if (in_.bytes.empty()) co_return Moved{asio::error::eof, 0};
    const auto bytes = asio::buffer_copy(into, asio::buffer(in_.bytes));
    in_.bytes.erase(0, bytes);
    co_return Moved{{}, bytes};
  }
  awaitable<Moved> write_some(std::span<const asio::const_buffer> from) override {
    std::size_t all = 0;
    for (const auto& buffer : from) {
      std::string piece(static_cast<const char*>(buffer.data()), buffer.size());
      if (out_.flip_at >= out_.passed && out_.flip_at < out_.passed + piece.size())
        piece[out_.flip_at - out_.passed] ^= 1;
      out_.passed += piece.size();
      out_.bytes += piece;
      all += piece.size();
    }
    out_.changed.notify_all();
    co_return Moved{{}, all};
  }
  void move_to(asio::any_io_executor /*thread*/) override {}
  void close() override {
    for (auto* pipe : {&in_, &out_}) {
      pipe->closed = true;
      pipe->changed.notify_all();
    }
  }

 private:
  Pipe& in_;
  Pipe& out_;
};

SSL_CTX* test_context() {
  static const TestRing ring(kRing);
  static SSL_CTX* const context = [] {
    auto* made = SSL_CTX_new(TLS_method());
    SSL_CTX_use_certificate(made, ring.founder().certificate.get());
    SSL_CTX_use_PrivateKey(made, ring.founder().own.get());
    SSL_CTX_set_num_tickets(made, 0);
    return made;
  }();
  return context;
}

Ssl new_ssl(bool accepts) {
  Ssl ssl(SSL_new(test_context()), SSL_free);
  accepts ? SSL_set_accept_state(ssl.get()) : SSL_set_connect_state(ssl.get());
  return ssl;
}

class TlsStreamTest : public ::testing::Test {
 public:
  using Self = TlsStreamTest*;

  void connect(std::uint64_t bytes_per_key = kBytesPerTlsKey) {
    client_ = std::make_unique<TlsStream>(std::make_unique<PipeStream>(to_client_, to_server_), new_ssl(false), "",
                                          bytes_per_key);
    server_ = std::make_unique<TlsStream>(std::make_unique<PipeStream>(to_server_, to_client_), new_ssl(true), "",
                                          bytes_per_key);
    TaskGroup opening(runtime_);
    opening.spawn("accept", [](Self t) -> awaitable<void> { EXPECT_TRUE(co_await t->server_->open()); }(this));
    run_to_end(io_, [](Self t, TaskGroup* other) -> awaitable<void> {
      EXPECT_TRUE(co_await t->client_->open());
      co_await other->join();
    }(this, &opening));
  }

  /// Everything that the client writes, as the server reads it, until there are so many bytes or an error.
  awaitable<std::string> read(std::size_t size) {
    std::string text(size, '\0');
    std::size_t filled = 0;
    while (filled < size) {
      const std::array<asio::mutable_buffer, 1> rest{asio::buffer(text.data() + filled, size - filled)};
      const auto moved = co_await server_->read_some(rest);
      if (moved.error) {
        error_ = moved.error;
        break;
      }
      filled += moved.bytes;
    }
    text.resize(filled);
    co_return text;
  }
  awaitable<void> write(std::string text) {
    for (std::size_t sent = 0; sent < text.size();) {
      const std::array<asio::const_buffer, 2> parts{
          asio::buffer(text.data() + sent, std::min<std::size_t>(3, text.size() - sent)),
          asio::buffer(text.data() + std::min(sent + 3, text.size()), text.size() - std::min(sent + 3, text.size()))};
      const auto moved = co_await client_->write_some(parts);
      if (moved.error) co_return;
      sent += moved.bytes;
    }
  }
  void expect_passes(const std::string& text) {
    run_to_end(io_, [](Self t, const std::string* sent) -> awaitable<void> {
      TaskGroup writing(t->runtime_);
      writing.spawn("write", t->write(*sent));
      EXPECT_TRUE(co_await t->read(sent->size()) == *sent);
      co_await writing.join();
    }(this, &text));
  }

  asio::io_context io_{1};
  AsioRuntime runtime_{io_};
  Pipe to_client_, to_server_;
  std::unique_ptr<TlsStream> client_, server_;
  boost::system::error_code error_;
};

std::string pattern(std::size_t size) {
  std::string text(size, '\0');
  for (std::size_t i = 0; i < size; ++i) text[i] = static_cast<char>('a' + i * 7 % 25 + i / 5000 % 2);
  return text;
}

TEST_F(TlsStreamTest, BytesComeAsTheyWereAndCannotBeRead) {
  connect();
  expect_passes("the text of a file");
  expect_passes(pattern(1 << 20));
  to_server_.bytes.clear();
  run_to_end(io_, write("a secret that stands on the wire"));
  EXPECT_FALSE(to_server_.bytes.empty());
  EXPECT_EQ(to_server_.bytes.find("secret"), std::string::npos);
}

TEST_F(TlsStreamTest, NewKeysInTime) {
  connect(5000);
  for (int i = 0; i < 20; ++i) expect_passes(pattern(4000));
}

TEST_F(TlsStreamTest, ChangedByteEndsTheConnection) {
  connect();
  to_server_.flip_at = to_server_.passed + 2000;
  run_to_end(io_, [](Self t) -> awaitable<void> {
    co_await t->write(pattern(100'000));
    const auto text = co_await t->read(100'000);
    EXPECT_TRUE(pattern(100'000).starts_with(text)) << "nothing that was changed is handed on";
    EXPECT_LT(text.size(), 2000U);
    EXPECT_EQ(t->error_, boost::system::errc::bad_message);
  }(this));
}

TEST_F(TlsStreamTest, EndIsNoticed) {
  connect();
  client_->close();
  run_to_end(io_, [](Self t) -> awaitable<void> {
    EXPECT_EQ(co_await t->read(1), "");
    EXPECT_EQ(t->error_, asio::error::eof);
  }(this));
}

}  // namespace
}  // namespace chordfs
