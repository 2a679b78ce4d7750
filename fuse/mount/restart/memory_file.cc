#include "fuse/mount/restart/memory_file.h"

#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

namespace chordfs::mount {

namespace {
constexpr std::uint64_t kBesideCacheBytes = std::uint64_t{1} << 30, kCacheBytesCounted = std::uint64_t{64} << 30;
constexpr std::uint64_t kLargestPageBytes = 64U << 10;
static_assert(sizeof(Control) % alignof(std::uint64_t) == 0 && sizeof(Control) < kLargestPageBytes / 2);

[[noreturn]] void no_memory_file() {
  throw std::system_error(errno, std::generic_category(), "the mount's shared memory (see ulimit -f, -v and -n)");
}

std::uint64_t limit_of(int resource) {
  rlimit limit{};
  getrlimit(resource, &limit);
  return limit.rlim_cur;
}
}  // namespace

MemoryFile MemoryFile::create(std::uint64_t cache_bytes) {
  const auto wanted = 2 * std::min(cache_bytes, kCacheBytesCounted) + kBesideCacheBytes;
  const auto bytes = std::min({wanted, limit_of(RLIMIT_FSIZE), limit_of(RLIMIT_AS) / 8});
  const int descriptor = memfd_create("chordfs-mount", MFD_CLOEXEC);
  if (descriptor < 0 || ftruncate(descriptor, static_cast<off_t>(bytes - bytes % kLargestPageBytes)) != 0)
    no_memory_file();
  return MemoryFile(descriptor);
}

MemoryFile::MemoryFile(int descriptor) : descriptor_(descriptor) {
  struct stat file{};
  if (fstat(descriptor, &file) != 0) no_memory_file();
  const auto bytes = static_cast<std::size_t>(file.st_size);
  void* memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
  if (memory == MAP_FAILED) no_memory_file();
  memory_ = {static_cast<char*>(memory), bytes};
}

void MemoryFile::release(std::span<char> pages) {
  madvise(pages.data(), pages.size(), MADV_REMOVE);
}

}  // namespace chordfs::mount
