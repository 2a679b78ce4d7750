#pragma once
// A Transport lets a call outlast its timeout while the peer keeps acknowledging its payload.

#include <string_view>

#include "proto/base/clock.h"

namespace chordfs {

/// An upload is slow after this time. In a LAN, TCP has found by then that a dead peer acknowledges nothing.
inline constexpr Duration kUploadSlowAfter = 300ms;
/// This counter in Counts keeps rising during a slow upload, so a program can tell a slow link from a dead one.
inline constexpr std::string_view kSlowUploadWaits = "waits for slow uploads";

}  // namespace chordfs
