#include "daemon/web/web_request.h"

#include <gmock/gmock.h>

namespace chordfs {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::StartsWith;

unsigned status_of(const std::string& line, const std::string& host) {
  const auto request = parse_web_request(line + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n", {"node7", ""});
  return request ? 200 : request.error().status;
}

TEST(WebRequest, HasAPathWithoutItsQuestion) {
  const auto request = parse_web_request("HEAD /metrics?a=b HTTP/1.1\r\nHost: localhost\r\n\r\n", {});
  ASSERT_TRUE(request);
  EXPECT_EQ(request->path, "/metrics");
  EXPECT_TRUE(request->without_body);
}

TEST(WebRequest, OnlyForAddressesAndNamesOfThisNode) {
  for (const auto* host : {"127.0.0.1", "127.0.0.1:16000", "[::1]:16000", "localhost:16000", "LocalHost", "NODE7:80"})
    EXPECT_EQ(status_of("GET /", host), 200) << host;
  for (const auto* host : {"evil.example", "node7.evil.example:16000", "localhost.evil.example", "", ":80", "[", "[]"})
    EXPECT_EQ(status_of("GET /", host), 421) << host;
}

TEST(WebRequest, ChangesNothing) {
  for (const auto* method : {"POST /", "PUT /", "DELETE /", "OPTIONS *", "CONNECT a:1"})
    EXPECT_EQ(status_of(method, "localhost"), 405) << method;
}

TEST(WebRequest, ThatIsNoneIsRefused) {
  for (const auto* bytes :
       {"\r\n\r\n", "GET\r\n\r\n", "GET / HTTP/9\r\n\r\n", "\x16\x03\x01\r\n\r\n", "GET / HTTP/1.1"}) {
    const auto request = parse_web_request(bytes, {});
    ASSERT_FALSE(request) << bytes;
    EXPECT_EQ(request.error().status, 400) << bytes;
  }
}

TEST(WebAnswer, IsEncodedWithItsLengthAndPolicy) {
  const WebAnswer answer{.body = "hello"};
  EXPECT_THAT(encode(answer, false), StartsWith("HTTP/1.1 200 OK\r\n"));
  EXPECT_THAT(encode(answer, false), HasSubstr("Content-Length: 5\r\n"));
  EXPECT_THAT(encode(answer, false), HasSubstr("Content-Security-Policy: default-src 'none'"));
  EXPECT_THAT(encode(answer, false), EndsWith("\r\n\r\nhello"));
  EXPECT_THAT(encode(answer, true), HasSubstr("Content-Length: 5\r\n"));
  EXPECT_THAT(encode(answer, true), EndsWith("\r\n\r\n"));
}

}  // namespace
}  // namespace chordfs
