#include "fuse/mount/kernel/moved_names.h"

#include <algorithm>

#include "fuse/mount/caller/system_call.h"
#include "proto/base/at_end.h"

namespace chordfs::mount {
namespace {

/// The two lookups of one rename(2) are at most so far apart, because no call to an arc lasts longer.
constexpr Duration kRenameLookupsWithin = 60s;
/// They are this close unless the ring is slow.
constexpr Duration kUsualLookupsWithin = 1s;
/// Only so many other names of a file are checked, so that a lookup does not grow with the number of hard links.
constexpr std::size_t kOtherNamesMax = 8;
/// Each finds the same inode again only if another exchange has come just before it.
constexpr int kExchangeLookupsMax = 128;
/// An invalidation that takes longer probably waits for the very program whose lookup is being answered.
constexpr Duration kInvalidatedWithin = 500ms;

bool is_exchanging(pid_t thread) {
  return system_call_of(thread).value_or(SystemCall()).is_exchange();
}

bool has_hard_links(const wire::Attr& attr) {
  return attr.type() != wire::FILE_DIRECTORY && attr.nlink() > 1;
}

}  // namespace

awaitable<void> MovedNames::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

bool MovedNames::may_have_moved(const wire::Attr& attr, Ino dir, const std::string& name, pid_t thread) {
  if (!inodes_.refers_to(attr.ino())) return false;
  const Name place{dir, name};
  return inodes_.at(place) != attr.ino() || inodes_.is_expired(place) ||
         found_before(attr.ino(), place, thread).has_value();
}

awaitable<bool> MovedNames::is_hard_link(Ino ino, Name name, Name place, SystemCall call) {
  // An exchange needs its two inodes in any case.
  if (call.is_exchange()) co_return false;
  // To a lookup, a name that another mount has just moved back passes for a hard link. Only a rename is harmed by that.
  if (call.is_rename()) {
    const fs::EntryPlace one{name.dir, name.name}, other{place.dir, place.name};
    const auto has_both = co_await files_.has_both_names(ino, one, other);
    co_return has_both.value_or(false);
  }
  const auto there = co_await files_.lookup(name.dir, name.name);
  co_return there ? there->ino() == ino : there.code() != Errc::not_found;
}

awaitable<std::vector<std::pair<MovedNames::Name, Time>>> MovedNames::old_names(const wire::Attr& attr,
                                                                                const Name& place, pid_t thread) {
  const bool is_directory = attr.type() == wire::FILE_DIRECTORY;
  const auto now = files_.client().runtime().now();
  std::vector<std::pair<Name, Time>> old;
  auto names = inodes_.names_of(attr.ino(), kOtherNamesMax);
  const bool may_have_more = names.size() == kOtherNamesMax;
  const auto call =
      has_hard_links(attr) || may_have_more ? system_call_of(thread).value_or(SystemCall()) : SystemCall();
  // The rename's source is among the last that were looked up.
  if (may_have_more && call.is_rename()) names = inodes_.latest_names_of(attr.ino(), kOtherNamesMax);
  for (auto& [name, looked_up_at] : names) {
    const bool changes_parent = is_directory && name.dir != place.dir;
    if (!changes_parent && now > looked_up_at + kRenameLookupsWithin) continue;
    if (has_hard_links(attr)) {
      if (co_await is_hard_link(attr.ino(), name, place, call)) continue;
    }
    old.emplace_back(std::move(name), looked_up_at);
  }
  co_return old;
}

awaitable<void> MovedNames::invalidate(Name name, OneShot<Nothing> done) {
  co_await invalidate_(std::move(name));
  done.set({});
}

void MovedNames::found(pid_t thread, Ino ino, Ino dir, const std::string& name) {
  auto* retry = retries_.find(thread);
  if (retry == nullptr) return;
  Found entry{ino, {dir, name}};
  if (retry->last.place != entry.place) retry->before = retry->last;
  retry->last = std::move(entry);
}

std::optional<MovedNames::Name> MovedNames::found_before(Ino ino, const Name& place, pid_t thread) {
  const auto* retry = retries_.find(thread);
  if (retry == nullptr || files_.client().runtime().now() > retry->since + kUsualLookupsWithin) return std::nullopt;
  const auto& other = retry->last.place != place ? retry->last : retry->before;
  return other.ino == ino ? std::optional(other.place) : std::nullopt;
}

/// The kernel needs the two inodes only for its checks, because the request has their names.
awaitable<Result<wire::Attr>> MovedNames::other_of_exchange(wire::Attr attr, Name target, pid_t thread) {
  const auto begun = files_.client().runtime().now();
  const auto source = found_before(attr.ino(), target, thread).value_or(target);
  const AtEnd end([&] { waited(thread, files_.client().runtime().now() - begun); });
  for (int look = 0; look < kExchangeLookupsMax; ++look) {
    const auto& place = look % 2 == 0 ? source : target;
    auto there = co_await files_.lookup(place.dir, place.name);
    if (!there || there->ino() != attr.ino()) co_return there;
  }
  if (has_hard_links(attr)) co_return attr;
  co_return Error{Errc::bad_handle, "another mount keeps exchanging these names"};
}

MovedNames::Answer MovedNames::guard_rename(Ino ino, const Name& place, pid_t thread, Time old_name_at) {
  const auto now = files_.client().runtime().now();
  const auto call = system_call_of(thread);
  if (call ? !call->is_rename() : now > old_name_at + kUsualLookupsWithin) return Answer::entry;
  const auto* retry = retries_.find(thread);
  if (retry == nullptr || now > retry->since + kUsualLookupsWithin) {
    retries_.put(thread, {now});
    return Answer::stale;
  }
  return call && found_before(ino, place, thread) ? Answer::absent : Answer::entry;
}

awaitable<MovedNames::Answer> MovedNames::check(wire::Attr attr, Name place, pid_t thread) {
  // The file had left this name, and has come back to it.
  if (inodes_.at(place) == attr.ino() && inodes_.is_expired(place)) inodes_.removed(place);
  if (found_before(attr.ino(), place, thread)) {
    // An exchange with an absent target would end in ENOENT, although both names exist.
    if (is_exchanging(thread)) co_return Answer::other_entry;
    if (inodes_.at(place) == attr.ino()) co_return Answer::entry;
  }
  const auto begun = files_.client().runtime().now();
  const auto old = co_await old_names(attr, place, thread);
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
  co_return old_name_at == Time::min() ? Answer::entry : guard_rename(attr.ino(), place, thread, old_name_at);
}

}  // namespace chordfs::mount
