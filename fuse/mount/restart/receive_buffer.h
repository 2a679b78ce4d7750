#pragma once
// ReceiveBuffer: where requests are received, and stay until they are answered: in memos, so that the next server finds
// them. Most are answered before the next one is read; the others are copied aside. A large write takes the buffer over
// instead; the next request then gets another, and what was taken comes back when the last Bytes of it is gone.
// Owner: Session. Thread: the Runtime's.
// Limits: kSparesMax buffers of about 1 MiB are kept for reuse.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <unordered_map>
#include <vector>

#include "fuse/mount/kernel/libfuse.h"
#include "fuse/mount/kernel/newer_protocol.h"
#include "fuse/mount/kernel/subtree.h"
#include "fuse/mount/restart/unanswered.h"
#include "proto/base/bytes.h"

namespace chordfs::mount {

inline constexpr unsigned kWriteBytesMax = 1 << 20;
inline constexpr std::size_t kSparesMax = 4;
/// Smaller writes are copied, because one that is taken over holds the whole buffer for as long as it waits.
inline constexpr std::size_t kTakeOverBytesMin = 256U << 10;

/// Buffers that nobody uses just now.
class Spares {
 public:
  explicit Spares(fs::Memos& memos) : memos_(memos) {}
  fs::Memo take();
  void give(fs::Memo buffer);
  std::size_t size() const { return buffers_.size(); }

 private:
  fs::Memos& memos_;
  std::vector<fs::Memo> buffers_;
};

class ReceiveBuffer {
 public:
  enum class Served { one, none, over };

  ReceiveBuffer(fs::Memos& memos, Subtree subtree) : memos_(memos), subtree_(subtree) {}
  ReceiveBuffer(const ReceiveBuffer&) = delete;

  /// Call this before the first request.
  void allow_idmap() { wanted_flags2_ |= kAllowIdmap; }
  /// Takes a request, if there is one, and hands it to its callback. `over`: the session has ended, and `error` says
  /// why (0: it was unmounted).
  Served serve_one(fuse_session* session, int& error);
  /// Hands the kernel's first request to libfuse once more. Until then libfuse sends the kernel no notification.
  void initialise_again(fuse_session* session);
  void serve_again(fuse_session* session, Unanswered requests);

  /// Within a callback: the inode in the request's header. If the request also has a name, this is the directory of
  /// that name.
  std::uint64_t ino() const { return header_.nodeid; }
  /// Within a callback: by which number the kernel knows the request.
  CallNumber number() const { return header_.unique; }
  /// The last request that was served told that the program of another one, of this number, has got a signal. 0: it did
  /// not.
  CallNumber interrupted() const { return interrupted_; }
  /// The last request that was served is one for which a program waits.
  bool was_call() const { return is_call(header_.opcode); }
  /// Within a callback: the bytes of the write that is being handled.
  Bytes written(const fuse_bufvec& vector);
  /// Within a callback: the request is kept until answered() is called.
  void answers_later() { to_keep_ = true; }
  void answered(CallNumber call);
  bool all_answered() const { return waiting_.empty(); }
  std::vector<fuse_in_header> unanswered() const;
  /// Within a callback: the request for attributes wants the reply to a FUSE_STATX.
  bool is_statx() const { return mount::is_statx(header_); }
  /// Returns true if programs can map a file that was opened with FOPEN_DIRECT_IO.
  bool maps_direct_files() const { return maps_direct_files_; }

 private:
  using Text = std::shared_ptr<const fs::Memo>;
  Text new_buffer();
  void serve(fuse_session* session, const Text& text);

  fs::Memos& memos_;
  const Subtree subtree_;
  std::shared_ptr<Spares> spares_ = std::make_shared<Spares>(memos_);  ///< Shared with every Bytes of a write.
  Text buffer_, init_;
  std::unordered_map<CallNumber, Text> waiting_;
  std::uint32_t wanted_flags2_ = kAllowDirectMappings;
  bool maps_direct_files_ = false;
  // Of the request that is being served, or was last:
  Text text_;
  fuse_in_header header_{};
  CallNumber interrupted_ = 0;
  bool to_keep_ = false;
};

}  // namespace chordfs::mount
