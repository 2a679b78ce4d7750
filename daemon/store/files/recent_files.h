#pragma once
// RecentFiles: files of which a part was read lately stay open, so that the next part can be read from the kernel's
// cache without waking a thread.
// Owner: FileDirectory. Thread: any number at once. Errors: none; what cannot be read here is read by its name.
// It also remembers which files were read whole, because the second such read goes through the page cache.
// Limits: open_max() descriptors, and kWholeReadsMax names.

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/store/files/os_error.h"
#include "proto/base/bytes.h"
#include "proto/base/lru.h"

namespace chordfs {

class RecentFiles {
 public:
  static constexpr std::size_t kWholeReadsMax = 16'384;
  /// Returns a share of the process's descriptors that leaves enough for the other disks of a node.
  static std::size_t open_max();
  /// To copy more would hold up the caller's other work for longer than it takes to wake a thread.
  static constexpr std::size_t kPartBytesMax = 256U << 10;

  /// Reads from a file's start are not: whoever checks a whole file has to find it under its name.
  static bool is_part(std::uint64_t offset, std::size_t size) { return offset > 0 && size <= kPartBytesMax; }

  void keep(const std::string& name, Descriptor file);
  /// Call once the name is gone or stands for another file: an open file keeps its room on the disk.
  void forget(const std::string& name);
  void forget_all();
  /// Returns null unless the file is open here and still has a name.
  std::shared_ptr<const Descriptor> find(const std::string& name);
  /// Exactly these bytes, if the file is open here and they are in the kernel's cache. Otherwise the kernel may begin
  /// to fetch them.
  std::optional<Bytes> read_at_once(const std::string& name, std::uint64_t offset, std::size_t size);

  /// Returns true if the file has been read whole lately.
  bool note_whole_read(std::string_view name);

 private:
  std::mutex mutex_;  ///< It guards both lists.
  Lru<std::string, std::shared_ptr<const Descriptor>> open_{open_max()};
  Lru<std::size_t, bool> read_whole_{kWholeReadsMax};  ///< The keys are hashes of names.
};

}  // namespace chordfs
