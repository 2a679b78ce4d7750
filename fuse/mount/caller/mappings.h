#pragma once
// ProcessMappings finds in /proc which files processes have mapped. A list can have thousands of lines, so for
// repeated unlocks of one file it is read again only if the address space has changed its size, or after a second.
//
// Owner: Session. Thread: the Runtime's. Limits: kProcessesMax lists are kept.

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fuse/fs/locks/mapped_files.h"
#include "proto/base/lru.h"

namespace chordfs::mount {

/// Returns the shared mappings in the text of /proc/PID/maps. `device` is the mount's "MAJOR:MINOR".
MappedFiles parse_mappings(std::string_view maps, std::string_view device);

class ProcessMappings {
 public:
  /// `apart` runs a function on another thread. The list waits while a page fault of its process waits for this mount.
  using Apart = std::function<awaitable<void>(std::function<void()>)>;
  ProcessMappings(Runtime& runtime, std::string device, Apart apart)
      : runtime_(runtime), device_(std::move(device)), apart_(std::move(apart)) {}

  awaitable<MappedFiles> find(std::vector<std::uint32_t> processes, Ino repeated_for);

 private:
  struct Known {
    std::string size;
    Time until;
    MappedFiles files;
  };
  static constexpr std::size_t kProcessesMax = 1024;

  awaitable<MappedFiles> find_one(std::uint32_t process, Ino repeated_for);

  Runtime& runtime_;
  const std::string device_;
  const Apart apart_;
  Lru<std::pair<std::uint32_t, Ino>, Known> known_{kProcessesMax};
};

}  // namespace chordfs::mount
