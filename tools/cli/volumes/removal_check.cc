#include "tools/cli/volumes/removal_check.h"

#include <dirent.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <utility>
#include <vector>

#include "proto/base/descriptor.h"
#include "proto/base/text/words.h"
#include "proto/wire/posix/names.h"
#include "tools/cli/frame/local_file.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
Descriptor open_in(int directory, const std::string& name) {
  return Descriptor(::openat(directory, name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
}

bool has_sticking_flag(const Descriptor& file) {
  long flags = 0;
  return ::ioctl(file.number(), FS_IOC_GETFLAGS, &flags) == 0 && (flags & (FS_IMMUTABLE_FL | FS_APPEND_FL)) != 0;
}

/// Paths may be too long for the kernel, so the walk goes by descriptors. `path_` serves only for messages.
class RemovalCheck {
 public:
  RemovalCheck(std::string volume, std::filesystem::path parent)
      : volume_(std::move(volume)), path_(std::move(parent)) {}

  Result<void> run(const std::string& top) {
    Descriptor parent(::open(path_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!parent.valid()) return failure();
    if (has_sticking_flag(parent)) return refuse_flag();
    levels_.push_back({std::move(parent), {top}});
    while (!levels_.empty()) {
      const auto depth = levels_.size();
      if (auto& names = levels_.back().names; names.empty()) {
        levels_.pop_back();
      } else {
        const auto name = std::move(names.back());
        names.pop_back();
        path_ /= name;
        TRY_VOID(visit(levels_.back().directory.number(), name));
      }
      if (levels_.size() <= depth) path_ = path_.parent_path();
    }
    return {};
  }

 private:
  struct Level {
    Descriptor directory;
    std::vector<std::string> names;  ///< These are still to be visited.
  };

  Error failure() const { return os_error(path_.string(), errno); }
  Error refuse(Errc code, std::string_view why) const {
    return {code, fmt::format("volume {} cannot be removed, because {} {}", volume_, shell_word(path_.string()), why)};
  }
  Error refuse_flag() const {
    return refuse(Errc::not_permitted, "is immutable or append-only: run chattr -ia on it first");
  }

  Result<std::vector<std::string>> list(int directory, const std::string& name) const {
    const std::unique_ptr<DIR, int (*)(DIR*)> stream(
        ::fdopendir(::openat(directory, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)), &::closedir);
    if (!stream) return failure();
    std::vector<std::string> names;
    errno = 0;
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread has this stream.
    while (const auto* entry = ::readdir(stream.get()))
      if (std::string one(std::begin(entry->d_name)); one != "." && one != "..") names.push_back(std::move(one));
    if (errno != 0) return failure();
    return names;
  }

  Result<void> visit(int directory, const std::string& name) {
    struct statx status{};
    if (::statx(directory, name.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE, &status) != 0) return failure();
    if ((status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0)
      return refuse(Errc::busy, "is a mount point: unmount it first");
    if (!S_ISDIR(status.stx_mode) && !S_ISREG(status.stx_mode)) return {};
    auto file = open_in(directory, name);
    if (!file.valid() && errno == EMFILE) return failure();
    if (has_sticking_flag(file)) return refuse_flag();
    if (!S_ISDIR(status.stx_mode)) return {};
    TRY(auto names, list(directory, name));
    // A directory's list of snapshots is not among its entries, unlike an ordinary directory of that name.
    if (const std::string snapshots(kSnapshotsName); std::ranges::count(names, snapshots) == 0)
      if (const auto listed = list(file.number(), snapshots); listed && !listed->empty())
        return refuse(Errc::not_empty, "has snapshots: see `chordfs snapshot ls`");
    levels_.push_back({std::move(file), std::move(names)});
    return {};
  }

  std::string volume_;
  std::filesystem::path path_;
  std::vector<Level> levels_;
};
}  // namespace

Result<void> check_removable(const std::string& volume, const std::filesystem::path& top) {
  return RemovalCheck(volume, top.parent_path()).run(top.filename().string());
}

}  // namespace chordfs::cli
