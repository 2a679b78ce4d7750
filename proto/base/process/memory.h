#pragma once
// The memory that a program has, and that it has freed and may use again. Only for programs, not for tests: these have
// another allocator.

#include <cstdint>

#include "proto/base/task.h"

namespace chordfs {

/// Each thread that allocates gets an arena of jemalloc, which takes several huge pages. A program whose other threads
/// allocate little defines this function to return true. It is called before any constructor has run.
bool shares_one_arena();

/// Turns huge pages off for this process and its children. They make streams faster, but a heap that is only partly
/// used then takes about 15 MiB more.
void disable_huge_pages();

/// For who reads and writes streams: as long as the program is busy it keeps the memory that it has freed, because the
/// kernel would have to clear each page anew for the next block. It gives the memory back once it has had little to do
/// for a while. Never returns.
awaitable<void> keep_memory_while_busy(Runtime& runtime);

/// Bytes of memory that the program has at the moment; 0 where another allocator is used.
std::uint64_t memory_held();

}  // namespace chordfs
