#include "fuse/mount/kernel/moved_names.h"

namespace chordfs::mount {
namespace {

/// The two lookups of one rename(2) are at most so far apart, because no call to an arc lasts longer.
constexpr Duration kRenameLookupsWithin = 60s;
/// Only so many other names of a file are checked, so that a lookup does not grow with the number of hard links.
constexpr std::size_t kOtherNamesMax = 8;
/// An invalidation that takes longer probably waits for the very program whose lookup is being answered.
constexpr Duration kInvalidatedWithin = 500ms;

}  // namespace

awaitable<void> MovedNames::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

bool MovedNames::may_have_moved(const wire::Attr& attr, Ino dir, const std::string& name) const {
  return inodes_.refers_to(attr.ino()) && inodes_.at({dir, name}) != attr.ino();
}

awaitable<std::vector<MovedNames::Name>> MovedNames::old_names(const wire::Attr& attr, const Name& place) {
  const bool is_directory = attr.type() == wire::FILE_DIRECTORY;
  const auto now = files_.client().runtime().now();
  std::vector<Name> old;
  for (auto& [name, looked_up_at] : inodes_.names_of(attr.ino(), kOtherNamesMax)) {
    const bool changes_parent = is_directory && name.dir != place.dir;
    if (!changes_parent && now > looked_up_at + kRenameLookupsWithin) continue;
    if (!is_directory && attr.nlink() > 1) {
      const auto there = co_await files_.lookup(name.dir, name.name);
      if (there ? there->ino() == attr.ino() : there.code() != Errc::not_found) continue;
    }
    old.push_back(std::move(name));
  }
  co_return old;
}

awaitable<void> MovedNames::invalidate(Name name, OneShot<Nothing> done) {
  co_await invalidate_(std::move(name));
  done.set({});
}

awaitable<MovedNames::Answer> MovedNames::check(wire::Attr attr, Name place) {
  const auto old = co_await old_names(attr, place);
  if (old.empty() || tasks_.stopping()) co_return Answer::entry;
  if (inodes_.at(place) != 0) {
    inodes_.removed(place);
    co_return Answer::entry_without_name;
  }
  if (attr.type() != wire::FILE_DIRECTORY) {
    // The old dentries stay in the kernel, which must still be told when the file is removed.
    for (const auto& name : old) inodes_.expire(name);
    co_return Answer::stale;
  }
  auto answer = Answer::entry;
  for (const auto& name : old) {
    inodes_.removed(name);
    OneShot<Nothing> done;
    if (name.dir != place.dir) tasks_.spawn("invalidate a moved directory", invalidate(name, done));
    if (name.dir == place.dir || !co_await done.wait_for(files_.client().runtime(), kInvalidatedWithin))
      answer = Answer::stale;
  }
  co_return answer;
}

}  // namespace chordfs::mount
