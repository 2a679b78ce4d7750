#include "daemon/store/files/room_cache.h"

#include <algorithm>

namespace chordfs {

Result<void> RoomCache::check(std::uint64_t bytes, Room purpose, Instant now) {
  if (const std::lock_guard lock(mutex_); now < trusted_until_ && bytes < spare_bytes_) {
    spare_bytes_ -= bytes;
    return {};
  }
  const auto disk = look_(directory_);
  // A disk that cannot be asked reports its own error at the write.
  if (!disk) return {};
  const std::lock_guard lock(mutex_);
  trusted_until_ = now + kTrustedFor;
  spare_bytes_ = disk->free - std::min(disk->free, kept_free(Room::blocks, *disk) + kMarginBytes + bytes);
  return check_room(*disk, bytes, purpose, directory_);
}

}  // namespace chordfs
