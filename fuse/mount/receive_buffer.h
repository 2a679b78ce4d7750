#pragma once
// ReceiveBuffer: where requests are received. A large write takes the memory over instead of copying it; the next
// request then gets other memory, and what was taken comes back when the last Bytes of it is gone.
// Owner: Session. Thread: the Runtime's.
// Limits: kSparesMax pieces of about 1 MiB are kept for reuse; how much unsent writes hold beside them, FileSystem
// limits (CacheSizes::dirty_bytes).

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "fuse/mount/libfuse.h"
#include "proto/base/bytes.h"

namespace chordfs::mount {

inline constexpr std::size_t kSparesMax = 16;
/// Smaller writes are copied, because one that is taken over holds the whole buffer for as long as it is unsent.
inline constexpr std::size_t kTakeOverBytesMin = 256U << 10;

/// Memory that libfuse allocated (only it knows the size) and that nobody uses just now.
class Spares {
 public:
  Spares() = default;
  Spares(const Spares&) = delete;
  ~Spares();
  /// Null if there is none: libfuse allocates then.
  void* take();
  void give(void* memory);

 private:
  std::vector<void*> memory_;
};

class ReceiveBuffer {
 public:
  enum class Served { one, none, over };

  ReceiveBuffer() = default;
  ~ReceiveBuffer();
  ReceiveBuffer(const ReceiveBuffer&) = delete;

  /// Takes a request, if there is one, and hands it to its callback. `over`: the session has ended, and `error` says
  /// why (0: it was unmounted).
  Served serve_one(fuse_session* session, int& error);

  /// Within a callback: the inode in the request's header. If the request also has a name, this is the directory of
  /// that name.
  std::uint64_t ino() const { return ino_; }
  /// Within a callback: by which number the kernel knows the request.
  std::uint64_t number() const { return number_; }
  /// The last request that was served told that the program of another one, of this number, has got a signal. 0: it did
  /// not.
  std::uint64_t interrupted() const { return interrupted_; }
  /// The last request that was served is one for which a program waits.
  bool was_call() const;
  /// Within a callback: the bytes of the write that is being handled.
  Bytes written(const fuse_bufvec& vector);

 private:
  std::shared_ptr<Spares> spares_ = std::make_shared<Spares>();  ///< Shared with every Bytes of a write.
  fuse_buf buffer_{};
  std::uint64_t ino_ = 0, number_ = 0, interrupted_ = 0;
  std::uint32_t opcode_ = 0;
  std::shared_ptr<void> taken_;  ///< Set while a Bytes may refer to the memory.
};

}  // namespace chordfs::mount
