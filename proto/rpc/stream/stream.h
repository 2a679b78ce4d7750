#pragma once
// Stream: a connected byte stream whose kind (plain TCP or TLS) is erased here, once, so that everything
// above it is shared. Owner: a Link. Thread: the Runtime's. One read and one write may be under way at a time.

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <memory>
#include <span>

#include "proto/base/result.h"
#include "proto/base/runtime.h"
#include "proto/wire/rights.h"

namespace chordfs {

/// For Asio's own operations: errors are values, and only cancellation throws.
inline constexpr auto kNoThrow = asio::as_tuple(asio::use_awaitable);

class Stream {
 public:
  /// Bytes moved before the error, if any. End of file is an error; so is a wait that is cancelled or closed.
  struct Moved {
    boost::system::error_code error;
    std::size_t bytes = 0;
  };

  virtual ~Stream() = default;
  /// Before anything else, and once: both sides show their keys, if they have any. Who the other side is.
  virtual awaitable<Result<Sender>> open() = 0;
  /// At least one byte. The memory must stay until the call has ended.
  virtual awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) = 0;
  /// Does the same, but may wait for the `expected` bytes that the peer has announced.
  virtual awaitable<Moved> read_expected(std::span<const asio::mutable_buffer> into, std::size_t /*expected*/) {
    return read_some(into);
  }
  /// At most 64 buffers go in one system call.
  virtual awaitable<Moved> write_some(std::span<const asio::const_buffer> from) = 0;
  /// Ends what is under way with operation_aborted. Further calls fail.
  virtual void close() = 0;
  /// From now on only this thread calls the stream. It is open, and no read or write is under way.
  virtual void move_to(asio::any_io_executor thread) = 0;
};

inline constexpr std::size_t kGatherBuffersMax = 64;

/// Sets the socket's options: no delay, keep-alive, give up on a peer that acknowledges nothing.
std::unique_ptr<Stream> tcp_stream(asio::ip::tcp::socket socket);
/// Lets the connection outlast the pauses of a full link, and of a peer that waits for memory.
void tolerate_pauses(int socket);
bool ends_on_this_machine(const asio::ip::tcp::socket& socket);

}  // namespace chordfs
