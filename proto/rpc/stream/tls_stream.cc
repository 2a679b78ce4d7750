#include "proto/rpc/stream/tls_stream.h"

#include <openssl/err.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "proto/base/check.h"

namespace chordfs {

namespace {
/// An idle connection holds the lesser buffer, and OpenSSL gives its own back. One that moves much keeps larger ones,
/// since to take and give them back costs more than to copy what is in them. After so many small steps it counts as
/// idle again.
constexpr std::size_t kBytesMin = 32U << 10, kBytesMax = 256U << 10;
constexpr int kSmallStepsMax = 64;
/// What TLS adds to each 16 KiB, and to a few small pieces beside them.
constexpr std::size_t kRecordBytes = 16U << 10, kRecordCost = 22, kSpare = 4096;

std::string why_ssl_failed() {
  const auto code = ERR_peek_error();
  const char* reason = code == 0 ? nullptr : ERR_reason_error_string(code);
  ERR_clear_error();
  return reason ? reason : "no reason given";
}
}  // namespace

struct TlsStream::Received {
  std::unique_ptr<char[]> memory;
  std::size_t size = 0, begin = 0, end = 0;

  std::size_t take(char* into, std::size_t bytes) {
    bytes = std::min(bytes, end - begin);
    if (bytes > 0) std::memcpy(into, memory.get() + begin, bytes);  // There is no memory before anything was read.
    begin += bytes;
    return bytes;
  }
  /// Everything that came was taken: makes room for so much more.
  asio::mutable_buffer room(std::size_t wanted) {
    CHECK(begin == end, "{} bytes are left", end - begin);
    if (size != wanted) {
      memory = std::make_unique_for_overwrite<char[]>(wanted);
      size = wanted;
    }
    begin = end = 0;
    return {memory.get(), size};
  }
};

void TlsStream::moved(std::size_t bytes) {
  small_steps_ = bytes < kBytesMin ? small_steps_ + 1 : 0;
  const bool busy = bytes >= kBytesMin || (busy_ && small_steps_ <= kSmallStepsMax);
  if (busy == std::exchange(busy_, busy)) return;
  if (busy)
    SSL_clear_mode(ssl_.get(), SSL_MODE_RELEASE_BUFFERS);
  else
    SSL_set_mode(ssl_.get(), SSL_MODE_RELEASE_BUFFERS);
}

BIO_METHOD* TlsStream::buffers() {
  static BIO_METHOD* const method = [] {
    auto* made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "buffers of a TlsStream");
    CHECK(made);
    BIO_meth_set_read_ex(made, [](BIO* bio, char* into, std::size_t size, std::size_t* read) {
      *read = static_cast<TlsStream*>(BIO_get_data(bio))->received_->take(into, size);
      BIO_clear_retry_flags(bio);
      if (*read == 0) BIO_set_retry_read(bio);
      return *read > 0 ? 1 : 0;
    });
    BIO_meth_set_write_ex(made, [](BIO* bio, const char* from, std::size_t size, std::size_t* written) {
      static_cast<TlsStream*>(BIO_get_data(bio))->to_send_.append(from, size);
      *written = size;
      return 1;
    });
    BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }();
  return method;
}

TlsStream::TlsStream(std::unique_ptr<Stream> below, Ssl ssl, std::string_view received, std::uint64_t bytes_per_key)
    : below_(std::move(below)),
      ssl_(std::move(ssl)),
      received_(std::make_unique<Received>()),
      bytes_per_key_(bytes_per_key) {
  if (!received.empty()) {
    CHECK(received.size() <= kBytesMin, "{}", received.size());
    first_received_ = received.front();
    std::memcpy(received_->room(kBytesMin).data(), received.data(), received.size());
    received_->end = received.size();
  }
  auto* bio = BIO_new(buffers());
  CHECK(bio);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_.get(), bio, bio);
}

TlsStream::~TlsStream() = default;

awaitable<Stream::Moved> TlsStream::receive() {
  const std::array<asio::mutable_buffer, 1> room{received_->room(busy_ ? kBytesMax : kBytesMin)};
  auto moved = co_await below_->read_some(room);
  if (!moved.error) {
    received_->end = moved.bytes;
    this->moved(moved.bytes);
    if (!first_received_) first_received_ = received_->memory[0];
  }
  co_return moved;
}

