// This part of Delegations acquires them: for new directories, and for old ones that a program is emptying.
#include <algorithm>
#include <utility>

#include "fuse/fs/core/delegation/delegations.h"
#include "fuse/fs/core/metadata_store.h"
#include "proto/client/whole_ring.h"
#include "proto/state/defects.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {

/// One name alone is as fast taken by its arc. But whoever has listed a directory (`rm -r`) is likely to take more.
constexpr std::uint64_t kRemovalsFirst = 2;

/// To list so many names takes as long as to have an arc take one.
constexpr std::uint64_t kNamesPerRemoval = 500;

/// Half of what one log entry takes: the rest is reserved when its turn comes.
constexpr std::size_t kReservedAtOnce = kStepsPerPartMax / 2;

constexpr Duration kNotAgainFor = 1s;

bool can_be_owned(const wire::Inode& dir) {
  const auto& attr = dir.attr();
  return attr.type() == wire::FILE_DIRECTORY && attr.nlink() > 0 && !attr.default_acl() && !dir.partitioned() &&
         (attr.flags() & kFlagsSticking) == 0;
}

}  // namespace

struct Delegations::Listing {
  wire::Inode directory;
  std::vector<wire::DirEntry> entries = {};
};

void Delegations::note_new_directory(wire::Inode directory) {
  const auto ino = directory.attr().ino();
  if (enabled_ && !owned_.owns(ino)) new_directories_.put(ino, std::move(directory));
}

awaitable<void> Delegations::acquire(Ino dir) {
  while (acquiring_.contains(dir)) co_await changed_.wait();
  auto* made = new_directories_.find(dir);
  // Its record would lack what an arc is just changing.
  if (!enabled_ || !made || changing_.contains(dir) || client_.runtime().now() < suspended_until_) co_return;
  auto inode = std::move(*made);
  new_directories_.erase(dir);
  const Acquiring acquiring(*this, {dir});
  co_await revalidate(client_.arc_of_ino(dir));
  wire::Step step;
  step.mutable_own()->set_dir(dir);
  step.mutable_own()->set_version(inode.attr().version());
  const auto asked = answers_.asking();
  const auto answer = co_await client_.transact(transaction_of(client_, dir, std::move(step)), 0);
  if (answer.code() == Errc::bad_message) {
    // A ring that is not upgraded yet has no delegations.
    suspended_until_ = Time::max();
    co_return;
  }
  const auto* attr = answer && answer->error() == 0 ? attr_in(*answer, dir) : nullptr;
  if (attr && !answers_.forgotten_since(dir, asked)) {
    *inode.mutable_attr() = *attr;
    owned_.adopt(std::move(inode), answer->lease());
    co_return;
  }
  Owned::GivenUp nothing{.steps = {}, .inodes = {dir}};
  nothing.steps[client_.arc_of_ino(dir)].push_back(end_of_writing(dir, client_.last_session(), inode.attr().version()));
  release(std::move(nothing));
}

awaitable<void> Delegations::acquire_for(const wire::Transaction& wanted) {
  if (wanted.parts_size() != 1) co_return;
  const auto& steps = wanted.parts(0).steps();
  // Of names that move it cannot be told whether more will. And a directory that is not this mount's own is as fast
  // removed by its arc.
  const bool alone = std::ranges::any_of(steps, [this](const auto& step) {
    return step.has_insert() ||
           (step.unlink().kind() == wire::UnlinkInode::MUST_BE_DIRECTORY && !owned_.owns(step.unlink().ino()));
  });
  for (const auto& step : steps) {
    const bool replaces = step.has_insert() && step.insert().expected() != 0;
    if (!step.has_remove() && !replaces) continue;
    const auto dir = replaces ? step.insert().dir() : step.remove().dir();
    const auto& name = replaces ? step.insert().name() : step.remove().name();
    while (acquiring_.contains(dir)) co_await changed_.wait();
    if (!owned_.owns(dir) && !alone) co_await acquire_populated(dir, name);
    if (owned_.owns(dir)) co_await reserve(dir, name);
  }
  for (const auto& step : steps)
    if (step.has_unlink()) co_await acquire_empty(step.unlink().ino());
}

/// Whoever owns a directory can remove another from it only if that is its own as well.
awaitable<void> Delegations::acquire_empty(Ino dir) {
  if (owned_.empty() || owned_.knows(dir)) co_return;
  const auto known = answers_.about(dir);
  if (!known) co_return;
  const auto& attr = known->inode().attr();
  if (attr.type() != wire::FILE_DIRECTORY || !attr.no_xattrs() || !owned_.owns(attr.parent())) co_return;
  new_directories_.put(dir, known->inode());
  co_await acquire(dir);
}

