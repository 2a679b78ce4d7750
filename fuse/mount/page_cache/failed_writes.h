#pragma once
// When a direct or asynchronous write beyond the end of a file fails, the kernel truncates the file to the size that it
// has cached (fuse_direct_IO). That would destroy what other hosts have written since. The request looks like that of
// ftruncate(2), so FailedWrites remembers after which writes it may come.
//
// Owner: Operations. Thread: the Runtime's.

#include <map>
#include <set>

#include "fuse/fs/ino.h"
#include "proto/base/runtime.h"

namespace chordfs::mount {

class FailedWrites {
 public:
  explicit FailedWrites(Runtime& runtime) : runtime_(runtime) {}

  void begin(Handle handle) { writing_.insert(handle); }
  void end(Handle handle, bool has_succeeded) {
    writing_.erase(writing_.find(handle));
    if (!has_succeeded) failed_at_[handle] = runtime_.now();
  }
  /// Returns true if a truncation through this handle may be the kernel's. That comes once for a failure.
  bool take(Handle handle) {
    const auto failed = failed_at_.extract(handle);
    // A write that a signal has ended is still served.
    return writing_.contains(handle) || (failed && runtime_.now() < failed.mapped() + kTruncatedWithin);
  }
  void note_written(Handle handle, std::uint64_t offset, std::uint64_t size) {
    auto& run = runs_[handle];
    run = {.begin = offset == run.end ? run.begin : offset, .end = offset + size};
  }
  /// Returns true if the handle's last sequential writes have covered this range, and ended with it.
  bool has_written(Handle handle, std::uint64_t begin, std::uint64_t end) const {
    const auto run = runs_.find(handle);
    return run != runs_.end() && run->second.begin <= begin && run->second.end == end;
  }
  void released(Handle handle) {
    failed_at_.erase(handle);
    runs_.erase(handle);
  }

 private:
  struct Run {
    std::uint64_t begin = 0, end = 0;
  };

  /// The kernel first waits for the other parts of the write.
  static constexpr Duration kTruncatedWithin = 10min;

  Runtime& runtime_;
  std::multiset<Handle> writing_;
  std::map<Handle, Time> failed_at_;
  std::map<Handle, Run> runs_;
};

}  // namespace chordfs::mount
