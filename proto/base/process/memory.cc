#include "proto/base/process/memory.h"

#include <fmt/format.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/resource.h>

// What jemalloc reads of a program that is linked with it, before main().

// Blocks come and go by the megabyte. Memory for them is to be kept for the next ones and to lie in huge pages: else
// the kernel maps and clears each page anew, which took longer than everything else that a mount does to read a file.
extern "C" {
extern const char* malloc_conf;
const char* malloc_conf = "thp:always,oversize_threshold:0";
// Absent under sanitizers.
__attribute__((weak)) int mallctl(const char* name, void* old, size_t* old_size, void* value, size_t size);
}

namespace chordfs {

[[gnu::weak]] bool shares_one_arena() {
  return false;
}

namespace {
void configure_malloc() {
  // With pages of 16 or 64 KiB, as arm64 may have, a huge page takes 32 or 512 MiB and would exceed any memory budget.
  if (getauxval(AT_PAGESZ) > 4096)
    malloc_conf = "thp:never,oversize_threshold:0";
  else if (shares_one_arena())
    malloc_conf = "thp:always,oversize_threshold:0,narenas:1";
}
// A constructor would come too late: those of shared libraries run first, and allocate.
[[gnu::used, gnu::section(".preinit_array")]] constexpr auto kBeforeFirstAllocation = &configure_malloc;

constexpr Duration kLookEvery = 10s;
/// Of a look's time, the part in which an idle program runs at most.
constexpr int kIdleOneIn = 50;

Duration processor_time() {
  rusage used{};
  getrusage(RUSAGE_SELF, &used);
  auto of = [](const timeval& time) {
    return std::chrono::seconds(time.tv_sec) + std::chrono::microseconds(time.tv_usec);
  };
  return of(used.ru_utime) + of(used.ru_stime);
}

/// Otherwise jemalloc gives memory back by itself, also in the middle of a stream.
void keep_memory() {
  if (!mallctl) return;
  ssize_t never = -1;
  mallctl("arenas.dirty_decay_ms", nullptr, nullptr, &never, sizeof never);  // Of arenas that begin from here on.
  unsigned arenas = 0;
  size_t size = sizeof arenas;
  mallctl("arenas.narenas", &arenas, &size, nullptr, 0);
  for (unsigned i = 0; i < arenas; ++i)
    mallctl(fmt::format("arena.{}.dirty_decay_ms", i).c_str(), nullptr, nullptr, &never, sizeof never);
}

void give_back_memory() {
  // Of all arenas: MALLCTL_ARENAS_ALL.
  if (mallctl) mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);
}
}  // namespace

void disable_huge_pages() {
  prctl(PR_SET_THP_DISABLE, 1UL, 0UL, 0UL, 0UL);
}

std::uint64_t memory_held() {
  if (!mallctl) return 0;
  // What jemalloc says of itself is as old as its last epoch.
  std::uint64_t epoch = 1;
  mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);
  size_t bytes = 0, size = sizeof bytes;
  return mallctl("stats.resident", &bytes, &size, nullptr, 0) == 0 ? bytes : 0;
}

awaitable<void> keep_memory_while_busy(Runtime& runtime) {
  keep_memory();
  bool given_back = false;
  for (auto before = processor_time();;) {
    co_await runtime.sleep(kLookEvery);
    const auto now = processor_time();
    const bool idle = now - before < kLookEvery / kIdleOneIn;
    if (idle && !given_back) give_back_memory();
    given_back = idle;
    before = now;
  }
}

}  // namespace chordfs
