// Core: directories with names in them that become this mount's own, because it takes one name after another from them.
#include <algorithm>
#include <utility>

#include "fuse/fs/core/core.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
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

struct Core::Filled {
  wire::Inode directory;
  std::vector<wire::DirEntry> entries = {};
};

awaitable<void> Core::prepare(const wire::Transaction& wanted) {
  if (wanted.parts_size() != 1) co_return;
  const auto& steps = wanted.parts(0).steps();
  // Of names that move it cannot be told whether more will. And a directory that is not this mount's own is as fast
  // removed by its arc.
  const bool alone = std::ranges::any_of(steps, [this](const auto& step) {
    return step.has_insert() ||
           (step.unlink().kind() == wire::UnlinkInode::MUST_BE_DIRECTORY && !owned.owns(step.unlink().ino()));
  });
  for (const auto& step : steps) {
    const bool replaces = step.has_insert() && step.insert().expected() != 0;
    if (!step.has_remove() && !replaces) continue;
    const auto dir = replaces ? step.insert().dir() : step.remove().dir();
    const auto& name = replaces ? step.insert().name() : step.remove().name();
    while (owning_.contains(dir)) co_await changed_.wait();
    if (!owned.owns(dir) && !alone) co_await take_over(dir, name);
    if (owned.owns(dir)) co_await reserve(dir, name);
  }
  for (const auto& step : steps)
    if (step.has_unlink()) co_await own_empty(step.unlink().ino());
}

/// Whoever owns a directory can remove another from it only if that is its own as well.
awaitable<void> Core::own_empty(Ino dir) {
  if (owned.empty() || owned.knows(dir)) co_return;
  const auto known = answers.about(dir);
  if (!known) co_return;
  const auto& attr = known->inode().attr();
  if (attr.type() != wire::FILE_DIRECTORY || !attr.no_xattrs() || !owned.owns(attr.parent())) co_return;
  made_.put(dir, known->inode());
  co_await own(dir);
}

awaitable<void> Core::take_over(Ino dir, const std::string& name) {
  const auto* known = removals_.find(dir);
  auto removals = known ? *known : Removals();
  ++removals.count;
  removals_.put(dir, removals);
  const auto arc = client.arc_of_ino(dir);
  if ((removals.count < kRemovalsFirst && !answers.has_whole(dir)) ||
      runtime().now() < std::max(removals.from, owns_from_) || client.lease_stamp(arc) == 0)
    co_return;
  const Becoming becoming(*this, {dir});
  // What arcs are just doing there for this mount would be missing here.
  while (changing_.contains(dir)) co_await changed_.wait();
  co_await keep_owned(arc);
  auto answer = co_await get_inode(dir, GetInode::plain);
  // What is known here of the directory may lack its extended attributes, and the number of its names.
  if (answer && (!answer->inode().attr().no_xattrs() || !answers.has_whole(dir, kNamesPerRemoval)))
    answer = co_await get_inode(dir, GetInode::with_xattrs);
  if (!answer || !can_be_owned(answer->inode()) || answer->inode().entries() > removals.count * kNamesPerRemoval)
    co_return;
  Filled filled{.directory = std::move(*answer->mutable_inode())};
  auto& entries = filled.entries;
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_entries_max(kDirEntriesPerPageMax);
  for (bool whole = false; !whole;) {
    auto page = co_await ask(dir, query);
    if (!page || (page->entries().empty() && !page->end())) co_return;
    for (auto& entry : *page->mutable_entries()) entries.push_back(std::move(entry));
    whole = page->end();
    if (!whole) read.set_after(entries.back().cookie());
  }
  std::vector<Ino> inos;
  for (auto one = std::ranges::find(entries, name, &wire::DirEntry::name);
       one != entries.end() && inos.size() < kReservedAtOnce; ++one)
    if (owned.can_reserve(arc, one->ino(), one->type())) inos.push_back(one->ino());
  co_await reserve(dir, std::move(inos), std::move(filled));
}

awaitable<void> Core::reserve(Ino dir, const std::string& name) {
  auto inos = owned.to_reserve(dir, name, kReservedAtOnce);
  if (inos.empty()) co_return;
  const Becoming becoming(*this, {dir});
  co_await reserve(dir, std::move(inos), std::nullopt);
}

awaitable<void> Core::reserve(Ino dir, std::vector<Ino> inos, std::optional<Filled> taken) {
  const Becoming becoming(*this, inos);
  while (std::ranges::any_of(inos, [this](Ino ino) { return changing_.contains(ino); })) co_await changed_.wait();
  // What was said of these before comes first: that one of them is given up must not end what begins here.
  const auto is_unsent = [this](Ino ino) { return journal_.is_dirty(ino); };
  if ((is_unsent(dir) || std::ranges::any_of(inos, is_unsent)) && !co_await flush_journal(dir)) co_return;
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(client.arc_of_ino(dir));
  if (taken) {
    auto& own = *part.add_steps()->mutable_own();
    own.set_dir(dir);
    own.set_version(taken->directory.attr().version());
    own.set_filled(true);
  }
  for (auto ino : inos) part.add_steps()->mutable_reserve()->set_ino(ino);
  const auto asked = answers.asking();
  const auto answer = co_await client.transact(std::move(transaction), 0);
  if (answer.code() == Errc::bad_message) owns_from_ = Time::max();  // As in own().
  if (!answer || answer->error() != 0) {
    // Somebody else is at work there.
    removals_.put(dir, {.count = 0, .from = runtime().now() + kNotAgainFor});
    co_return give_up(owned.give_up(dir, false));
  }
  const auto holds = [&](Ino ino) { return answer->lease() != 0 && !answers.forgotten_since(ino, asked); };
  const auto* attr = attr_in(*answer, dir);
  if (taken && attr && holds(dir)) {
    *taken->directory.mutable_attr() = *attr;
    owned.adopt(std::move(taken->directory), taken->entries, answer->lease());
  }
  Owned::GivenUp nothing;
  for (const auto& one : answer->attrs()) {
    if (one.ino() == dir && owned.owns(dir)) continue;
    if (one.ino() != dir && owned.owns(dir) && holds(one.ino())) {
      owned.reserved(dir, one);
      continue;
    }
    nothing.steps[client.arc_of_ino(dir)].push_back(end_of_writing(one.ino(), one.writer(), one.written_as()));
  }
  give_up(std::move(nothing));
}

}  // namespace chordfs::fs
