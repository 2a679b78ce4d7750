#pragma once
// LeaderNews tells all nodes of new orphans and of sessions that have ended or fallen silent, and remembers for a few
// seconds what other leaders tell. Mounts hear of the orphans when they renew their session. So neither mounts nor
// leaders poll idle arcs.
//
// News is repeated, and never acknowledged. It only says where to ask. An arc with too much news is named as a whole,
// and so is one whose leader this node does not hear.
//
// Owner: TreeService. Thread: the Runtime's. Limits: a post has kPostedMax inodes and as many sessions.

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/soft_state.h"
#include "proto/base/tunable.h"

namespace chordfs {

TUNABLE(std::size_t, kPostedMax, 256, 1);

class LeaderNews final : public LeaderJob {
 public:
  struct Hooks {
    /// Returns true if all nodes take part (feature::kLeaderNews).
    std::function<bool()> is_on;
    std::function<void(const Request&)> post_to_others;
    /// Leaders announce their arcs so often.
    std::function<Duration()> announce_period;
  };
  LeaderNews(Client& client, Arcs& arcs, Hooks hooks);

  awaitable<void> stop() override { co_return; }
  void tick() override;
  void began_to_lead(ArcNumber arc) override;

  bool is_on() const { return hooks_.is_on(); }
  /// Returns how long an orphan must stay, so that a mount hears of it even if its node does not hear this one.
  Duration orphan_grace() const;
  void announce_orphan(std::uint64_t ino);
  void announce_session(Session session);

  void receive(const wire::LeaderNews& news);
  /// The leader of these arcs has announced them.
  void heard_of(const google::protobuf::RepeatedField<std::uint32_t>& arcs, const wire::Peer& leader = {});
  /// Returns the node that has announced the arc last, if any.
  const wire::Peer* announced_leader(ArcNumber arc) const;

  /// Returns the part for mounts.
  const wire::LeaderNews& orphans() const { return for_mounts_; }
  /// Returns true if there is news of the session that may have come after `since`.
  bool concerns(Session session, Time since) const;

 private:
  /// Inodes or sessions, and whole arcs, each with the time at which it was added last.
  struct Topic {
    std::map<std::uint64_t, Time> items;
    std::map<ArcNumber, Time> arcs;

    bool empty() const { return items.empty() && arcs.empty(); }
    void expire(Time before);
  };

  void add(Topic& topic, std::uint64_t item, std::size_t items_max);
  void post();
  void look_for_unheard_arcs();

  Client& client_;
  Runtime& runtime_;
  Arcs& arcs_;
  const Hooks hooks_;
  Topic own_orphans_, own_sessions_, orphans_, sessions_;
  wire::LeaderNews for_mounts_;
  std::vector<Time> leader_heard_;  ///< By arc.
  std::map<ArcNumber, std::shared_ptr<const wire::Peer>> leaders_;
  Time posted_at_{}, looked_at_{};
};

}  // namespace chordfs
