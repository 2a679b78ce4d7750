#include "daemon/node/sessions/leader_news.h"

#include <algorithm>
#include <ranges>

#include "proto/base/reached.h"

namespace chordfs {

namespace {
constexpr Duration kPostEvery = 2s;
/// Longer than the pause between two renewals of a session, and between two looks of the SessionWatch.
constexpr Duration kRememberedFor = 7s;
static_assert(kPostEvery + 2 * kSessionRenewEvery < kOrphanGrace, "a mount hears twice of an orphan before its purge");
constexpr std::size_t kPostsRemembered = 8;
constexpr int kMissedAnnouncementsMax = 3;

template <class Map, class Field>
void add_keys(const Map& map, Field& field) {
  for (const auto key : map | std::views::keys) field.Add(key);
}
}  // namespace

LeaderNews::LeaderNews(Client& client, Arcs& arcs, Hooks hooks)
    : client_(client),
      runtime_(client.runtime()),
      arcs_(arcs),
      hooks_(std::move(hooks)),
      leader_heard_(client.arcs().count(), runtime_.now()) {}

void LeaderNews::Topic::expire(Time before) {
  const auto is_old = [before](const auto& one) { return one.second < before; };
  std::erase_if(items, is_old);
  std::erase_if(arcs, is_old);
}

void LeaderNews::add(Topic& topic, std::uint64_t item, std::size_t items_max) {
  if (topic.items.size() < items_max || topic.items.contains(item)) {
    topic.items[item] = runtime_.now();
  } else {
    REACHED("news names a whole arc");
    topic.arcs[client_.arc_of_ino(item)] = runtime_.now();
  }
}

Duration LeaderNews::orphan_grace() const {
  const auto unheard_after = kMissedAnnouncementsMax * hooks_.announce_period();
  return is_on() ? std::max<Duration>(kOrphanGrace, unheard_after + kPostEvery + kSessionRenewEvery + 1s)
                 : kOrphanGrace;
}

void LeaderNews::announce_orphan(std::uint64_t ino) {
  add(own_orphans_, ino, kPostedMax);
}

void LeaderNews::announce_session(Session session) {
  add(own_sessions_, session, kPostedMax);
}

/// The former leader may have closed a session without telling anybody. Orphans are found and announced anew.
void LeaderNews::began_to_lead(ArcNumber arc) {
  own_sessions_.arcs[arc] = runtime_.now();
}

void LeaderNews::post() {
  Request request;
  auto& news = *request.header.mutable_leader_news();
  add_keys(own_orphans_.items, *news.mutable_orphans());
  add_keys(own_orphans_.arcs, *news.mutable_orphan_arcs());
  add_keys(own_sessions_.items, *news.mutable_sessions());
  add_keys(own_sessions_.arcs, *news.mutable_session_arcs());
  receive(news);
  hooks_.post_to_others(request);
  posted_at_ = runtime_.now();
}

void LeaderNews::receive(const wire::LeaderNews& news) {
  for (const auto ino : news.orphans()) add(orphans_, ino, kPostsRemembered * kPostedMax);
  for (const auto session : news.sessions()) add(sessions_, session, kPostsRemembered * kPostedMax);
  for (const auto arc : news.orphan_arcs())
    if (arc < leader_heard_.size()) orphans_.arcs[arc] = runtime_.now();
  for (const auto arc : news.session_arcs())
    if (arc < leader_heard_.size()) sessions_.arcs[arc] = runtime_.now();
}

void LeaderNews::heard_of(const google::protobuf::RepeatedField<std::uint32_t>& arcs, const wire::Peer& leader) {
  const auto now = runtime_.now();
  const auto shared = leader.port() != 0 ? std::make_shared<const wire::Peer>(leader) : nullptr;
  for (const auto arc : arcs) {
    if (arc >= leader_heard_.size()) continue;
    leader_heard_[arc] = now;
    leaders_[arc] = shared;
  }
}

const wire::Peer* LeaderNews::announced_leader(ArcNumber arc) const {
  const auto found = leaders_.find(arc);
  return found == leaders_.end() ? nullptr : found->second.get();
}

void LeaderNews::look_for_unheard_arcs() {
  const auto now = looked_at_ = runtime_.now();
  const auto before = now - kMissedAnnouncementsMax * hooks_.announce_period();
  for (ArcNumber arc = 0; arc < leader_heard_.size(); ++arc) {
    if (leader_heard_[arc] >= before) continue;
    if (arcs_.leads(arc))
      leader_heard_[arc] = now;
    else
      orphans_.arcs[arc] = sessions_.arcs[arc] = now;
  }
}

void LeaderNews::tick() {
  const auto now = runtime_.now();
  for (auto* own : {&own_orphans_, &own_sessions_}) own->expire(now - (orphan_grace() - kSessionRenewEvery));
  for (auto* heard : {&orphans_, &sessions_}) heard->expire(now - kRememberedFor);
  if (!is_on()) return;
  if (now >= posted_at_ + kPostEvery && !(own_orphans_.empty() && own_sessions_.empty())) post();
  if (now >= looked_at_ + kPostEvery) look_for_unheard_arcs();
  for_mounts_.Clear();
  add_keys(orphans_.items, *for_mounts_.mutable_orphans());
  add_keys(orphans_.arcs, *for_mounts_.mutable_orphan_arcs());
}

bool LeaderNews::concerns(Session session, Time since) const {
  const auto is_later = [since](const auto& times, auto key) {
    const auto found = times.find(key);
    return found != times.end() && found->second >= since;
  };
  return is_later(sessions_.items, session) || is_later(sessions_.arcs, client_.arc_of_ino(session));
}

}  // namespace chordfs
