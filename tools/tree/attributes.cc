#include "tools/tree/attributes.h"

#include <string>

#include "proto/wire/posix/acl.h"

namespace chordfs::cli {

namespace {
bool has_same_owner(const wire::Attr& a, const wire::Attr& b) {
  return a.uid() == b.uid() && a.gid() == b.gid();
}

awaitable<Result<void>> lower_mode(FileSystem& files, const wire::Attr& copy, std::uint32_t mode) {
  if (mode != copy.mode() && copy.type() != wire::FILE_SYMLINK)
    CO_TRY_VOID(co_await files.set_attributes(copy.ino(), {.mode = mode}));
  co_return Result<void>();
}
}  // namespace

awaitable<Result<Xattrs>> read_xattrs(FileSystem& files, const wire::Attr& attr) {
  Xattrs all;
  if (attr.no_xattrs()) co_return all;
  CO_TRY(const auto names, co_await files.list_xattrs(attr.ino()));
  for (const auto& name : names) {
    CO_TRY(all[name], co_await files.get_xattr(attr.ino(), name));
  }
  co_return all;
}

awaitable<Result<void>> restrict_to(FileSystem& files, const wire::Attr& copy, Original original) {
  // Only then do the bits of both modes speak of the same users.
  bool is_comparable = has_same_owner(copy, original.attr) && copy.acl() == original.attr.acl();
  if (is_comparable && copy.acl()) {
    CO_TRY(const auto acl, co_await files.get_xattr(copy.ino(), std::string(kAccessAcl)));
    const auto wanted = original.xattrs.find(std::string(kAccessAcl));
    is_comparable = wanted != original.xattrs.end() && wanted->second == acl;
  }
  const auto mode = is_comparable ? copy.mode() & original.attr.mode() : 0;
  co_return co_await lower_mode(files, copy, mode);
}

awaitable<Result<void>> close_to_all(FileSystem& files, const wire::Attr& copy) {
  return lower_mode(files, copy, 0);
}

awaitable<Result<void>> copy_attributes(FileSystem& files, Ino copy, Original original, SetTimes times) {
  const auto& wanted = original.attr;
  CO_TRY(auto now, co_await files.get_attributes(copy));
  // An access control list takes effect at once, so it must find the right owner.
  if (!has_same_owner(now, wanted)) {
    CO_TRY(now, co_await files.set_attributes(copy, {.uid = wanted.uid(), .gid = wanted.gid()}));
  }
  CO_TRY(const auto there, co_await read_xattrs(files, now));
  if (there != original.xattrs) {
    // Old values go first, so that the new ones fit. Without its list, a file would give the mask to its group.
    for (const auto& [name, value] : there) {
      const auto same = original.xattrs.find(name);
      if (same == original.xattrs.end() || (same->second != value && name != kAccessAcl))
        CO_TRY_VOID(co_await files.remove_xattr(copy, name));
    }
    for (const auto& [name, value] : original.xattrs)
      if (const auto same = there.find(name); same == there.end() || same->second != value)
        CO_TRY_VOID(co_await files.set_xattr(copy, name, value, SetXattr::any));
    CO_TRY(now, co_await files.get_attributes(copy));
  }
  if (times == SetTimes::always || now.mode() != wanted.mode() || now.mtime() != wanted.mtime())
    CO_TRY_VOID(
        co_await files.set_attributes(copy, {.mode = wanted.mode(), .atime = wanted.atime(), .mtime = wanted.mtime()}));
  co_return Result<void>();
}

}  // namespace chordfs::cli
