#pragma once
// Finds the files that processes have mapped, in /proc.

#include <cstdint>
#include <string_view>
#include <vector>

#include "fuse/fs/locks/mapped_files.h"

namespace chordfs::mount {

/// Adds the shared, writable mappings in the text of /proc/PID/maps. `device` is the mount's "MAJOR:MINOR".
void add_mapped_files(std::string_view maps, std::string_view device, MappedFiles& files);
/// Not for the event loop: it waits while a page fault of such a process waits for this mount.
MappedFiles files_mapped_by(const std::vector<std::uint32_t>& processes, std::string_view device);

}  // namespace chordfs::mount
