#include "fuse/fs/entries/plan.h"

#include <fmt/format.h>

#include "fuse/fs/cache/partitions.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

wire::Step& Plan::step(ArcNumber arc) {
  return step_in(transaction_, arc);
}

wire::Step& Plan::step_at(Ino ino) {
  return step(partitions_.client().arc_of_ino(ino));
}

void Plan::insert(const EntryPlace& place, Found what, Ino expected, const wire::Remover* remover) {
  auto& insert = *step(partitions_.arc_of(place)).mutable_insert();
  insert.set_dir(place.dir);
  insert.set_name(place.name);
  insert.set_ino(what.ino);
  insert.set_type(what.type);
  insert.set_expected(expected);
  if (remover && expected != 0) *insert.mutable_kept() = *remover;
}

void Plan::remove(const EntryPlace& place, Ino expected, const wire::Remover* remover) {
  auto& remove = *step(partitions_.arc_of(place)).mutable_remove();
  remove.set_dir(place.dir);
  remove.set_name(place.name);
  remove.set_expected(expected);
  if (remover) *remove.mutable_kept() = *remover;
}

void Plan::create(const EntryPlace& place, wire::Inode inode, bool goes_on) {
  auto ino = inode.attr().ino();
  auto& create = *step_at(ino).mutable_create();
  create.set_goes_on(goes_on);
  *create.mutable_place() = name_place(place.dir, name_hash(place.name));
  *create.mutable_inode() = std::move(inode);
}

void Plan::link(const EntryPlace& place, Ino ino) {
  auto& link = *step_at(ino).mutable_link();
  link.set_ino(ino);
  *link.mutable_place() = name_place(place.dir, name_hash(place.name));
}

void Plan::revive(const EntryPlace& place, const Removed& removed) {
  auto& link = *step_at(removed.what.ino()).mutable_link();
  link.set_ino(removed.what.ino());
  link.set_revives(true);
  *link.mutable_place() = name_place(place.dir, name_hash(place.name));
  auto& forget = *step(removed.arc).mutable_forget_removal();
  forget.set_dir(removed.dir);
  forget.set_name(removed.what.name());
  forget.set_at(removed.what.at());
}

void Plan::unlink(const EntryPlace& place, Ino ino, wire::UnlinkInode::Kind kind) {
  const auto partitions = partitions_.all(ino);
  for (const auto& partition : partitions) {
    auto& remove = *step(partition.arc).mutable_remove_partition();
    remove.set_dir(ino);
    remove.set_from(partition.from);
    remove.set_end(partition.end);
  }
  auto& unlink = *step_at(ino).mutable_unlink();
  unlink.set_partitions(static_cast<std::uint32_t>(partitions.size()));
  unlink.set_ino(ino);
  unlink.set_kind(kind);
  unlink.set_kept(true);
  *unlink.mutable_place() = name_place(place.dir, name_hash(place.name));
}

void Plan::moved(Found what, const EntryPlace& from, const EntryPlace& to) {
  auto& moved = *step_at(what.ino).mutable_moved();
  moved.set_ino(what.ino);
  if (what.is_directory()) moved.set_parent(to.dir);
  *moved.mutable_from() = name_place(from.dir, name_hash(from.name));
  *moved.mutable_to() = name_place(to.dir, name_hash(to.name));
}

void Plan::move_directory(Ino ino, Ino new_parent) {
  step(0).mutable_dirmove();
  transaction_.set_moved(ino);
  transaction_.set_new_parent(new_parent);
}

// ---- Planners ----

wire::Transaction plan_make(Partitions& partitions, const EntryPlace& place, wire::Inode inode, bool goes_on) {
  Plan plan(partitions);
  plan.insert(place, {inode.attr().ino(), inode.attr().type()}, 0);
  plan.create(place, std::move(inode), goes_on);
  return plan.take();
}

wire::Transaction plan_link(Partitions& partitions, const EntryPlace& place, Found what) {
  Plan plan(partitions);
  plan.insert(place, what, 0);
  plan.link(place, what.ino);
  return plan.take();
}