awaitable<boost::system::error_code> TlsStream::send() {
  auto text = std::exchange(to_send_, {});
  for (std::size_t sent = 0; sent < text.size();) {
    const std::array<asio::const_buffer, 1> rest{asio::buffer(text.data() + sent, text.size() - sent)};
    auto [error, bytes] = co_await below_->write_some(rest);
    if (error) co_return error;
    sent += bytes;
  }
  if (to_send_.empty() && (busy_ || text.capacity() <= kBytesMin)) {
    text.clear();
    to_send_ = std::move(text);
  }
  co_return boost::system::error_code();
}

awaitable<Result<Sender>> TlsStream::open() {
  for (;;) {
    ERR_clear_error();
    const int done = SSL_do_handshake(ssl_.get());
    const auto state = SSL_get_error(ssl_.get(), done);
    auto why = done == 1 || state == SSL_ERROR_WANT_READ ? std::string() : why_ssl_failed();
    // Also after a failure: the other side is to hear why.
    if (!to_send_.empty())
      if (const auto error = co_await send(); error && why.empty()) co_return Error{Errc::unreachable, error.message()};
    if (done == 1) co_return Sender{};
    if (!why.empty()) co_return Error{Errc::bad_message, std::move(why)};
    if (const auto [error, bytes] = co_await receive(); error)
      co_return Error{Errc::unreachable, error == asio::error::eof ? "closed the connection" : error.message()};
  }
}

std::size_t TlsStream::decrypt(std::span<const asio::mutable_buffer> into) {
  std::size_t all = 0;
  for (const auto& buffer : into) {
    for (std::size_t filled = 0; filled < buffer.size();) {
      // To let OpenSSL find out that it has nothing to read costs as much as a small record.
      if (received_->begin == received_->end && SSL_has_pending(ssl_.get()) == 0) return all;
      std::size_t bytes = 0;
      ERR_clear_error();
      const int done =
          SSL_read_ex(ssl_.get(), static_cast<char*>(buffer.data()) + filled, buffer.size() - filled, &bytes);
      if (done != 1) {
        const auto state = SSL_get_error(ssl_.get(), done);
        ended_ = state == SSL_ERROR_ZERO_RETURN;
        broken_ = !ended_ && state != SSL_ERROR_WANT_READ;
        return all;
      }
      filled += bytes;
      all += bytes;
    }
  }
  return all;
}

awaitable<Stream::Moved> TlsStream::read_some(std::span<const asio::mutable_buffer> into) {
  for (;;) {
    if (const auto bytes = decrypt(into); bytes > 0) co_return Moved{{}, bytes};
    if (ended_) co_return Moved{asio::error::eof, 0};
    if (broken_) co_return Moved{boost::system::errc::make_error_code(boost::system::errc::bad_message), 0};
    if (auto moved = co_await receive(); moved.error) co_return Moved{moved.error, 0};
  }
}

awaitable<Stream::Moved> TlsStream::write_some(std::span<const asio::const_buffer> from) {
  if (written_ >= bytes_per_key_) {
    SSL_key_update(ssl_.get(), SSL_KEY_UPDATE_NOT_REQUESTED);
    written_ = 0;
  }
  const auto wanted = std::min(asio::buffer_size(from), kBytesMax);
  to_send_.reserve(wanted + wanted / kRecordBytes * kRecordCost + kSpare);
  std::size_t all = 0;
  for (const auto& buffer : from) {
    const auto size = std::min(buffer.size(), kBytesMax - all);
    if (size == 0) continue;
    std::size_t bytes = 0;
    ERR_clear_error();
    if (SSL_write_ex(ssl_.get(), buffer.data(), size, &bytes) != 1)
      co_return Moved{boost::system::errc::make_error_code(boost::system::errc::bad_message), 0};
    all += bytes;
    if (all == kBytesMax) break;
  }
  written_ += all;
  moved(all);
  const auto error = co_await send();
  co_return Moved{error, error ? 0 : all};
}

}  // namespace chordfs
