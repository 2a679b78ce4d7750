#pragma once
// The mount starts threads while it serves. At its limit of tasks or memory it waits for one, because a worker that
// aborted could not be replaced either. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <optional>
#include <thread>

#include "proto/base/runtime.h"
#include "proto/base/task.h"

namespace chordfs::mount {

inline constexpr Duration kStartThreadAgainAfter = 100ms;

/// Only the failure of a first attempt is logged.
enum class Attempt : std::uint8_t { first, repeated };
/// The thread has all signals blocked from its start.
std::optional<std::thread> try_to_start_thread(const std::function<void()>& work, Attempt attempt);

/// Runs `work` on a thread of its own. Needed for calls in which the kernel waits for a lock: its holder may be waiting
/// for an answer of this mount, which only the Runtime's thread can give.
awaitable<void> apart(Runtime& runtime, std::function<void()> work);

}  // namespace chordfs::mount
