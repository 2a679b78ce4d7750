#pragma once
// A SizeProbe is one attempt to make the kernel fetch a file's size. None of its functions is for the event loop,
// except size() and waits_for_lock(). Owner: KernelSizes.

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "fuse/mount/caller/kernel_file.h"

namespace chordfs::mount {

class SizeProbe {
 public:
  struct Target {
    FileId file;
    /// These are the ways to the file, in the order in which they are tried.
    pid_t caller = 0;
    std::optional<FileHandle> handle;
    std::string alias;
    std::optional<std::uint64_t> size;  ///< A size up to this needs no fetch.
    bool takes_lock = false;            ///< The fetch must hold the inode's lock.
  };
  explicit SizeProbe(Target target) : target_(std::move(target)) {}

  /// Takes a thread of its own, whose descriptors it closes.
  void run();
  /// Returns the kernel's size after run(), or nothing if no way allowed a fetch.
  std::optional<std::uint64_t> size() const { return size_; }
  /// Returns the kernel's size while run() is fetching.
  std::optional<std::uint64_t> peek() const;
  /// Returns true while run() waits for an inode's lock, or for a page once the size is set.
  bool waits_for_lock() const;

 private:
  bool fetch(const KernelFile::Ptr& opened);

  const Target target_;
  std::optional<std::uint64_t> size_;
  std::atomic<pid_t> thread_ = 0;
  std::atomic<int> descriptor_ = -1;  ///< The fetch in progress goes through this.
};

}  // namespace chordfs::mount
