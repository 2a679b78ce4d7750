#pragma once
// Requests and answers of HTTP as WebServer speaks it: bytes in, values out. Pure.

#include <expected>
#include <string>
#include <string_view>
#include <vector>

namespace chordfs {

struct WebAnswer {
  unsigned status = 200;
  std::string type = "text/plain; charset=utf-8";
  std::string body;
  /// What a browser lets the page do (Content-Security-Policy).
  std::string policy = "default-src 'none'; frame-ancestors 'none'";
};

struct WebRequest {
  std::string path;           ///< Without what follows "?".
  bool without_body = false;  ///< HEAD
};

/// All of the request has come: what we answer has no body.
bool is_whole(std::string_view bytes);

/// `names`: what this server is called, besides "localhost" and addresses. A request for another name is refused: a
/// foreign page could have its own name lead here, and a browser would let that page read the answer (DNS rebinding).
std::expected<WebRequest, WebAnswer> parse_web_request(std::string_view bytes, const std::vector<std::string>& names);

/// The connection ends after it.
std::string encode(const WebAnswer& answer, bool without_body);

}  // namespace chordfs
