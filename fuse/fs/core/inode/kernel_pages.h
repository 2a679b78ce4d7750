#pragma once
// KernelPages: what the kernel has cached of one file's contents, and what this mount owes for it: the pages must go
// before another mount changes the file. Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <utility>

#include "proto/base/task.h"

namespace chordfs::fs {

class KernelPages {
 public:
  /// `version`: the version of the file that the kernel's pages from an earlier open show; 0: it has none.
  explicit KernelPages(std::uint64_t version = 0) : version_(version) {}

  std::uint64_t version() const { return version_; }
  /// The file is at this version. True: the kernel's pages show it. False: they are old, and the caller has them
  /// dropped.
  bool seen_at(std::uint64_t version) { return std::exchange(version_, version) == version; }
  /// A change by this mount has made this version. It came through the kernel, so pages that were right still are.
  void changed_here(std::uint64_t made) {
    if (version_ + 1 == made) version_ = made;
  }
  /// The pages show bytes at a place where the file does not have them.
  void are_wrong() { version_ = 0; }

  /// The stamp of the lease under which the kernel has them; 0: they are retained, or it should have none.
  std::uint64_t lease() const { return lease_; }
  void keep_under(std::uint64_t lease) {
    lease_ = lease;
    retained_ = 0;
  }
  /// Their lease has ended at this version, but the pages stay until it is known whether the file has changed.
  void retain(std::uint64_t version) {
    lease_ = 0;
    retained_ = version;
  }
  /// Returns that version, or 0.
  std::uint64_t retained() const { return retained_; }

  /// Another mount changes the file. A read that is under way fills pages with what may be old by then: its caller
  /// compares recalls() before and after.
  void recalled(Time waits_until = {}) {
    ++recalls_;
    recall_waits_until_ = waits_until;
  }
  std::uint64_t recalls() const { return recalls_; }

  /// While recalls are not answered yet, this is the stamp of the lease that they will return. Otherwise it is 0.
  std::uint64_t recalled_lease() const { return recalled_lease_; }
  void recall_begins() {
    if (open_recalls_++ == 0) recalled_lease_ = lease_;
  }
  void recall_ends() {
    if (--open_recalls_ == 0) recalled_lease_ = 0;
  }

  /// The last recall drops the pages only after the leased reads have ended, or at this time.
  Time recall_waits_until() const { return recall_waits_until_; }
  void stop_waiting() { recall_waits_until_ = {}; }
  void leased_read_begins() { ++leased_reads_; }
  void leased_read_ends() {
    if (--leased_reads_ == 0) reads_ended_.notify_all();
  }
  bool has_leased_reads() const { return leased_reads_ > 0; }
  Signal& reads_ended() { return reads_ended_; }

 private:
  std::uint64_t version_;
  std::uint64_t lease_ = 0;
  std::uint64_t recalled_lease_ = 0;
  std::uint64_t retained_ = 0;
  std::uint64_t recalls_ = 0;
  Time recall_waits_until_{};
  int open_recalls_ = 0;
  int leased_reads_ = 0;
  Signal reads_ended_;
};

}  // namespace chordfs::fs