wire::Transaction plan_restore(Partitions& partitions, const EntryPlace& place, const Removed& removed) {
  Plan plan(partitions);
  plan.insert(place, {removed.what.ino(), removed.what.type()}, 0);
  plan.revive(place, removed);
  return plan.take();
}

Result<wire::Transaction> plan_unlink(Partitions& partitions, const EntryPlace& place, Found found,
                                      wire::UnlinkInode::Kind kind, const wire::Remover& remover) {
  if (!found.present()) return Error{Errc::not_found, "no such entry: " + place.name};
  if (kind == wire::UnlinkInode::MUST_BE_DIRECTORY && !found.is_directory())
    return Error{Errc::not_directory, place.name};
  if (kind == wire::UnlinkInode::MUST_NOT_BE_DIRECTORY && found.is_directory())
    return Error{Errc::is_directory, place.name};
  Plan plan(partitions);

  plan.remove(place, found.ino, &remover);
  plan.unlink(place, found.ino, kind);
  return plan.take();
}

namespace {
/// What Linux (vfs_rename, may_delete) says before it begins.
Result<void> check_rename(const RenameAsk& ask, Found source, Found target) {
  if (!source.present()) return Error{Errc::not_found, "no such entry: " + ask.from.name};
  if (ask.how == Rename::no_replace && target.present()) return Error{Errc::exists, ask.to.name};
  if (ask.how == Rename::exchange && !target.present()) return Error{Errc::not_found, "no such entry: " + ask.to.name};
  if (source.is_directory() && ask.to.dir == source.ino)
    return Error{Errc::invalid, "a directory cannot be moved into itself"};
  if (ask.how == Rename::exchange) {
    bool swallowed = target.is_directory() && ask.from.dir == target.ino;
    if (swallowed) return Error{Errc::invalid, "a directory cannot be moved into itself"};
    return {};
  }
  if (!target.present() || target.ino == source.ino) return {};
  if (source.is_directory() && !target.is_directory()) return Error{Errc::not_directory, ask.to.name};
  if (!source.is_directory() && target.is_directory()) return Error{Errc::is_directory, ask.to.name};
  return {};
}

wire::Transaction plan_exchange(Partitions& partitions, const RenameAsk& ask, Found source, Found target) {
  Plan plan(partitions);
  plan.insert(ask.from, target, source.ino);
  bool parents_change = ask.from.dir != ask.to.dir;
  if (parents_change && source.is_directory())
    plan.move_directory(source.ino, ask.to.dir);
  else if (parents_change && target.is_directory())
    plan.move_directory(target.ino, ask.from.dir);
  plan.insert(ask.to, source, target.ino);
  plan.moved(source, ask.from, ask.to);
  plan.moved(target, ask.to, ask.from);
  return plan.take();
}

wire::Transaction plan_replace(Partitions& partitions, const RenameAsk& ask, Found source, Found target) {
  Plan plan(partitions);
  if (ask.leaves) {
    plan.insert(ask.from, {ask.leaves->attr().ino(), ask.leaves->attr().type()}, source.ino);
    plan.create(ask.from, *ask.leaves, false);
  } else {
    plan.remove(ask.from, source.ino);
  }
  if (source.is_directory() && ask.from.dir != ask.to.dir) plan.move_directory(source.ino, ask.to.dir);
  plan.insert(ask.to, source, target.ino, &ask.remover);
  if (target.present())
    plan.unlink(
        ask.to, target.ino,
        target.is_directory() ? wire::UnlinkInode::MUST_BE_DIRECTORY : wire::UnlinkInode::MUST_NOT_BE_DIRECTORY);
  plan.moved(source, ask.from, ask.to);
  return plan.take();
}
}  // namespace

Result<wire::Transaction> plan_rename(Partitions& partitions, const RenameAsk& ask, Found source, Found target) {
  TRY_VOID(check_rename(ask, source, target));
  // rename(2): two names of one file, or one name twice: nothing happens, and it is a success.
  if (target.ino == source.ino) return wire::Transaction();
  if (ask.how == Rename::exchange) return plan_exchange(partitions, ask, source, target);
  return plan_replace(partitions, ask, source, target);
}

}  // namespace chordfs::fs
