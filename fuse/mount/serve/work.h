#pragma once
// What this mount tells the ring of its work, so that people see it beside that of the nodes. Pure.

#include <string>
#include <string_view>

#include "proto/base/counts.h"
#include "proto/wire/work.pb.h"

namespace chordfs::mount {

/// In Counts.
inline constexpr std::string_view kBytesRead = "bytes read by programs", kBytesWritten = "bytes written by programs";

wire::MountWork work_of(Counts& counts, std::string name);

}  // namespace chordfs::mount
