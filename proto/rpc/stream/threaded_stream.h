#pragma once
// A threaded stream reads, writes and encrypts on an I/O thread, while its caller stays on the event loop.
// Owner: a Link. Thread: the Runtime's. Cancelling a read or a write closes the stream.

#include <memory>

#include "proto/rpc/stream/stream.h"

namespace chordfs {

/// `stream` is open, and no read or write of it is under way.
std::unique_ptr<Stream> threaded_stream(std::unique_ptr<Stream> stream, asio::any_io_executor thread);

}  // namespace chordfs
