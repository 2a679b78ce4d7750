#include "proto/rpc/stream/resolver.h"

#include <fmt/format.h>

#include <boost/asio/io_context.hpp>
#include <future>
#include <thread>

namespace chordfs {

namespace {
/// A working name server answers within this time, so a node that has moved is found at the first attempt.
constexpr Duration kRefreshWait = 50ms;
/// By default glibc tries three name servers twice, for 5 s each.
constexpr Duration kFirstLookupWait = 30s;
constexpr Duration kPollFirst = 200us, kPollMax = 20ms;
constexpr std::size_t kNamesMax = 4096;
}  // namespace

struct Resolver::Name {
  std::future<Result<Addresses>> lookup;
  Time began{};
  std::optional<Result<Addresses>> last;

  /// Takes the result of a lookup that has ended. A failure does not replace addresses.
  bool is_pending() {
    if (!lookup.valid()) return false;
    if (lookup.wait_for(0s) != std::future_status::ready) return true;
    if (auto found = lookup.get(); found || !last || !*last) last = std::move(found);
    return false;
  }
};

Result<Addresses> Resolver::ask_system(const std::string& host) {
  try {
    asio::io_context context;
    Addresses addresses;
    for (const auto& one : asio::ip::tcp::resolver(context).resolve(host, "0")) addresses.push_back(one.endpoint());
    if (addresses.empty()) return {Errc::unreachable, "it has no address"};
    return addresses;
  } catch (const boost::system::system_error& error) {
    return {Errc::unreachable, error.code().message()};
  }
}

awaitable<Result<Addresses>> Resolver::resolve(Endpoint node) {
  boost::system::error_code not_numeric;
  const auto address = asio::ip::make_address(node.host, not_numeric);
  if (!not_numeric) co_return Addresses{{address, node.port}};

  if (names_.size() >= kNamesMax) std::erase_if(names_, [](const auto& one) { return !one.second->is_pending(); });
  const auto name = names_.try_emplace(node.host, std::make_shared<Name>()).first->second;
  if (!name->is_pending()) {
    // Asio's resolver makes one lookup at a time, and a program could not end before it.
    std::packaged_task task([look_up = look_up_, host = node.host] { return look_up(host); });
    auto lookup = task.get_future();
    try {
      std::thread(std::move(task)).detach();
      name->lookup = std::move(lookup);
      name->began = runtime_.now();
    } catch (const std::system_error& error) {
      if (!name->last) name->last = Error{Errc::unreachable, error.what()};
    }
  }
  const auto until = name->began + (name->last ? kRefreshWait : kFirstLookupWait);
  for (auto pause = kPollFirst; name->is_pending() && runtime_.now() < until; pause = std::min(2 * pause, kPollMax))
    co_await runtime_.sleep(pause);

  auto found = name->last.value_or(Error{Errc::unreachable, "no name server answers"});
  if (!found)
    co_return Error{Errc::unreachable, fmt::format("cannot resolve host {}: {}", node.host, found.error().context)};
  for (auto& one : *found) one.port(node.port);
  co_return found;
}

}  // namespace chordfs
