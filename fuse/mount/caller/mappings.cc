#include "fuse/mount/caller/mappings.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <memory>
#include <sstream>
#include <string>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

MappedFiles parse_mappings(std::string_view maps, std::string_view device) {
  MappedFiles files;
  // proc_pid_maps(5): addresses, permissions, offset, device in hexadecimal, inode, path. A path has no line break.
  constexpr std::size_t kPermissionsLength = 4;
  while (!maps.empty()) {
    const auto line = maps.substr(0, maps.find('\n'));
    maps.remove_prefix(std::min(line.size() + 1, maps.size()));
    const auto rest = line.substr(line.find(' ') + 1);
    if (rest.size() < kPermissionsLength || rest[3] != 's') continue;
    std::istringstream fields{std::string(rest.substr(kPermissionsLength))};
    std::uint64_t offset = 0, major = 0, minor = 0, ino = 0;
    char colon = 0;
    fields >> std::hex >> offset >> major >> colon >> minor >> std::dec >> ino;
    if (!fields || fmt::format("{}:{}", major, minor) != device) continue;
    files.shared.insert(ino);
    if (rest[1] == 'w') files.writable.insert(ino);
  }
  return files;
}

awaitable<MappedFiles> ProcessMappings::find_one(std::uint32_t process, Ino repeated_for) {
  constexpr Duration kKnownFor = 1s;
  const auto pid = static_cast<pid_t>(process);
  // A process that has ended has written its pages back.
  if (pid > 0 && ::kill(pid, 0) != 0 && errno == ESRCH) co_return MappedFiles{.is_complete = true};
  std::string size;
  // This thread reads only the size of a process that waits for the mount. The reader of an exiting process may have
  // to unmap its files, and would wait for this mount.
  if (repeated_for != 0) {
    const auto memory = text_of(proc_path(pid, "statm"));
    size = memory.substr(0, memory.find(' '));
    if (size.empty() || size == "0") co_return MappedFiles{.is_complete = size == "0"};
    if (const auto* known = known_.find({process, repeated_for});
        known != nullptr && known->size == size && runtime_.now() < known->until)
      co_return known->files;
  } else if (pid <= 0) {
    co_return MappedFiles{.is_complete = false};
  }
  const auto files = std::make_shared<MappedFiles>(MappedFiles{.is_complete = false});
  std::function<void()> read = [files, pid, device = device_] {
    if (const auto maps = text_of(proc_path(pid, "maps")); !maps.empty()) *files = parse_mappings(maps, device);
  };
  co_await apart_(std::move(read));
  if (repeated_for != 0) known_.put({process, repeated_for}, {std::move(size), runtime_.now() + kKnownFor, *files});
  co_return *files;
}

awaitable<MappedFiles> ProcessMappings::find(std::vector<std::uint32_t> processes, Ino repeated_for) {
  MappedFiles all;
  for (const auto process : processes) {
    auto files = co_await find_one(process, repeated_for);
    all.shared.merge(files.shared);
    all.writable.merge(files.writable);
    all.is_complete = all.is_complete && files.is_complete;
  }
  co_return all;
}

}  // namespace chordfs::mount
