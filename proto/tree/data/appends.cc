#include "proto/tree/data/appends.h"

#include <algorithm>

namespace chordfs::tree {

EarlierAttempt find_append(const IsClosed& is_closed, const wire::Inode& inode, const wire::Commit& commit) {
  if (!commit.append().is_repeated()) return EarlierAttempt::not_applied;
  if (std::ranges::count(inode.appends(), commit.append().id(), &wire::LastAppend::id) > 0)
    return EarlierAttempt::applied;
  // With `behind` the attempt was made in a session that has ended since.
  const auto is_later = [&](const wire::LastAppend& one) { return one.version() > commit.append().after(); };
  if (is_closed && commit.behind() && std::ranges::count_if(inode.appends(), is_later) >= kAppendersMax)
    return EarlierAttempt::forgotten;
  return inode.appends_forgotten() > commit.append().after() ? EarlierAttempt::forgotten : EarlierAttempt::not_applied;
}

void remember_append(const IsClosed& is_closed, wire::Inode& inode, std::uint64_t session, std::uint64_t id) {
  auto& appends = *inode.mutable_appends();
  if (const auto own = std::ranges::find(appends, session, &wire::LastAppend::session); own != appends.end()) {
    appends.erase(own);
  } else if (appends.size() >= kAppendersMax) {
    const auto has_ended = [&](const wire::LastAppend& one) { return is_closed(one.session()); };
    const auto latest = appends.end() - (kAppendersMax - 1);
    if (is_closed) appends.erase(std::remove_if(appends.begin(), latest, has_ended), latest);
    if (!is_closed || appends.size() >= kOpenAppendersMax) {
      inode.set_appends_forgotten(appends[0].version());
      appends.erase(appends.begin());
    }
  }
  auto& last = *appends.Add();
  last.set_session(session);
  last.set_id(id);
  last.set_version(inode.attr().version());
}

wire::Commit without_contents(wire::Commit commit) {
  commit.clear_extents();
  commit.clear_pieces();
  commit.clear_copies();
  commit.clear_size_at_least();
  commit.clear_behind();
  commit.clear_append_at();
  commit.clear_append();
  return commit;
}

}  // namespace chordfs::tree
