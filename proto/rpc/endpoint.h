#pragma once
// How people write an endpoint: PORT (on this machine), HOST, HOST:PORT, or [IPV6]:PORT. Pure; any thread.

#include <string_view>
#include <vector>

#include "proto/base/result.h"
#include "proto/rpc/transport.h"

namespace chordfs {

/// The host that a bare PORT means.
inline constexpr std::string_view kHostDefault = "127.0.0.1";
/// The port that a bare HOST means.
inline constexpr std::uint16_t kPortDefault = 6000;
/// A host name in DNS has at most 253 characters.
inline constexpr std::size_t kHostBytesMax = 253;

/// `invalid` with one line that quotes the text and says what is wrong with it. Brackets are not part of Endpoint.host.
/// Names are not resolved here.
Result<Endpoint> parse_endpoint(std::string_view text, std::uint16_t default_port = kPortDefault);

/// An address or a name that a machine can have: letters, digits and ".:_%-".
bool is_host(std::string_view text);

/// Where a peer says that it listens. It may say anything, and that is shown on terminals: so a host that no machine
/// can be called becomes "?", which cannot be connected to, and a port beyond 16 bits is cut.
Endpoint endpoint_of(const wire::Peer& peer);

/// Reads the address that a node listens on, which has no port of its own.
Result<Endpoint> parse_listen_address(std::string_view host, std::uint16_t port);
/// Reads one or more endpoints with commas or blanks between them.
Result<std::vector<Endpoint>> parse_endpoints(std::string_view text);
/// Returns a list that parse_endpoints() reads.
std::string text_of(const std::vector<Endpoint>& endpoints);

}  // namespace chordfs
