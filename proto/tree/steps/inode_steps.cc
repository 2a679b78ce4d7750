// Steps on inodes as such: to create, name, unname and move them. They lock the inode, so that a prepared one holds.
#include <algorithm>

#include "proto/tree/data/cuts.h"
#include "proto/tree/lifetime/trash.h"
#include "proto/tree/names/inode_names.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/steps/steps.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"

namespace chordfs::tree {

namespace {
Outcome check_new(const wire::Inode& inode, std::uint32_t level) {
  const auto& attr = inode.attr();
  if (attr.type() == wire::FILE_NONE || !wire::FileType_IsValid(attr.type()))
    return refusal(Errc::invalid, "malformed request: the new inode has no file type");
  bool is_link = attr.type() == wire::FILE_SYMLINK;
  if (inode.target().size() > kSymlinkBytesMax)
    return refusal(Errc::name_too_long, "the target of the symbolic link exceeds 4095 bytes");
  if (is_link == inode.target().empty())
    return refusal(Errc::invalid, "malformed request: a symbolic link needs a target, and other files have none");
  bool has_data = attr.size() > 0 || !inode.inline_data().empty();
  if (has_data && attr.type() != wire::FILE_REGULAR && !is_link)
    return refusal(Errc::invalid, "malformed request: only a regular file can be created with contents");
  if (inode.inline_data().size() > (is_link ? 0 : std::min(kInlineBytesMax, attr.size())))
    return refusal(Errc::invalid, "malformed request: the new file's contents exceed its size");
  if (attr.type() == wire::FILE_DIRECTORY ? attr.nlink() != 2 : attr.nlink() > kLinksMax)
    return refusal(Errc::invalid, "malformed request: the new inode has a wrong link count");
  if (attr.size() > kFileBytesMax) return refusal(Errc::file_too_large, "the new file's size exceeds 2^63 bytes");
  return check_xattrs(inode, level);
}

/// What only the arc may say of an inode.
void clear_books(wire::Inode& inode) {
  inode.clear_below();
  inode.clear_kept_since();
  inode.clear_kept_names();
  inode.mutable_attr()->clear_name_hash();
  inode.mutable_attr()->clear_quota();
  inode.mutable_attr()->clear_has_snapshots();
}
}  // namespace

Outcome StepRunner::create_inode(const wire::CreateInode& step) {
  const auto& given = step.inode();
  auto ino = given.attr().ino();
  if (ino == 0 || !state_.own_arc().is_home_of(ino))
    return refusal(Errc::invalid, "malformed request: the inode number belongs to another arc");
  TRY_VOID(check_new(given, state_.level()));
  TRY_VOID(check_unlocked(ino));
  if (state_.bare_inode(ino)) return refusal(Errc::exists, "the inode number is already in use");

  auto inode = given;
  auto* attr = inode.mutable_attr();
  attr->set_mode(attr->mode() & 07777);
  // The answer to the Prepare has told the session the inode's times: they must stay.
  const auto now = locks_ == Locks::own ? attr->ctime() : state_.now();
  attr->set_atime(now);
  attr->set_mtime(now);
  attr->set_ctime(now);
  attr->set_version(1);
  const bool may_be_synchronous =
      attr->type() == wire::FILE_DIRECTORY && supports(state_.level(), feature::kAnyDelegation);
  attr->set_flags(attr->flags() & (kFlagsInherited | (may_be_synchronous ? kFlagDirSync : 0)));
  attr->set_allocated(inode.inline_data().size());
  attr->set_writer(0);
  note_xattrs(inode);
  if (attr->type() == wire::FILE_SYMLINK) attr->set_size(inode.target().size());
  if (attr->nlink() == 0) state_.add_orphan(ino);
  if (supports(state_.level(), feature::kAccounting)) clear_books(inode);
  if (supports(state_.level(), feature::kMirrors)) attr->clear_read_only();
  if (supports(state_.level(), feature::kStorageClasses)) {
    attr->clear_is_class_root();
    inode.clear_class_bytes();
  }
  if (state_.keeps_books()) inode.set_born_after(state_.last_cut());
  if (supports(state_.level(), feature::kRemovalOrigin)) attr->set_born(state_.next_moment());
  if (supports(state_.level(), feature::kUnnamedFiles)) inode.set_linkable(given.linkable() && attr->nlink() == 0);
  if (supports(state_.level(), feature::kPreallocation)) {
    attr->clear_preallocated();
    attr->clear_unwritten();
  }
  if (supports(state_.level(), feature::kChangeCounters)) {
    inode.clear_counted_from();
    inode.clear_counters();
  }
  state_.create_inode(std::move(inode));
  if (given.attr().nlink() > 0) add_name(state_, *state_.bare_inode(ino), step.place());
  if (given.attr().type() == wire::FILE_REGULAR) wrote(*state_.bare_inode(ino), step.goes_on());
  return {};
}

Outcome StepRunner::check_unlocked(std::uint64_t ino) {
  if (locks_ == Locks::foreign)
    if (auto lock = inode_lock(state_.records(), ino)) return locked_by(lock->holder);
  return {};
}

Outcome StepRunner::check_named(std::uint64_t ino) {
  TRY_VOID(check_unlocked(ino));
  const auto* inode = state_.bare_inode(ino);
  if (!inode || inode->attr().nlink() == 0)
    return refusal(Errc::not_found, "the file was deleted, so it cannot get a new link");
  return check_delegation(ino);
}

Outcome StepRunner::revive(const wire::LinkInode& step) {
  TRY_VOID(check_unlocked(step.ino()));
  auto& inode = *state_.bare_inode(step.ino());
  if (inode.kept_since() == 0) return refusal(Errc::not_found, "the file is no longer in the trash");
  if (step.place().dir() == 0) return refusal(Errc::invalid, "malformed request: a file that is restored needs a name");
  TRY_VOID(check_delegation(step.ino()));
  stop_keeping(state_, inode);
  if (Cuts::of(state_.records(), step.ino()).empty()) state_.erase_orphan(step.ino());
  auto& attr = *inode.mutable_attr();
  attr.set_nlink(attr.type() == wire::FILE_DIRECTORY ? 2 : 1);
  if (attr.type() == wire::FILE_DIRECTORY) {
    attr.set_revivals(attr.revivals() + 1);
    inode.set_was_partitioned(inode.was_partitioned() || inode.partitioned());
    inode.clear_partitioned();
    // A mount that owned the directory forgot it with its removal.
    state_.set_writer(inode, 0);
  }
  add_name(state_, inode, step.place());
  state_.changed(inode, state_.now());
  return {};
}

Outcome StepRunner::link_inode(const wire::LinkInode& step) {
  if (auto* kept = step.revives() && state_.keeps_books() ? state_.bare_inode(step.ino()) : nullptr) {
    if (kept->kept_names() > 0) kept->set_kept_names(kept->kept_names() - 1);
    if (kept->attr().nlink() == 0) return revive(step);
  }
  const auto* found = supports(state_.level(), feature::kUnnamedFiles) ? state_.bare_inode(step.ino()) : nullptr;
  const bool is_first_name = found != nullptr && found->linkable();
  TRY_VOID(is_first_name ? check_unlocked(step.ino()) : check_named(step.ino()));
  auto& inode = *state_.bare_inode(step.ino());
  auto* attr = inode.mutable_attr();
  if (attr->type() == wire::FILE_DIRECTORY) return refusal(Errc::not_permitted, "a directory cannot have hard links");
  if (!step.repairs() || !supports(state_.level(), feature::kLinkRepairs)) {
    TRY_VOID(check_flags(step.ino(), kFlagsSticking));
  } else if (has_name(state_.records(), *attr, step.place())) {
    return refusal(Errc::stale, "the file has this name already");
  }
  if (attr->nlink() >= kLinksMax) return refusal(Errc::too_many_links, "65000 names");
  if (is_first_name) inode.clear_linkable();
  if (is_first_name && Cuts::of(state_.records(), step.ino()).empty()) state_.erase_orphan(step.ino());
  attr->set_nlink(attr->nlink() + 1);
  add_name(state_, inode, step.place());
  state_.changed(inode, state_.now());
  return {};
}

Outcome StepRunner::check_removable(const wire::UnlinkInode& step) {
  TRY_VOID(check_named(step.ino()));
  TRY_VOID(check_flags(step.ino(), kFlagsSticking));
  bool is_directory = state_.bare_inode(step.ino())->attr().type() == wire::FILE_DIRECTORY;
  if (step.kind() == wire::UnlinkInode::MUST_BE_DIRECTORY && !is_directory)
    return refusal(Errc::not_directory, "not a directory");
  if (step.kind() == wire::UnlinkInode::MUST_NOT_BE_DIRECTORY && is_directory)
    return refusal(Errc::is_directory, "a directory");
  if (!is_directory) return {};
  if (step.ino() == kRootIno) return refusal(Errc::not_permitted, "the root directory cannot be removed");
  if (supports(state_.level(), feature::kSnapshots) && state_.bare_inode(step.ino())->attr().has_snapshots())
    return refusal(Errc::not_empty, "the directory has snapshots");
  if (locks_ == Locks::foreign)
    if (auto holder = entry_lock_within(state_.records(), step.ino(), 0, kNameHashMax)) return locked_by(*holder);
  TRY_VOID(check_partitions(step.ino(), step.partitions()));
  if (state_.has_entries(step.ino())) return refusal(Errc::not_empty, "the directory is not empty");
  return {};
}

Outcome StepRunner::unlink_inode(const wire::UnlinkInode& step) {
  TRY_VOID(check_removable(step));
  auto& inode = *state_.bare_inode(step.ino());
  auto* attr = inode.mutable_attr();
  attr->set_nlink(attr->type() == wire::FILE_DIRECTORY ? 0 : attr->nlink() - 1);
  remove_name(state_, inode, step.place());
  if (step.kept()) keep_inode(state_, inode, step.place().dir());
  state_.changed(inode, state_.now());
  if (attr->nlink() == 0) state_.add_orphan(step.ino());
  if (!inode.partitioned()) return {};
  for (const auto& partition : noted_partitions(state_.records(), step.ino()))
    state_.records().erase(noted_partition_key(step.ino(), partition.from));
  return {};
}

Outcome StepRunner::moved_inode(const wire::MovedInode& step) {
  TRY_VOID(check_named(step.ino()));
  auto& inode = *state_.bare_inode(step.ino());
  auto* attr = inode.mutable_attr();
  if (!step.repairs() || !supports(state_.level(), feature::kLinkRepairs)) {
    TRY_VOID(check_flags(step.ino(), kFlagsSticking));
  } else if (!has_name(state_.records(), *attr, step.from())) {
    return refusal(Errc::stale, "the file no longer has this name");
  }
  move_name(state_, inode, step.from(), step.to());
  if (attr->type() == wire::FILE_DIRECTORY && step.parent() != 0) attr->set_parent(step.parent());
  state_.changed(inode, state_.now());
  return {};
}

/// An entry without its inode, as `chordfs recover` may leave one, must not hold up the walk.
Outcome StepRunner::name_inode(const wire::NameInode& step) {
  TRY_VOID(check_unlocked(step.ino()));
  auto* inode = state_.bare_inode(step.ino());
  if (inode && inode->attr().nlink() > 0) add_name(state_, *inode, step.place());
  return {};
}

}  // namespace chordfs::tree
