#pragma once
// How a program begins to listen on a TCP port. Start-up only: names are looked up at once, which may block.

#include <boost/asio/ip/tcp.hpp>
#include <cstdint>
#include <string>

#include "proto/base/result.h"
#include "proto/base/runtime.h"

namespace chordfs {

/// Of a name's addresses the first that is not only for this machine. Port 0 lets the system choose. Errors say what to
/// do; busy: somebody listens there.
Result<void> listen_on(asio::ip::tcp::acceptor& acceptor, const std::string& host, std::uint16_t port);

}  // namespace chordfs
