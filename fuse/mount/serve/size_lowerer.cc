#include "fuse/mount/serve/size_lowerer.h"

#include <memory>
#include <optional>

#include "fuse/mount/caller/descriptors.h"

namespace chordfs::mount {

namespace {
/// An invalidation may cross the reply with the attributes too.
constexpr int kFetchAttempts = 40;

struct KernelSize {
  std::string descriptor;
  std::optional<std::uint64_t> bytes;
};
}  // namespace

awaitable<void> SizeLowerer::lower(Ino ino, pid_t thread) {
  auto state = files_.open_state(ino);
  if (!state || thread == 0 || device_.empty()) co_return;
  if (const auto* checked = checked_at_.find(ino); checked != nullptr && *checked == state->generation) co_return;
  const auto turn = co_await fetches_.acquire();
  // A raise in flight may have the size from before the truncation.
  co_await invalidator_.wait_for_raise(ino);
  const FileId file{device_, files_.st_ino_of(ino)};
  // The other thread shares this, because the call may be cancelled.
  const auto size = std::make_shared<KernelSize>();
  for (int attempt = 0; attempt <= kFetchAttempts; ++attempt) {
    const auto generation = state->generation;
    co_await invalidator_.call([=] {
      if (attempt == 0) size->descriptor = find_descriptor(thread, file);
      const bool is_usable = attempt == 0 || revalidate_attributes(size->descriptor);
      size->bytes = is_usable ? cached_size(size->descriptor, file) : std::nullopt;
    });
    state = files_.open_state(ino);
    if (!state || !size->bytes) co_return;
    if (*size->bytes > state->size) continue;
    checked_at_.put(ino, generation);
    co_return;
  }
}

}  // namespace chordfs::mount
