#include "proto/base/process/mount_table.h"

#include <charconv>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <utility>

namespace chordfs {
namespace {

/// The kernel writes blanks and backslashes as a backslash and three octal digits.
std::string without_octal_escapes(std::string_view text) {
  constexpr std::size_t kEscapeBytes = 4;
  constexpr int kOctal = 8;
  std::string plain;
  while (!text.empty()) {
    const auto escape = text.substr(0, kEscapeBytes);
    unsigned code = 0;
    const bool is_escape = escape.size() == kEscapeBytes && escape.front() == '\\' &&
                           std::from_chars(escape.begin() + 1, escape.end(), code, kOctal).ptr == escape.end();
    plain.push_back(is_escape ? static_cast<char>(code) : text.front());
    text.remove_prefix(is_escape ? kEscapeBytes : 1);
  }
  return plain;
}

}  // namespace

std::vector<MountEntry> parse_mount_table(std::string_view mountinfo) {
  std::vector<MountEntry> mounts;
  std::istringstream lines{std::string(mountinfo)};
  for (std::string line; std::getline(lines, line);) {
    // A line is: ID parent major:minor root point options [optional …] - type source superoptions
    std::istringstream fields(line);
    MountEntry mount;
    std::string word;
    fields >> word >> word >> mount.device >> mount.root >> mount.point >> mount.flags;
    while (fields >> word && word != "-") {
    }
    fields >> mount.type >> mount.source >> mount.superblock_options;
    for (auto* field : {&mount.root, &mount.point, &mount.source}) *field = without_octal_escapes(*field);
    mounts.push_back(std::move(mount));
  }
  return mounts;
}

std::string normal_directory(std::string_view path) {
  auto normal = (std::filesystem::path("/") / std::filesystem::path(path).relative_path()).lexically_normal().string();
  if (normal.size() > 1 && normal.ends_with('/')) normal.pop_back();
  return normal;
}

MountSource split_source(std::string_view source) {
  const auto colon = std::min(source.find(":/"), source.size());
  return {.nodes = std::string(source.substr(0, colon)),
          .directory = normal_directory(source.substr(std::min(colon + 1, source.size())))};
}

std::vector<MountEntry> read_mount_table() {
  std::ostringstream text;
  text << std::ifstream("/proc/self/mountinfo").rdbuf();
  return parse_mount_table(text.view());
}

std::optional<MountEntry> mount_of(const std::string& path) {
  std::optional<MountEntry> top;
  for (auto& mount : read_mount_table())
    if ((path + "/").starts_with(mount.point == "/" ? mount.point : mount.point + "/") &&
        (!top || mount.point.size() >= top->point.size()))
      top = std::move(mount);
  return top;
}

std::string device_text(unsigned major_number, unsigned minor_number) {
  return std::to_string(major_number) + ":" + std::to_string(minor_number);
}

}  // namespace chordfs
