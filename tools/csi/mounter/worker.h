#pragma once
// What the mounter finds out about its machine through the host's PID and network namespaces. No function waits for a
// mount.

#include <sys/types.h>

#include <string>

namespace chordfs::csi {

bool is_kubelet_running();

/// Returns true if a container has the mount with this device ("MAJOR:MINOR") as a volume, or a process other than
/// `ignored` has a file or its working directory there. So it does if the host's processes cannot be seen.
bool is_in_use(const std::string& device, pid_t ignored);

}  // namespace chordfs::csi
