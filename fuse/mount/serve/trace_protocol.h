#pragma once
// How `chordfs trace` talks to a mount. It uses a LocalSocket, because a file in the mount could not be opened in an
// outage, and would keep the mount busy. The mount sends one JSON object on each line, whose "type" is:
//
//   begin, refused   the first line; a refusal has a "reason"
//   call, waiting    a call that was answered, or is not yet; `chordfs trace --help` lists the fields
//   dropped          so many "calls" are missing here
//   end              the last line, at the unmount or after the tracer has shut down its sending side

#include <string>
#include <string_view>

namespace chordfs::mount {

/// `device` is the mount's "MAJOR:MINOR". A random number follows, so that no other user can take the name first.
inline std::string trace_socket_prefix(std::string_view device) {
  return "chordfs-trace/" + std::string(device) + "/";
}

}  // namespace chordfs::mount
