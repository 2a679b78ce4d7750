#include "fuse/mount/caller/mappings.h"

#include <fmt/format.h>

#include <algorithm>
#include <sstream>
#include <string>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

void add_mapped_files(std::string_view maps, std::string_view device, MappedFiles& files) {
  // proc_pid_maps(5): addresses, permissions, offset, device in hexadecimal, inode, path. A path has no line break.
  constexpr std::size_t kPermissionsLength = 4;
  while (!maps.empty()) {
    const auto line = maps.substr(0, maps.find('\n'));
    maps.remove_prefix(std::min(line.size() + 1, maps.size()));
    const auto rest = line.substr(line.find(' ') + 1);
    if (rest.size() < kPermissionsLength || rest[1] != 'w' || rest[3] != 's') continue;
    std::istringstream fields{std::string(rest.substr(kPermissionsLength))};
    std::uint64_t offset = 0, major = 0, minor = 0, ino = 0;
    char colon = 0;
    if (fields >> std::hex >> offset >> major >> colon >> minor >> std::dec >> ino &&
        fmt::format("{}:{}", major, minor) == device)
      files.inodes.insert(ino);
  }
}

MappedFiles files_mapped_by(const std::vector<std::uint32_t>& processes, std::string_view device) {
  MappedFiles files;
  for (const auto process : processes) {
    const auto maps = text_of(proc_path(static_cast<pid_t>(process), "maps"));
    if (maps.empty()) files.is_complete = false;
    add_mapped_files(maps, device, files);
  }
  return files;
}

}  // namespace chordfs::mount
