#include "proto/tree/names/replay.h"

#include <string>

#include "proto/base/bytes.h"
#include "proto/wire/posix/xattrs.h"

namespace chordfs::tree {

namespace {
template <class Setting>
void add_owner_and_mode(std::string& fields, const Setting& set, const wire::Attr& attr) {
  if (set.has_mode()) append_u32(fields, attr.mode());
  if (set.has_uid()) append_u32(fields, attr.uid());
  if (set.has_gid()) append_u32(fields, attr.gid());
}

bool depends_on_contents(const wire::Step& step) {
  const auto& set = step.set_attr();
  // An append goes behind whatever others have written.
  if (step.has_commit()) return !step.commit().has_append_at();
  return step.has_allocate() || step.has_unlink() || step.has_moved() || set.has_size() || set.has_mtime();
}
}  // namespace

std::optional<std::uint32_t> overwritten_by(const wire::Step& step, const wire::Inode& inode) {
  const auto& attr = inode.attr();
  std::string fields;
  if (attr.type() == wire::FILE_REGULAR && depends_on_contents(step)) {
    append_u64(fields, static_cast<std::uint64_t>(attr.mtime()));
    append_u64(fields, attr.size());
  }
  add_owner_and_mode(fields, step.set_attr(), attr);
  add_owner_and_mode(fields, step.commit(), attr);
  if (step.set_attr().has_flags()) append_u32(fields, attr.flags());
  if (step.has_set_xattr() || step.has_remove_xattr()) {
    const auto found =
        find_xattr(inode.xattrs(), step.has_set_xattr() ? step.set_xattr().name() : step.remove_xattr().name());
    fields += found == inode.xattrs().end() ? "-" : "+" + found->value();
  }
  return fields.empty() ? std::nullopt : std::optional(crc32c(fields));
}

}  // namespace chordfs::tree
