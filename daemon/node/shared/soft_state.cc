#include "daemon/node/shared/soft_state.h"

#include <algorithm>

namespace chordfs {

namespace {
/// Very many that stay are looked at in turn, which takes a while.
constexpr Duration kOrphanForgottenAfter = 1min;
}  // namespace

bool OpenFiles::is_open(ArcNumber arc, std::uint64_t ino, const HasClosed& has_closed) const {
  auto files = arcs_.find(arc);
  if (files == arcs_.end()) return false;
  auto sessions = files->second.find(ino);
  if (sessions == files->second.end()) return false;
  return std::ranges::any_of(sessions->second,
                             [&](const auto& one) { return !has_closed(arc, one.first, one.second); });
}

void OpenFiles::forget_closed(const HasClosed& has_closed) {
  for (auto& [arc, files] : arcs_) {
    for (auto& [ino, sessions] : files)
      std::erase_if(sessions, [&](const auto& one) { return has_closed(arc, one.first, one.second); });
    std::erase_if(files, [](const auto& file) { return file.second.empty(); });
  }
  std::erase_if(arcs_, [](const auto& arc) { return arc.second.empty(); });
}

void OpenFiles::drop(ArcNumber arc, Session session) {
  auto files = arcs_.find(arc);
  if (files == arcs_.end()) return;
  for (auto& [ino, sessions] : files->second) sessions.erase(session);
}

bool Orphans::is_due(ArcNumber arc, std::uint64_t ino, Time now) {
  auto& seen = arcs_[arc].try_emplace(ino, Seen{now, now}).first->second;
  seen.last = now;
  if (seen.first + kOrphanGrace <= now) return true;
  first_waiting_.try_emplace(arc, Waiting{ino, now});
  return false;
}

std::uint64_t Orphans::go_on_after(ArcNumber arc, std::uint64_t last, Time now) {
  const auto waiting = first_waiting_.find(arc);
  if (waiting == first_waiting_.end() || (last != 0 && now < waiting->second.since + 2 * kOrphanGrace)) return last;
  return std::min(last, first_waiting_.extract(waiting).mapped().ino - 1);
}

void Orphans::expire(Time now) {
  for (auto& [arc, orphans] : arcs_)
    std::erase_if(orphans, [now](const auto& one) { return one.second.last + kOrphanForgottenAfter <= now; });
  std::erase_if(arcs_, [](const auto& arc) { return arc.second.empty(); });
}

}  // namespace chordfs
