#pragma once
// Who can reach a node at the address on which it listens: what its log tells whoever started it.

#include <boost/asio/ip/address.hpp>
#include <string>
#include <vector>

namespace chordfs {

/// This machine's addresses at which others may reach it: no loopback, none that needs a zone; IPv4 first.
std::vector<std::string> own_addresses();

/// Returns this machine's host name, its first label, and the full name that `hostname --fqdn` prints. This may block
/// on DNS.
std::vector<std::string> own_names();
/// Under which of its addresses this host sees this machine. Nothing is sent. Empty: there is no way to it.
std::string address_towards(const std::string& host);

/// What the name or address means here: of a name's addresses the first that is not only for this machine, which is the
/// one that TcpTransport listens on. 0.0.0.0 if it means nothing.
boost::asio::ip::address address_here(const std::string& host);

/// Empty if other machines can reach it, as far as this one can tell. `host`: what was given with --listen; `at`: the
/// address that it means here; `others`: own_addresses(). Pure.
std::string reach_note(const std::string& host, const boost::asio::ip::address& at,
                       const std::vector<std::string>& others);

}  // namespace chordfs
