#pragma once
// MemoryFile: the memory that a mount's keeper shares with its servers (KEEPER.md): Control, then the memos. Only pages
// that are used take room. It stays mapped until the process ends, because the kernel reads Control::alive then.
// Errors: std::system_error.

#include <pthread.h>

#include <array>
#include <atomic>
#include <climits>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "proto/id/id.h"

namespace chordfs::mount {

/// Of Control and the memos. A program replaces another only if it can read that one's format.
inline constexpr int kMemoryFormat = 1;

/// Text in shared memory; what is longer than a path is cut.
class SharedText {
 public:
  void set(std::string_view text) { bytes_.at(text.copy(bytes_.data(), bytes_.size() - 1)) = '\0'; }
  std::string get() const { return bytes_.data(); }

 private:
  std::array<char, PATH_MAX> bytes_;
};

/// What keeper and server tell each other. The keeper uses it only while no server runs.
struct Control {
  enum class State : std::uint32_t {
    young,
    settled,  ///< The server has served for a while: it is not one of a series that crashes at once.
    replace,  ///< It has ended so that the keeper becomes the program that is installed now.
    ended,    ///< The mount is over.
  };
  /// The server's first thread holds it. That tells of its death at once, while waitpid(2) may not return before the
  /// next server has answered a request for which another of its threads waits.
  pthread_mutex_t alive;
  std::atomic<State> state;
  std::uint32_t crashes;  ///< Of the last servers, one soon after the other.
  std::uint64_t replacing_call;
  Uuid ring;
  SharedText mount_point, device, log_file, process_name, why_not_replaced;
};

class MemoryFile {
 public:
  /// Large enough for a mount with such a cache, and for millions of open files.
  static MemoryFile create(std::uint64_t cache_bytes);
  /// Maps one that exists.
  explicit MemoryFile(int descriptor);

  int descriptor() const { return descriptor_; }
  Control& control() const { return *reinterpret_cast<Control*>(memory_.data()); }
  std::span<char> for_memos() const { return memory_.subspan(sizeof(Control)); }
  /// Gives these pages back to the machine.
  static void release(std::span<char> pages);

 private:
  int descriptor_;
  std::span<char> memory_;
};

}  // namespace chordfs::mount
