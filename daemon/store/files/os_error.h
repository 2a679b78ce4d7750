#pragma once
// What the operating system refused, as an Error: ENOSPC and EDQUOT are disk_full. A lack of descriptors or
// memory says nothing about the disk, and is busy. All else is io_error. Pure.

#include <string>
#include <string_view>

#include "proto/base/descriptor.h"
#include "proto/base/result.h"

namespace chordfs {

/// "write blocks/ab/12…: No space left on device". `number`: errno at the failure.
Error os_error(int number, std::string_view what);

}  // namespace chordfs
