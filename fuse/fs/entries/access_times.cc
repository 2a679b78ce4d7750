#include "fuse/fs/entries/access_times.h"

#include <algorithm>
#include <utility>

#include "proto/wire/posix/inode_flags.h"

namespace chordfs::fs {

namespace {
constexpr Duration kTellEvery = 1s;
constexpr std::size_t kUntoldMax = 20'000;
constexpr std::int64_t kDay = std::int64_t{24} * 3600 * 1'000'000'000;
}  // namespace

void AccessTimes::start() {
  started_ = true;
  core_.tasks.spawn("tell times of access", tell_on());
}

void AccessTimes::accessed(Ino ino) {
  if (!started_ || untold_.size() >= kUntoldMax || core_.metadata.is_read_only(ino)) return;
  const auto inode = core_.inodes.find(ino);
  const auto known = inode ? nullptr : core_.answers.about(ino);
  if (!inode && !known) return;
  const auto attr = core_.attrs.with_dirty_data(inode ? inode->attr : known->inode().attr());
  // This machine's clock may be behind. The time must still come after the last change: otherwise the file would count
  // as not read since, and the arc would be told again at every read.
  const auto now = std::max(core_.runtime().wall_now(), attr.ctime() + 1);
  const bool read_since = attr.atime() > std::max(attr.mtime(), attr.ctime()) && now < attr.atime() + kDay;
  if (read_since || (attr.flags() & (kFlagNoAtime | kFlagImmutable))) return;
  core_.attrs.note_access(ino, now);
  untold_[ino] = now;
}

void AccessTimes::forget(Ino ino) {
  core_.attrs.forget_access(ino);
  untold_.erase(ino);
}

awaitable<void> AccessTimes::tell_on() {
  for (;;) {
    co_await core_.runtime().sleep(kTellEvery);
    co_await tell();
  }
}

awaitable<void> AccessTimes::tell() {
  std::map<ArcNumber, std::vector<wire::Step>> steps;
  for (const auto& [ino, at] : std::exchange(untold_, {})) {
    auto& step = *steps[core_.client.arc_of_ino(ino)].emplace_back().mutable_accessed();
    step.set_ino(ino);
    step.set_atime(at);
  }
  for (auto& transaction : transactions_of(std::move(steps)))
    if (!co_await core_.metadata.transact(std::move(transaction))) co_return;
}

}  // namespace chordfs::fs
