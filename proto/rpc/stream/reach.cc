#include "proto/rpc/stream/reach.h"

#include <fmt/format.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <unistd.h>

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/udp.hpp>
#include <climits>
#include <cstring>
#include <optional>

namespace chordfs {

namespace {
namespace ip = boost::asio::ip;

ip::address address_of(const sockaddr& socket) {
  if (socket.sa_family == AF_INET) {
    sockaddr_in v4{};
    std::memcpy(&v4, &socket, sizeof v4);
    return ip::address_v4(ntohl(v4.sin_addr.s_addr));
  }
  sockaddr_in6 v6{};
  std::memcpy(&v6, &socket, sizeof v6);
  ip::address_v6::bytes_type bytes;
  std::memcpy(bytes.data(), &v6.sin6_addr, bytes.size());
  return ip::address_v6(bytes);
}
}  // namespace

std::string address_towards(const std::string& host) {
  constexpr const char* kAnyPort = "6000";
  boost::asio::io_context io;
  ip::udp::resolver resolver(io);
  boost::system::error_code failed;
  for (const auto& found : resolver.resolve(host, kAnyPort, failed)) {
    ip::udp::socket socket(io);
    socket.connect(found.endpoint(), failed);
    if (!failed) return socket.local_endpoint().address().to_string();
  }
  return {};
}

std::vector<std::string> own_names() {
  std::array<char, HOST_NAME_MAX + 1> buffer{};
  gethostname(buffer.data(), buffer.size() - 1);
  const std::string name = buffer.data();
  std::vector names{name, name.substr(0, name.find('.'))};
  addrinfo wanted{}, *list = nullptr;
  wanted.ai_flags = AI_CANONNAME;
  if (getaddrinfo(name.c_str(), nullptr, &wanted, &list) != 0) return names;
  if (list->ai_canonname != nullptr) names.emplace_back(list->ai_canonname);
  freeaddrinfo(list);
  return names;
}

std::vector<std::string> own_addresses() {
  std::vector<std::string> v4, v6;
  ifaddrs* list = nullptr;
  if (getifaddrs(&list) != 0) return {};
  for (const auto* one = list; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr == nullptr || (one->ifa_flags & IFF_UP) == 0) continue;
    if (one->ifa_addr->sa_family != AF_INET && one->ifa_addr->sa_family != AF_INET6) continue;
    const auto address = address_of(*one->ifa_addr);
    if (address.is_loopback() || (address.is_v6() && address.to_v6().is_link_local())) continue;
    (address.is_v4() ? v4 : v6).push_back(address.to_string());
  }
  freeifaddrs(list);
  v4.insert(v4.end(), v6.begin(), v6.end());
  return v4;
}

ip::address address_here(const std::string& host) {
  addrinfo wanted{}, *list = nullptr;
  wanted.ai_socktype = SOCK_STREAM;
  if (getaddrinfo(host.c_str(), nullptr, &wanted, &list) != 0) return {};
  std::optional<ip::address> first, reachable;
  for (const auto* one = list; one != nullptr; one = one->ai_next) {
    const auto address = address_of(*one->ai_addr);
    if (!first) first = address;
    if (!reachable && !address.is_loopback()) reachable = address;
  }
  freeaddrinfo(list);
  return reachable ? *reachable : first.value_or(ip::address());
}

std::string reach_note(const std::string& host, const ip::address& at, const std::vector<std::string>& others) {
  if (!at.is_loopback()) return {};
  const auto instead = "--listen " + (others.empty() ? "ADDR" : others.front());
  boost::system::error_code is_name;
  ip::make_address(host, is_name);
  if (!is_name || host == "localhost")
    return fmt::format("only this machine reaches it ({} lets others join)", instead);
  return fmt::format("{} means {} here (see /etc/hosts), which only this machine reaches: {} lets others join", host,
                     at.to_string(), instead);
}

}  // namespace chordfs
