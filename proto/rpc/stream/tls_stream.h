#pragma once
// TlsStream: TLS 1.3 over another Stream. OpenSSL reads and writes buffers of ours, so that one read or write of the
// socket moves many records at once: boost::asio::ssl::stream moves one of 16 KiB, and takes half as long again.
// Owner: a Link, through the streams that Guard makes. Thread: the Runtime's.
// Errors: those of the stream below; eof also when the other side says that it ends; anything that was changed on its
// way ends the connection.

#include <openssl/ssl.h>

#include <memory>
#include <string>
#include <string_view>

#include "proto/rpc/stream/stream.h"

namespace chordfs {

using Ssl = std::unique_ptr<SSL, decltype(&SSL_free)>;

/// AES-GCM stays sure for some 380 GB under one key (RFC 8446, section 5.5).
inline constexpr std::uint64_t kBytesPerTlsKey = std::uint64_t{64} << 30;

class TlsStream final : public Stream {
 public:
  /// `ssl`: told already whether it connects or accepts. `received`: what was read of `below` already.
  TlsStream(std::unique_ptr<Stream> below, Ssl ssl, std::string_view received = {},
            std::uint64_t bytes_per_key = kBytesPerTlsKey);
  ~TlsStream() override;

  /// Does the handshake. The Sender that it gives is empty: the callbacks of `ssl` learn who the other side is.
  awaitable<Result<Sender>> open() override;
  awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) override;
  awaitable<Moved> write_some(std::span<const asio::const_buffer> from) override;
  void close() override { below_->close(); }
  void move_to(asio::any_io_executor thread) override { below_->move_to(std::move(thread)); }

  /// The first byte that came; nothing before one has.
  std::optional<char> first_received() const { return first_received_; }

 private:
  struct Received;  ///< Ciphertext that came and that OpenSSL has not read yet.
  static BIO_METHOD* buffers();

  /// So much was read or written: decides how much memory the connection keeps.
  void moved(std::size_t bytes);
  awaitable<Moved> receive();
  awaitable<boost::system::error_code> send();
  /// Decrypts what is here into the buffers; gives the number of bytes.
  std::size_t decrypt(std::span<const asio::mutable_buffer> into);

  std::unique_ptr<Stream> below_;
  Ssl ssl_;
  std::unique_ptr<Received> received_;
  std::string to_send_;  ///< Ciphertext.
  std::optional<char> first_received_;
  const std::uint64_t bytes_per_key_;
  std::uint64_t written_ = 0;  ///< Under the present key.
  bool ended_ = false, broken_ = false;
  bool busy_ = false;
  int small_steps_ = 0;
};

}  // namespace chordfs
