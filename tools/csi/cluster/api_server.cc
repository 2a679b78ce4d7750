#include "tools/csi/cluster/api_server.h"

#include <fmt/format.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl.hpp>
#include <boost/asio/ssl/impl/src.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <cstdlib>
#include <fstream>
#include <optional>
// Beast 1.83 uses std::aligned_storage, which C++23 deprecates.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http.hpp>
#pragma GCC diagnostic pop

#include "proto/base/runtime.h"
#include "proto/base/text/printable.h"

namespace chordfs::csi {

namespace {
namespace http = boost::beast::http;
using HttpRequest = http::request<http::string_body>;
using HttpResponse = http::response<http::string_body>;

constexpr const char* kServiceAccount = "/var/run/secrets/kubernetes.io/serviceaccount/";
constexpr Duration kApiTimeout = 10s;
constexpr unsigned kHttpVersion = 11;

/// The kubelet rotates the token, so it is read for each call.
std::string account_file(const std::string& name) {
  std::string line;
  std::getline(std::ifstream(kServiceAccount + name), line);
  return line;
}

awaitable<HttpResponse> exchange(std::string host, std::string port, HttpRequest request) {
  const auto executor = co_await asio::this_coro::executor;
  asio::ssl::context tls(asio::ssl::context::tls_client);
  tls.load_verify_file(std::string(kServiceAccount) + "ca.crt");
  asio::ssl::stream<asio::ip::tcp::socket> stream(executor, tls);
  stream.set_verify_mode(asio::ssl::verify_peer);
  stream.set_verify_callback(asio::ssl::host_name_verification(host));
  const auto addresses = asio::ip::tcp::resolver(executor).resolve(host, port);
  co_await asio::async_connect(stream.next_layer(), addresses, asio::use_awaitable);
  co_await stream.async_handshake(asio::ssl::stream_base::client, asio::use_awaitable);
  co_await http::async_write(stream, request, asio::use_awaitable);
  boost::beast::flat_buffer buffer;
  HttpResponse response;
  co_await http::async_read(stream, buffer, response, asio::use_awaitable);
  co_return response;
}

Result<HttpResponse> send(HttpRequest request) {
  const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr)
    return {Errc::unreachable, "this is no pod of Kubernetes: KUBERNETES_SERVICE_HOST is not set"};
  const auto server = fmt::format(fmt::runtime(std::string_view(host).contains(':') ? "[{}]:{}" : "{}:{}"), host, port);
  request.set(http::field::host, server);
  request.set(http::field::authorization, "Bearer " + account_file("token"));
  request.prepare_payload();
  std::optional<HttpResponse> response;
  std::string failure = "timed out";
  asio::io_context io(1);
  asio::co_spawn(io, exchange(host, port, std::move(request)), [&](const std::exception_ptr& thrown, HttpResponse got) {
    if (thrown) std::rethrow_exception(thrown);
    response = std::move(got);
  });
  try {
    io.run_for(kApiTimeout);
  } catch (const boost::system::system_error& error) {
    failure = error.code().message();
  }
  if (response) return *std::move(response);
  return {Errc::unreachable, fmt::format("cannot reach the API server at {}: {}", server, failure)};
}

Errc code_of_status(http::status status) {
  switch (status) {
    case http::status::not_found:
      return Errc::not_found;
    case http::status::conflict:
      return Errc::stale;
    case http::status::unauthorized:
    case http::status::forbidden:
      return Errc::not_permitted;
    default:
      return Errc::unreachable;
  }
}

Result<boost::json::value> call_api(HttpRequest request) {
  TRY(const auto response, send(std::move(request)));
  auto body = parse_json(response.body());
  if (response.result() == http::status::ok && body.is_object()) return body;
  return {code_of_status(response.result()),
          fmt::format("the API server answers {}: {}", response.result_int(), printable(string_at(body, "/message")))};
}
}  // namespace

Result<boost::json::value> get_object(const std::string& path) {
  return call_api({http::verb::get, path, kHttpVersion});
}

Result<boost::json::value> patch_object(const std::string& path, const boost::json::value& patch) {
  HttpRequest request{http::verb::patch, path, kHttpVersion, boost::json::serialize(patch)};
  request.set(http::field::content_type, "application/merge-patch+json");
  return call_api(std::move(request));
}

std::string own_namespace() {
  return account_file("namespace");
}

std::string string_at(const boost::json::value& object, std::string_view pointer) {
  boost::system::error_code missing;
  const auto* found = object.find_pointer(pointer, missing);
  return found != nullptr && found->is_string() ? std::string(found->get_string()) : std::string();
}

boost::json::value parse_json(std::string_view text) {
  boost::system::error_code malformed;
  return boost::json::parse(text, malformed);
}

}  // namespace chordfs::csi
