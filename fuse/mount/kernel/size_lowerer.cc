#include "fuse/mount/kernel/size_lowerer.h"

#include <memory>

#include "fuse/mount/caller/descriptors.h"

namespace chordfs::mount {

/// An invalidation may cross the reply with the attributes too.
static constexpr int kFetchAttempts = 40;

awaitable<void> SizeLowerer::lower(Ino ino, pid_t thread) {
  if (thread == 0 || device_.empty()) co_return;
  const FileId file{device_, files_.st_ino_of(ino)};
  const auto* known = descriptors_.find(ino);
  // The other thread shares the path, because this call may be cancelled.
  const auto path = std::make_shared<std::string>(known != nullptr ? *known : "");
  if (!cached_size(*path, file)) {
    co_await invalidator_.call([=] { *path = find_descriptor(thread, file); });
    descriptors_.put(ino, *path);
  }
  // A raise in flight may have the size from before the truncation.
  co_await invalidator_.wait_for_raise(ino);
  for (int attempt = 0; attempt < kFetchAttempts; ++attempt) {
    const auto state = files_.open_state(ino);
    if (!state || cached_size(*path, file).value_or(0) <= state->size) break;
    co_await invalidator_.call([path] {
      if (!revalidate_attributes(*path)) path->clear();
    });
  }
}

}  // namespace chordfs::mount
