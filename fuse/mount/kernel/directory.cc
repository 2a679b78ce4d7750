#include "fuse/mount/kernel/directory.h"

#include <algorithm>

#include "fuse/fs/cache/lookups.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/kernel/libfuse.h"

namespace chordfs::mount {

namespace {

/// fuse_direntplus with a name of up to 8 bytes: how many entries a buffer holds at most.
constexpr std::size_t kEntryWithAttributesBytes = 160;

DirectoryEntry dot(std::string_view name, Ino ino, std::uint64_t cookie) {
  return {.name = std::string(name), .ino = ino, .type = wire::FILE_DIRECTORY, .cookie = cookie, .attr = {}};
}

std::size_t entries_max(Listing listing, std::size_t bytes_max) {
  if (listing == Listing::names) return SIZE_MAX;
  return std::clamp<std::size_t>(bytes_max / kEntryWithAttributesBytes, 1, kDirEntriesPerPageMax);
}

}  // namespace

bool EntryBuffer::add(const DirectoryEntry& entry, Duration ttl, Ino st_ino) {
  fuse_entry_param param{};
  if (listing_ == Listing::attributes && entry.attr) param = entry_of(*entry.attr, ttl);
  // Node id 0 (no attributes) tells the kernel that this entry is a name only. d_ino and d_type come from `attr`.
  param.attr.st_ino = st_ino != 0 ? st_ino : entry.ino;
  param.attr.st_mode = type_bits(entry.type);
  if (param.ino != 0) param.attr.st_mode |= entry.attr->mode() & 07777;

  auto cookie = static_cast<off_t>(entry.cookie);
  auto put = [&](char* to, std::size_t room) {
    // The request is not used by libfuse.
    return listing_ == Listing::names ? fuse_add_direntry(nullptr, to, room, entry.name.c_str(), &param.attr, cookie)
                                      : fuse_add_direntry_plus(nullptr, to, room, entry.name.c_str(), &param, cookie);
  };
  auto needed = put(nullptr, 0);
  auto used = bytes_.size();
  if (used + needed > bytes_max_) return false;
  bytes_.resize(used + needed);
  put(bytes_.data() + used, needed);
  return true;
}

awaitable<Result<std::string>> Directory::read(Listing listing, std::uint64_t cookie, std::size_t bytes_max,
                                               bool looked_up) {
  EntryBuffer out(listing, bytes_max);
  if (cookie == kCookieStart) {
    page_valid_ = false;
    end_after_.reset();
    if (!out.add(dot(".", files_.st_ino_of(ino_), kCookieSelf))) co_return std::move(out).take();
    cookie = kCookieSelf;
  }
  if (cookie == kCookieSelf) {
    CO_TRY(wire::Attr self, co_await files_.get_attributes(ino_));
    const auto parent = self.parent() != 0 && ino_ != top_ ? self.parent() : ino_;
    if (!out.add(dot("..", files_.st_ino_of(parent), kCookieParent))) co_return std::move(out).take();
    cookie = kCookieParent;
  }
  if (cookie == kCookieParent) cookie = 0;  // FileSystem's own start.
  if (end_after_ == cookie) {
    // A handle may stay open for long, and a page takes up to 3 MB.
    page_ = std::vector<DirectoryEntry>();
    page_valid_ = false;
    co_return std::move(out).take();
  }

  auto at = listing == Listing::names ? position_after(cookie) : std::nullopt;
  if (!at) {
    CO_TRY_VOID(co_await read_page(listing, cookie, bytes_max, looked_up));
    at = 0;
  }
  // A smaller size must reach the kernel under the inode's lock (page_cache/kernel_sizes.h), and the attributes of an
  // open file must not outlast a recall (ShownAs).
  for (auto& entry : page_)
    if (listing == Listing::attributes && entry.attr &&
        (is_guarded_ || files_.open_state(entry.ino) || (needs_lookup_ && needs_lookup_(entry))))
      entry.attr.reset();
  const auto ttl = [&](const DirectoryEntry& entry) {
    return listing == Listing::attributes && entry.attr ? files_.entry_timeout(*entry.attr, ino_, entry.name)
                                                        : Duration();
  };
  while (*at < page_.size() && out.add(page_[*at], ttl(page_[*at]), files_.st_ino_of(page_[*at].ino))) ++*at;
  co_return std::move(out).take();
}

awaitable<Result<void>> Directory::read_page(Listing listing, std::uint64_t cookie, std::size_t bytes_max,
                                             bool looked_up) {
  // One call of a program may read beyond the first page, which has attributes, before it looks anything up.
  const bool plus = listing == Listing::attributes || looked_up || !page_valid_;
  // Attributes cost several times as much as names, so only a few are fetched on a guess. The kernel guesses too, for
  // the first page, and newer ones have room for thousands of entries there.
  const bool is_guess = plus && !looked_up && (listing == Listing::names || cookie == 0);
  const auto entries = std::min<std::size_t>(entries_max(listing, bytes_max), is_guess ? fs::kEntriesFirst : SIZE_MAX);
  CO_TRY(page_, co_await files_.read_directory(ino_, cookie, entries, plus));
  page_after_ = cookie;
  if (page_.empty() || page_.back().last) end_after_ = page_.empty() ? cookie : page_.back().cookie;
  // Attributes serve only the call that they were fetched for: the kernel takes them as newer than any write that
  // ended before the call began, and would shrink a file that is being appended to.
  page_valid_ = listing == Listing::names;
  co_return Result<void>();
}

std::optional<std::size_t> Directory::position_after(std::uint64_t cookie) const {
  if (!page_valid_) return {};
  if (cookie == page_after_) return 0;
  auto last = std::ranges::find(page_, cookie, &DirectoryEntry::cookie);
  // After the last one comes another page.
  if (last == page_.end() || last + 1 == page_.end()) return {};
  return last - page_.begin() + 1;
}

}  // namespace chordfs::mount
