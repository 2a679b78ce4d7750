#include "proto/rpc/endpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/ip/address_v6.hpp>
#include <charconv>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

namespace chordfs {

namespace {

Error bad(std::string_view text, std::string_view why) {
  return {Errc::invalid, fmt::format("'{}' is not PORT or HOST:PORT: {}", printable(text), printable(why))};
}

Result<std::uint16_t> parse_port(std::string_view text, std::string_view port) {
  unsigned number = 0;
  auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), number);
  if (port.empty()) return bad(text, "the port is missing");
  if (end != port.data() + port.size()) return bad(text, fmt::format("'{}' is not a number", port));
  if (error != std::errc() || number < 1 || number > 65535) return bad(text, "the port must be from 1 to 65535");
  return static_cast<std::uint16_t>(number);
}

/// A word that begins with a digit and has no dot is more likely a mistyped port than a host.
bool looks_like_port(std::string_view text) {
  return text.empty() || (std::string_view("0123456789+-").contains(text.front()) && !text.contains('.'));
}

bool is_ipv6(std::string_view text) {
  boost::system::error_code wrong;
  boost::asio::ip::make_address_v6(std::string(text), wrong);
  return !wrong;
}

Result<Endpoint> endpoint(std::string_view text, std::string_view host, std::string_view port) {
  if (host.empty()) return bad(text, "the host is missing");
  if (host.size() > kHostBytesMax) return bad(text, "the host is too long");
  if (!is_host(host)) return bad(text, "the host name contains an invalid character");
  TRY(std::uint16_t number, parse_port(text, port));
  return Endpoint{std::string(host), number};
}

}  // namespace

bool is_host(std::string_view text) {
  auto fits = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view(".:_%-").contains(c);
  };
  return !text.empty() && text.size() <= kHostBytesMax && std::ranges::all_of(text, fits);
}

Endpoint endpoint_of(const wire::Peer& peer) {
  return {is_host(peer.host()) ? peer.host() : "?", static_cast<std::uint16_t>(peer.port())};
}

Result<Endpoint> parse_endpoint(std::string_view text, std::uint16_t default_port) {
  text = trimmed(text);
  const auto usual_port = std::to_string(default_port);
  if (text.starts_with('[')) {
    auto close = text.find(']');
    if (close == text.npos) return bad(text, "']' is missing");
    if (close + 1 == text.size()) return endpoint(text, text.substr(1, close - 1), usual_port);
    if (text[close + 1] != ':') return bad(text, "the port is missing");
    return endpoint(text, text.substr(1, close - 1), text.substr(close + 2));
  }
  auto colon = text.find(':');
  if (colon == text.npos)
    return looks_like_port(text) ? endpoint(text, kHostDefault, text) : endpoint(text, text, usual_port);
  if (text.find(':', colon + 1) != text.npos) {
    // An IPv6 address without brackets, as ChordFS programs have printed it. They always add the port, so the last
    // colon is the one before the port.
    colon = text.rfind(':');
    if (!is_ipv6(text.substr(0, colon)))
      return is_ipv6(text) ? endpoint(text, text, usual_port) : bad(text, "write an IPv6 address as [ADDRESS]:PORT");
  }
  return endpoint(text, text.substr(0, colon), text.substr(colon + 1));
}

Result<Endpoint> parse_listen_address(std::string_view host, std::uint16_t port) {
  host = trimmed(host);
  const auto text = is_ipv6(host) ? fmt::format("[{}]", host) : std::string(host);
  if (!text.contains(':')) return parse_endpoint(fmt::format("{}:{}", text, port));
  TRY(auto address, parse_endpoint(text, port));
  if (address.port != port) return bad(host, fmt::format("the port must be the same as the node's port, {}", port));
  return address;
}

std::string text_of(const std::vector<Endpoint>& endpoints) {
  std::string text;
  for (const auto& endpoint : endpoints) text.append(text.empty() ? "" : ",").append(endpoint.text());
  return text;
}

Result<std::vector<Endpoint>> parse_endpoints(std::string_view text) {
  std::vector<Endpoint> all;
  for (;;) {
    text = trimmed(text);
    const auto end = std::min(text.find_first_of(", \t"), text.size());
    TRY(Endpoint one, parse_endpoint(text.substr(0, end)));
    all.push_back(std::move(one));
    text = trimmed(text.substr(end));
    if (text.empty()) return all;
    if (text.starts_with(',')) text.remove_prefix(1);
  }
}

}  // namespace chordfs
