#include "proto/keys/token.h"

#include <openssl/rand.h>

#include "proto/base/check.h"
#include "proto/base/text/words.h"

namespace chordfs {

namespace {
constexpr std::size_t kPartBytes = 16;
/// Base32 of RFC 4648, section 6, in lower case. It lacks 0, 1, 8 and 9, which are easily taken for letters.
constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz234567";
constexpr int kBitsPerLetter = 5;

std::string encode(std::string_view bytes) {
  std::string text;
  unsigned int held = 0;
  int bits = 0;
  for (const char byte : bytes) {
    held = held << 8U | static_cast<unsigned char>(byte);
    for (bits += 8; bits >= kBitsPerLetter; bits -= kBitsPerLetter)
      text.push_back(kLetters[held >> static_cast<unsigned>(bits - kBitsPerLetter) & 31U]);
  }
  if (bits > 0) text.push_back(kLetters[held << static_cast<unsigned>(kBitsPerLetter - bits) & 31U]);
  return text;
}

/// Empty: there is a letter that no token has.
std::string decode(std::string_view text) {
  std::string bytes;
  unsigned int held = 0;
  int bits = 0;
  for (const char letter : text) {
    const auto value = kLetters.find(letter);
    if (value == std::string_view::npos) return {};
    held = held << static_cast<unsigned>(kBitsPerLetter) | static_cast<unsigned int>(value);
    bits += kBitsPerLetter;
    if (bits < 8) continue;
    bits -= 8;
    bytes.push_back(static_cast<char>(held >> static_cast<unsigned>(bits)));
  }
  return bytes;
}

char check_byte(std::string_view bytes) {
  return sha256(bytes).front();
}
}  // namespace

Token Token::make(const Certificate& ring) {
  Token token;
  token.ring_hash_ = sha256(to_der(ring)).substr(0, kPartBytes);
  token.secret_.resize(kPartBytes);
  CHECK(RAND_priv_bytes(reinterpret_cast<unsigned char*>(token.secret_.data()), kPartBytes) == 1);
  return token;
}

std::string Token::text() const {
  auto bytes = ring_hash_ + secret_;
  bytes.push_back(check_byte(bytes));
  return encode(bytes);
}

Result<Token> Token::parse(std::string_view text) {
  const auto typed = lower_case(trimmed(text));
  const auto bytes = decode(typed);
  constexpr auto kBytes = 2 * kPartBytes;
  if (bytes.size() != kBytes + 1 || encode(bytes) != typed ||
      bytes.back() != check_byte(std::string_view(bytes).substr(0, kBytes)))
    return {Errc::invalid, "this is not a valid token: copy the whole token that \"chordfs invite\" printed"};
  Token token;
  token.ring_hash_ = bytes.substr(0, kPartBytes);
  token.secret_ = bytes.substr(kPartBytes, kPartBytes);
  return token;
}

bool Token::is_of(const Certificate& ring) const {
  return sha256(to_der(ring)).substr(0, kPartBytes) == ring_hash_;
}

}  // namespace chordfs