awaitable<void> Delegations::acquire_populated(Ino dir, const std::string& name) {
  const auto* known = removals_.find(dir);
  auto removals = known ? *known : Removals();
  ++removals.count;
  removals_.put(dir, removals);
  const auto arc = client_.arc_of_ino(dir);
  if ((removals.count < kRemovalsFirst && !answers_.has_whole(dir)) ||
      client_.runtime().now() < std::max(removals.from, suspended_until_) || client_.lease_stamp(arc) == 0)
    co_return;
  const Acquiring acquiring(*this, {dir});
  // What arcs are just doing there for this mount would be missing here.
  while (changing_.contains(dir)) co_await changed_.wait();
  co_await revalidate(arc);
  auto answer = co_await metadata_.get_inode(dir, GetInode::plain);
  // What is known here of the directory may lack its extended attributes, and the number of its names.
  if (answer && (!answer->inode().attr().no_xattrs() || !answers_.has_whole(dir, kNamesPerRemoval)))
    answer = co_await metadata_.get_inode(dir, GetInode::with_xattrs);
  if (!answer || !can_be_owned(answer->inode()) || answer->inode().entries() > removals.count * kNamesPerRemoval)
    co_return;
  Listing filled{.directory = std::move(*answer->mutable_inode())};
  auto& entries = filled.entries;
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_entries_max(kDirEntriesPerPageMax);
  for (bool whole = false; !whole;) {
    auto page = co_await metadata_.ask(dir, query);
    if (!page || (page->entries().empty() && !page->end())) co_return;
    for (auto& entry : *page->mutable_entries()) entries.push_back(std::move(entry));
    whole = page->end();
    if (!whole) read.set_after(entries.back().cookie());
  }
  std::vector<Ino> inos;
  for (auto one = std::ranges::find(entries, name, &wire::DirEntry::name);
       one != entries.end() && inos.size() < kReservedAtOnce; ++one)
    if (owned_.can_reserve(arc, one->ino(), one->type())) inos.push_back(one->ino());
  co_await reserve(dir, std::move(inos), std::move(filled));
}

awaitable<void> Delegations::reserve(Ino dir, const std::string& name) {
  auto inos = owned_.to_reserve(dir, name, kReservedAtOnce);
  if (inos.empty()) co_return;
  const Acquiring acquiring(*this, {dir});
  co_await reserve(dir, std::move(inos), std::nullopt);
}

awaitable<void> Delegations::reserve(Ino dir, std::vector<Ino> inos, std::optional<Listing> taken) {
  const Acquiring acquiring(*this, inos);
  while (std::ranges::any_of(inos, [this](Ino ino) { return changing_.contains(ino); })) co_await changed_.wait();
  // What was said of these before comes first: that one of them is given up must not end what begins here.
  const auto is_unsent = [this](Ino ino) { return journal_.is_dirty(ino); };
  if ((is_unsent(dir) || std::ranges::any_of(inos, is_unsent)) && !co_await flush(dir)) co_return;
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(client_.arc_of_ino(dir));
  if (taken) {
    auto& own = *part.add_steps()->mutable_own();
    own.set_dir(dir);
    own.set_version(taken->directory.attr().version());
    own.set_filled(true);
  }
  for (auto ino : inos) part.add_steps()->mutable_reserve()->set_ino(ino);
  const auto asked = answers_.asking();
  const auto answer = co_await client_.transact(std::move(transaction), 0);
  if (answer.code() == Errc::bad_message) suspended_until_ = Time::max();  // As in own().
  if (!answer || answer->error() != 0) {
    // Somebody else is at work there.
    removals_.put(dir, {.count = 0, .from = client_.runtime().now() + kNotAgainFor});
    co_return release(owned_.give_up(dir, false));
  }
  const auto holds = [&](Ino ino) { return answer->lease() != 0 && !answers_.forgotten_since(ino, asked); };
  const auto* attr = attr_in(*answer, dir);
  if (taken && attr && holds(dir)) {
    *taken->directory.mutable_attr() = *attr;
    owned_.adopt(std::move(taken->directory), taken->entries, answer->lease());
  }
  Owned::GivenUp nothing;
  for (const auto& one : answer->attrs()) {
    if (one.ino() == dir && owned_.owns(dir)) continue;
    if (one.ino() != dir && owned_.owns(dir) && holds(one.ino())) {
      owned_.reserved(dir, one);
      continue;
    }
    nothing.steps[client_.arc_of_ino(dir)].push_back(end_of_writing(one.ino(), one.writer(), one.written_as()));
  }
  release(std::move(nothing));
}

}  // namespace chordfs::fs
