#include "fuse/fs/core/inode/drain_state.h"

#include <algorithm>
#include <utility>

#include "proto/wire/mirrors.h"

namespace chordfs::fs {

namespace {
/// A directory can be read-only without a record, as after `chordfs recover`. That counts as an unfinished demotion.
const wire::Mirror& record_of(const wire::RingSettings& settings, Ino dir) {
  const auto* mirror = find_mirror(settings, dir);
  return mirror != nullptr ? *mirror : wire::Mirror::default_instance();
}
}  // namespace

bool DrainState::refuses(const wire::RingSettings& settings, std::span<const Ino> dirs) const {
  const auto is_drained = [&](Ino dir) {
    const auto& mirror = record_of(settings, dir);
    const bool are_all_mounts_drained = mirror.state() == wire::Mirror::DEMOTED && mirror.unflushed().empty();
    return mirror.state() == wire::Mirror::SECONDARY || are_all_mounts_drained ||
           demotions_.contains(mirror.demotion());
  };
  return may_be_drained_ && std::ranges::any_of(dirs, is_drained);
}

void DrainState::set_drained(Memos& memos, Ino ino, const wire::RingSettings& settings, std::span<const Ino> dirs) {
  may_be_drained_ = true;
  demotions_.clear();
  for (const auto dir : dirs) demotions_.insert(record_of(settings, dir).demotion());
  memo::Head head;
  head.mutable_drain()->set_ino(ino);
  head.mutable_drain()->mutable_demotions()->Add(demotions_.begin(), demotions_.end());
  memos.replace(memo_, head);
}

void DrainState::inherit(Memo memo) {
  const auto drain = memo.head().drain();
  demotions_.insert(drain.demotions().begin(), drain.demotions().end());
  memo_ = std::move(memo);
}

}  // namespace chordfs::fs
