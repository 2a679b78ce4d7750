#include "fuse/mount/kernel/moved_names.h"

#include <algorithm>

#include "fuse/mount/caller/system_call.h"

namespace chordfs::mount {
namespace {

/// The two lookups of one rename(2) are at most so far apart, because no call to an arc lasts longer.
constexpr Duration kRenameLookupsWithin = 60s;
/// They are this close unless the ring is slow.
constexpr Duration kUsualLookupsWithin = 1s;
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

awaitable<std::vector<std::pair<MovedNames::Name, Time>>> MovedNames::old_names(const wire::Attr& attr,
                                                                                const Name& place) {
  const bool is_directory = attr.type() == wire::FILE_DIRECTORY;
  const auto now = files_.client().runtime().now();
  std::vector<std::pair<Name, Time>> old;
  for (auto& [name, looked_up_at] : inodes_.names_of(attr.ino(), kOtherNamesMax)) {
    const bool changes_parent = is_directory && name.dir != place.dir;
    if (!changes_parent && now > looked_up_at + kRenameLookupsWithin) continue;
    if (!is_directory && attr.nlink() > 1) {
      const auto there = co_await files_.lookup(name.dir, name.name);
      if (there ? there->ino() == attr.ino() : there.code() != Errc::not_found) continue;
    }
    old.emplace_back(std::move(name), looked_up_at);
  }
  co_return old;
}

awaitable<void> MovedNames::invalidate(Name name, OneShot<Nothing> done) {
  co_await invalidate_(std::move(name));
  done.set({});
}

void MovedNames::found(pid_t thread, Ino ino) {
  if (auto* retry = retries_.find(thread)) retry->found_last = ino;
}

MovedNames::Answer MovedNames::guard_rename(Ino ino, pid_t thread, Time old_name_at) {
  const auto now = files_.client().runtime().now();
  const auto call = system_call_of(thread);
  if (call ? !call->is_rename() : now > old_name_at + kUsualLookupsWithin) return Answer::entry;
  const auto* retry = retries_.find(thread);
  if (retry == nullptr || now > retry->since + kUsualLookupsWithin) {
    retries_.put(thread, {now});
    return Answer::stale;
  }
  // In the retry no lookup comes from the cache, so the one before that of the target has found the source.
  if (!call || retry->found_last != ino) return Answer::entry;
  // An exchange with an absent target would end in ENOENT, although both names exist.
  return call->is_exchange() ? Answer::stale : Answer::absent;
}

awaitable<MovedNames::Answer> MovedNames::check(wire::Attr attr, Name place, pid_t thread) {
  const auto begun = files_.client().runtime().now();
  const auto old = co_await old_names(attr, place);
  if (old.empty() || tasks_.stopping()) co_return Answer::entry;
  if (inodes_.at(place) != 0) {
    inodes_.removed(place);
    co_return Answer::entry_without_name;
  }
  auto old_name_at = Time::min();
  for (const auto& [name, looked_up_at] : old) {
    bool is_dropped = false;
    if (attr.type() != wire::FILE_DIRECTORY) {
      // The old dentry stays in the kernel, which must still be told when the file is removed.
      inodes_.expire(name);
    } else {
      inodes_.removed(name);
      const OneShot<Nothing> done;
      if (name.dir != place.dir) {
        tasks_.spawn("invalidate a moved directory", invalidate(name, done));
        is_dropped = (co_await done.wait_for(files_.client().runtime(), kInvalidatedWithin)).has_value();
      }
    }
    if (!is_dropped) old_name_at = std::max(old_name_at, looked_up_at);
  }
  waited(thread, files_.client().runtime().now() - begun);
  co_return old_name_at == Time::min() ? Answer::entry : guard_rename(attr.ino(), thread, old_name_at);
}

}  // namespace chordfs::mount
