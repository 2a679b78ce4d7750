#include "daemon/web/page.h"

#include <fmt/format.h>
#include <openssl/evp.h>

#include <array>

namespace chordfs {

namespace {
/// What stands between <name> and </name>.
std::string_view element(std::string_view page, std::string_view name) {
  const auto begin = page.find(fmt::format("<{}>", name)) + name.size() + 2;
  return page.substr(begin, page.find(fmt::format("</{}>", name)) - begin);
}

std::string digest(std::string_view text) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> hash;
  unsigned size = 0;
  EVP_Digest(text.data(), text.size(), hash.data(), &size, EVP_sha256(), nullptr);
  std::array<unsigned char, 2UL * EVP_MAX_MD_SIZE> base64;
  const int length = EVP_EncodeBlock(base64.data(), hash.data(), static_cast<int>(size));
  return {base64.begin(), base64.begin() + length};
}
}  // namespace

std::string policy_of(std::string_view page) {
  return fmt::format(
      "default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; connect-src 'self'; img-src data:; "
      "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
      digest(element(page, "script")), digest(element(page, "style")));
}

}  // namespace chordfs
