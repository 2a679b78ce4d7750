#include "tools/tree/attributes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "fuse/fs/core/transactions.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/names.h"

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

/// A partition reports its last change later, and by its own clock. Setting the directory's mtime as of the latest of
/// these times keeps all such notes from moving it again. Returns false if there can be none.
awaitable<Result<bool>> outdate_partition_notes(Client& client, Ino dir) {
  wire::Query query;
  query.mutable_read_partitions()->set_dir(dir);
  const auto listed = co_await client.query(client.arc_of_ino(dir), query);
  // The arc does not know a directory that is still in the journal.
  if (removed_meanwhile(listed.code())) co_return false;
  CO_TRY_VOID(listed);
  wire::Step step;
  query.mutable_find_partitions()->set_dir(dir);
  for (const auto from : listed->partitions()) {
    CO_TRY(const auto found, co_await client.query(arc_of_partition(client.arcs(), dir, from), query));
    for (const auto& note : found.notes()) step.set_at(std::max(step.at(), note.changed()));
  }
  if (step.at() == 0) co_return false;
  step.mutable_set_attr()->set_ino(dir);
  step.mutable_set_attr()->set_mtime(step.at());
  CO_TRY_VOID(co_await client.confirm_session());
  CO_TRY_VOID(co_await client.transact(fs::transaction_of(client, dir, std::move(step))));
  co_return true;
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

awaitable<Result<void>> copy_attributes(FileSystem& files, Ino copy, Original original, Clocks clocks) {
  const auto& wanted = original.attr;
  bool is_split = false;
  if (clocks == Clocks::may_differ && wanted.type() == wire::FILE_DIRECTORY) {
    CO_TRY(is_split, co_await outdate_partition_notes(files.client(), copy));
  }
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
  if (is_split || now.mode() != wanted.mode() || now.mtime() != wanted.mtime())
    CO_TRY_VOID(
        co_await files.set_attributes(copy, {.mode = wanted.mode(), .atime = wanted.atime(), .mtime = wanted.mtime()}));
  co_return Result<void>();
}

}  // namespace chordfs::cli
