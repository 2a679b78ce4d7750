#pragma once
// chordfs trace prints the calls that a mount of this machine serves, and sums them up.

#include "tools/cli/frame/subcommand.h"

namespace chordfs::cli {

void add_trace(Program& program);

}  // namespace chordfs::cli
