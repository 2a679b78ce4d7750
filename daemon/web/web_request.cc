#include "daemon/web/web_request.h"

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ip/address.hpp>
#include <sstream>

// Beast 1.83 uses std::aligned_storage, which C++23 deprecates.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
#include <boost/beast/core/string.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#pragma GCC diagnostic pop

namespace chordfs {

namespace {
namespace http = boost::beast::http;

/// Without the port and the brackets of an IPv6 address.
std::string_view host_of(std::string_view header) {
  if (header.starts_with('[')) return header.substr(1, header.find(']') - 1);
  return header.substr(0, header.find(':'));
}

bool is_ours(std::string_view host, const std::vector<std::string>& names) {
  boost::system::error_code error;
  boost::asio::ip::make_address(host, error);
  if (!error) return true;
  if (host.ends_with('.')) host.remove_suffix(1);
  const auto is_host = [host](std::string_view name) { return !name.empty() && boost::beast::iequals(host, name); };
  return is_host("localhost") || std::ranges::any_of(names, is_host);
}

std::unexpected<WebAnswer> refuse(http::status status, std::string why) {
  return std::unexpected(WebAnswer{.status = static_cast<unsigned>(status), .body = std::move(why) + "\n"});
}
}  // namespace

bool is_whole(std::string_view bytes) {
  return bytes.contains("\r\n\r\n");
}

std::expected<WebRequest, WebAnswer> parse_web_request(std::string_view bytes, const std::vector<std::string>& names) {
  http::request_parser<http::empty_body> parser;
  boost::system::error_code error;
  parser.put(boost::asio::buffer(bytes), error);
  if (error || !parser.is_header_done()) return refuse(http::status::bad_request, "not an HTTP/1.1 request");
  const auto& request = parser.get();
  if (request.method() != http::verb::get && request.method() != http::verb::head)
    return refuse(http::status::method_not_allowed, "only GET and HEAD are supported");
  if (!is_ours(host_of(request[http::field::host]), names))
    return refuse(http::status::misdirected_request,
                  "unknown host name: use this node's address, or allow the name with --web-name");
  const std::string_view target = request.target();
  return WebRequest{std::string(target.substr(0, target.find('?'))), request.method() == http::verb::head};
}

std::string encode(const WebAnswer& answer, bool without_body) {
  http::response<http::string_body> response(static_cast<http::status>(answer.status), 11);
  response.set(http::field::content_type, answer.type);
  response.set("Content-Security-Policy", answer.policy);
  response.set(http::field::cache_control, "no-store");
  response.set("X-Content-Type-Options", "nosniff");
  response.set("Referrer-Policy", "no-referrer");
  response.set("Cross-Origin-Resource-Policy", "same-origin");
  if (response.result() == http::status::method_not_allowed) response.set(http::field::allow, "GET, HEAD");
  response.keep_alive(false);
  response.content_length(answer.body.size());
  if (!without_body) response.body() = answer.body;
  std::ostringstream out;
  out << response;
  return std::move(out).str();
}

}  // namespace chordfs
