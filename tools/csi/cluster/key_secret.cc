#include "tools/csi/cluster/key_secret.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/evp.h>

#include <algorithm>
#include <iterator>
#include <sstream>

#include "tools/csi/cluster/api_server.h"

namespace chordfs::csi {

namespace {
constexpr const char* kEmptyWorkersAnnotation = "chordfs-empty-workers";
constexpr const char* kFounderAnnotation = "chordfs-founder";
constexpr std::string_view kKeySuffix = ".pem";

std::string path_of_secret(const std::string& name) {
  return fmt::format("/api/v1/namespaces/{}/secrets/{}", own_namespace(), name);
}

std::string from_base64(const std::string& text) {
  const std::vector<unsigned char> encoded(text.begin(), text.end());
  std::vector<unsigned char> bytes(text.size());
  // OpenSSL counts the padding as zero bytes.
  const auto size =
      EVP_DecodeBlock(bytes.data(), encoded.data(), static_cast<int>(encoded.size())) - std::ranges::count(text, '=');
  return {bytes.begin(), bytes.begin() + std::max<std::ptrdiff_t>(size, 0)};
}
}  // namespace

Result<KeySecret> KeySecret::read(const std::string& name) {
  auto object = get_object(path_of_secret(name));
  if (object.code() == Errc::not_found)
    return {Errc::not_found, fmt::format("the Secret {} is missing: run helm upgrade, which creates it", name)};
  TRY_VOID(object);
  return KeySecret(*std::move(object));
}

std::string KeySecret::name() const {
  return string_at(object_, "/metadata/name");
}

std::optional<KeyFile> KeySecret::key() const {
  for (const auto& [field, files] : object_.as_object()) {
    if ((field != "data" && field != "stringData") || !files.is_object()) continue;
    for (const auto& [file, contents] : files.get_object()) {
      const std::string_view file_name = file;
      if (!file_name.ends_with(kKeySuffix)) continue;
      const auto text = string_at(contents, "");
      return KeyFile{.ring = std::string(file_name.substr(0, file_name.size() - kKeySuffix.size())),
                     .pem = field == "data" ? from_base64(text) : text};
    }
  }
  return std::nullopt;
}

Founding KeySecret::founding() const {
  const std::string annotations = "/metadata/annotations/";
  std::istringstream workers(string_at(object_, annotations + kEmptyWorkersAnnotation));
  return {.empty_workers = {std::istream_iterator<std::string>(workers), {}},
          .founder = string_at(object_, annotations + kFounderAnnotation)};
}

Result<void> KeySecret::write(const Founding& founding) const {
  return patch(boost::json::value(fmt::to_string(fmt::join(founding.empty_workers, " "))),
               boost::json::value(founding.founder), {});
}

Result<void> KeySecret::write(const KeyFile& key) const {
  return patch(nullptr, nullptr, {{"data", nullptr}, {"stringData", boost::json::object{{key.name(), key.pem}}}});
}

Result<void> KeySecret::patch(boost::json::value empty_workers, boost::json::value founder,
                              boost::json::object rest) const {
  rest["metadata"] = {{"resourceVersion", string_at(object_, "/metadata/resourceVersion")},
                      {"annotations", boost::json::object{{kEmptyWorkersAnnotation, std::move(empty_workers)},
                                                          {kFounderAnnotation, std::move(founder)}}}};
  TRY_VOID(patch_object(path_of_secret(name()), rest));
  return {};
}

}  // namespace chordfs::csi
