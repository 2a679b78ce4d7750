#include "daemon/node/shared/soft_state.h"

#include <algorithm>

namespace chordfs {

namespace {
/// Very many that stay are looked at in turn, which takes a while.
constexpr Duration kOrphanForgottenAfter = 1min;
/// The round that asks for overdue() sessions may be held up by arcs that do not answer.
constexpr Duration kOpenForgottenAfter = 3 * kSessionTtl;
}  // namespace

bool OpenFiles::is_open(ArcNumber arc, std::uint64_t ino, Time now) const {
  auto files = arcs_.find(arc);
  if (files == arcs_.end()) return false;
  auto sessions = files->second.find(ino);
  if (sessions == files->second.end()) return false;
  for (const auto& [session, when] : sessions->second)
    if (when + kSessionTtl > now) return true;
  return false;
}

std::vector<Session> OpenFiles::overdue(ArcNumber arc, std::uint64_t ino, Time now) const {
  std::vector<Session> late;
  const auto files = arcs_.find(arc);
  if (files == arcs_.end() || !files->second.contains(ino)) return late;
  for (const auto& [session, when] : files->second.at(ino))
    if (when + kAbsentAfter <= now) late.push_back(session);
  return late;
}

void OpenFiles::expire(Time now) {
  for (auto& [arc, files] : arcs_) {
    for (auto& [ino, sessions] : files)
      std::erase_if(sessions, [now](const auto& session) { return session.second + kOpenForgottenAfter <= now; });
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

void KnownSessions::heard(Session session, Time now, bool is_transient) {
  auto& heard = heard_.try_emplace(session, Heard{.last = now}).first->second;
  if (now >= heard.last + kAbsentAfter) heard.returned = now;
  heard.last = std::max(heard.last, now);
  heard.is_transient = is_transient;
}

bool KnownSessions::is_transient(Session session) const {
  const auto heard = heard_.find(session);
  return heard != heard_.end() && heard->second.is_transient;
}

std::size_t KnownSessions::heard_lately(Time now) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(heard_, [now](const auto& one) { return now < one.second.last + kSessionTtl; }));
}

void KnownSessions::expire(Time now, Duration silence) {
  std::erase_if(heard_, [&](const auto& one) { return one.second.last + silence <= now; });
}

Duration KnownSessions::silence(Session session, Time led_since, Time now) const {
  const auto heard = heard_.find(session);
  const auto since = heard == heard_.end() ? led_since : std::max(led_since, heard->second.last);
  return since < now ? now - since : Duration();
}

bool KnownSessions::was_absent(Session session, Time now) const {
  const auto heard = heard_.find(session);
  return heard == heard_.end() || now >= heard->second.last + kAbsentAfter ||
         now < heard->second.returned + kSessionTtl;
}

}  // namespace chordfs
