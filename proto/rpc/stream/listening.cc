#include "proto/rpc/stream/listening.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/rpc/transport.h"

namespace chordfs {

namespace {
Error listen_error(const std::string& host, std::uint16_t port, boost::system::error_code error) {
  if (error == asio::error::address_in_use)
    return {Errc::busy,
            fmt::format("port {} is in use on {}: is another chordfs-node running there? Choose another port.", port,
                        host)};
  if (error == boost::system::errc::address_not_available)
    return {Errc::invalid, fmt::format("{} is not an address of this machine", host)};
  if (error == asio::error::access_denied)
    return {Errc::not_permitted, fmt::format("port {} needs root privileges: choose one above 1023", port)};
  return {Errc::io_error, fmt::format("cannot listen on {}: {}", Endpoint{host, port}.text(), error.message())};
}
}  // namespace

Result<void> listen_on(asio::ip::tcp::acceptor& acceptor, const std::string& host, std::uint16_t port) {
  boost::system::error_code error;
  asio::ip::tcp::resolver resolver(acceptor.get_executor());
  const auto found = resolver.resolve(host, std::to_string(port), asio::ip::tcp::resolver::passive, error);
  if (error || found.empty()) return {Errc::invalid, fmt::format("cannot resolve host {}: {}", host, error.message())};
  const auto reachable =
      std::ranges::find_if(found, [](const auto& one) { return !one.endpoint().address().is_loopback(); });
  const asio::ip::tcp::endpoint address = (reachable == found.end() ? found.begin() : reachable)->endpoint();
  acceptor.open(address.protocol(), error);
  if (!error) acceptor.set_option(asio::socket_base::reuse_address(true), error);
  if (!error) acceptor.bind(address, error);
  if (!error) acceptor.listen(asio::socket_base::max_listen_connections, error);
  if (error) {
    boost::system::error_code ignored;
    acceptor.close(ignored);
    return listen_error(host, port, error);
  }
  return {};
}

}  // namespace chordfs
