#pragma once
// at_once: the same work for many things, several at a time. Thread: the Runtime's.

#include <cstddef>
#include <functional>

#include "proto/base/result.h"
#include "proto/base/runtime.h"

namespace chordfs {

/// Runs work(0) to work(count − 1), at most `width` at a time, and returns when none runs any more. After the first
/// error no further one begins, and that error is returned. If the caller is cancelled, so is the work.
awaitable<Result<void>> at_once(Runtime& runtime, std::size_t count, std::size_t width,
                                std::function<awaitable<Result<void>>(std::size_t)> work);

}  // namespace chordfs
