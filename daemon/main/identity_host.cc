#include "daemon/main/identity_host.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdlib>
#include <fstream>

#include "daemon/node/placement/order.h"
#include "daemon/store/files/data_directory.h"
#include "proto/id/id.h"
#include "proto/keys/keyring.h"

namespace chordfs {
namespace {

bool can_be_written(std::filesystem::path directory) {
  std::error_code error;
  directory = std::filesystem::absolute(directory, error);
  while (directory.has_relative_path() && !std::filesystem::exists(directory, error))
    directory = directory.parent_path();
  return ::access(directory.c_str(), W_OK) == 0;
}

}  // namespace

std::string label_of_host() {
  constexpr std::size_t kHashDigits = 6;
  std::array<char, HOST_NAME_MAX + 1> name{};
  ::gethostname(name.data(), name.size() - 1);
  auto label = std::string(name.data()).substr(0, kZoneBytesMax - kHashDigits - 1);
  std::ranges::replace_if(label, [](char c) { return c < ' ' || c > '~'; }, '?');

  std::string machine;
  std::getline(std::ifstream("/etc/machine-id"), machine);
  return machine.empty() ? label : label + "-" + Id::hash("chordfs host " + machine).hex().substr(0, kHashDigits);
}

std::filesystem::path directory_of_keys(const std::filesystem::path& data) {
  auto usual = Keyring::usual_directory();
  if (const char* named = std::getenv("CHORDFS_KEYS"); named != nullptr && *named != '\0') return usual;
  auto inside = data / kKeysFolder;
  return Keyring(inside).empty() && (!Keyring(usual).empty() || can_be_written(usual)) ? usual : inside;
}

}  // namespace chordfs
