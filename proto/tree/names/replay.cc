#include "proto/tree/names/replay.h"

#include <algorithm>
#include <optional>
#include <string>

#include "proto/base/bytes.h"
#include "proto/wire/posix/xattrs.h"
#include "proto/wire/steps.h"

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

/// Returns nothing if the step overwrites no value. Released versions compute the same.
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

/// Returns the fields whose change by another session makes the step a conflict.
Fields guarded_fields(const wire::Step& step, const wire::Attr& attr) {
  auto fields = fields_set_by(step, attr);
  if (step.has_commit()) return Fields().set(field::kContents, fields[field::kContents] && depends_on_contents(step));
  if (attr.type() != wire::FILE_REGULAR) return fields;
  if (step.has_unlink()) fields.set(field::kMtime);
  if (fields[field::kMtime] || step.has_moved()) fields.set(field::kContents);
  return fields;
}

void move_pieces_to_extents(wire::Commit& commit) {
  for (const auto& piece : commit.pieces()) chordfs::add_loose_extents(commit, piece.offset(), piece.data());
  commit.clear_pieces();
}
}  // namespace

void prepare_for_replay(wire::Step& step, const wire::Inode& inode, std::uint64_t session) {
  if (const auto checksum = overwritten_by(step, inode)) step.set_overwrites(*checksum);
  step.set_base_version(base_version(inode, session));
}

bool finds_other_values(const wire::Step& step, const wire::Inode& inode) {
  return step.has_overwrites() && overwritten_by(step, inode) != step.overwrites();
}

bool has_conflict(const wire::Step& step, const wire::Inode& inode, Fields changed) {
  const bool is_uncounted =
      step.has_set_xattr() || step.has_remove_xattr() || counted_from(inode) > step.base_version();
  return (changed & guarded_fields(step, inode.attr())).any() || (is_uncounted && finds_other_values(step, inode));
}

void yield_owner_and_mode(wire::Commit& commit, Fields changed) {
  if (changed[field::kMode]) commit.clear_mode();
  if (changed[field::kUid]) commit.clear_uid();
  if (changed[field::kGid]) commit.clear_gid();
}

void rebase(wire::Commit& commit, const wire::Inode& inode, Fields changed) {
  const auto& attr = inode.attr();
  yield_owner_and_mode(commit, changed);
  if (changed[field::kContents] || (changed[field::kMtime] && commit.size_at_least() == 0))
    commit.set_mtime(attr.mtime());
  // The mount has only predicted these versions.
  if (changed[field::kContents]) commit.clear_alone_since();
  if (changed.any() || commit.copied_at() != attr.version()) {
    commit.mutable_extents()->DeleteSubrange(
        0, static_cast<int>(std::min<std::int64_t>(commit.copies(), commit.extents_size())));
    commit.clear_copies();
  }
  if (changed[field::kContents] || attr.allocated() > inode.inline_data().size()) move_pieces_to_extents(commit);
}

}  // namespace chordfs::tree
