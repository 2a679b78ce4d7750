#include "daemon/arc/membership/view_changer.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kRoundEvery = 300ms;
TUNABLE(int, kViewOverdueMilliseconds, 3000, 10);
/// How long an arc that is as it should be is left alone, unless something changes.
constexpr Duration kCalm = 2s, kCalmPerArc = 8ms;
constexpr std::size_t kLooksAtOnce = 16;
/// A learner that lacks no more entries than this has them soon: what it needs is under way.
constexpr std::uint64_t kNearly = 5;
/// Disks often fill up together, and news of the others takes some ticks. So a full node keeps its arcs for this long.
constexpr Duration kFullLeaderGrace = 1s;
/// So many arcs change members or leaders at once. Each one that is done adds a place, and a late round halves them.
TUNABLE(std::size_t, kMovingArcsFirst, 16, 2);
constexpr Duration kRoundGap = 20ms, kRoundLateAfter = 30ms, kJoinCountsFor = 5s, kHandoverCountsFor = 500ms;
/// Under overload the window shrinks to this, and a join keeps its place for longer. Repairs get as many more.
constexpr std::size_t kOverloadedWindow = 2;
constexpr Duration kOverloadedJoinCountsFor = 30s;
/// The signal lapses for moments, and one round with the full window would start joins that last for long.
constexpr Duration kOverloadOutlasts = 5s;
/// A node that keeps falling silent would lose each arc again by an election.
constexpr Duration kSteadyBeforeLeading = 1500ms;
}  // namespace

ViewChanger::ViewChanger(Runtime& runtime, const Messenger& messenger, Duration evict_after, Hooks hooks)
    : runtime_(runtime),
      messenger_(messenger),
      evict_ticks_(static_cast<int>(evict_after / kRaftTick)),
      hooks_(std::move(hooks)),
      window_(kMovingArcsFirst),
      looks_(kLooksAtOnce),
      tasks_(runtime) {}

void ViewChanger::start() {
  tasks_.spawn("views", rounds());
}

awaitable<void> ViewChanger::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> ViewChanger::rounds() {
  for (Time overloaded_until = Time::min();;) {
    co_await wake_.wait_for(runtime_, runtime_.jitter(kRoundEvery));
    // The gap gathers the nudges of many arcs, and its lateness shows how long heartbeats wait here.
    const auto due = runtime_.now() + kRoundGap;
    co_await runtime_.sleep(kRoundGap);
    if (const auto late = runtime_.now() - due; late > kRoundLateAfter) {
      window_ = std::max(window_, kMovingArcsFirst) / 2;
      co_await runtime_.sleep(std::min(late, kRoundEvery));
    } else {
      window_ = std::max(kMovingArcsFirst, std::min(window_ + moved_, 2 * moving_until_.size()));
    }
    moved_ = 0;
    const auto arcs = hooks_.arcs();
    if (hooks_.is_overloaded()) overloaded_until = runtime_.now() + kOverloadOutlasts;
    const bool is_overloaded = runtime_.now() < overloaded_until;
    if (is_overloaded) window_ = std::min(window_, kOverloadedWindow);
    std::erase_if(moving_until_, [&](const auto& one) {
      if (one.second > runtime_.now()) return false;
      const bool is_handed_over =
          std::ranges::none_of(arcs, [&](const ArcPtr& arc) { return arc->number == one.first && arc->leads(); });
      if (is_handed_over) ++moved_;
      return is_handed_over || !is_overloaded || one.second + kOverloadedJoinCountsFor <= runtime_.now();
    });
    calm_ = std::max<Duration>(kCalm, std::ssize(arcs) * kCalmPerArc);
    for (const auto& arc : arcs) {
      if (arc->is_quiesced && !arc->leads()) continue;
      if (arc->leads() && !is_full(arc->raft->self().node)) had_space_at_ = runtime_.now();
      if (!arc->leads())
        hooks_.check_membership(arc);
      else
        hand_over_if_unfit(arc);
      // An arc that is as it should be is not looked at each time.
      if (!arc->serves() || arc->looking || (arc->looked == news_ && runtime_.now() < arc->calm_until)) continue;
      arc->looking = true;
      tasks_.spawn("look at an arc", look(arc));
    }
  }
}

/// An election needs a majority that can write its votes. Without one the arc would lose its leader, and with it the
/// reads that even a full leader serves.
void ViewChanger::transfer_leadership(const ArcPtr& arc, const Uuid& to) {
  auto& raft = *arc->raft;
  if (is_full(raft.self().node) && runtime_.now() < had_space_at_ + kFullLeaderGrace) return;
  if (!majority(raft.view(), [&](const Replica& voter) { return raft.live(voter) && !is_full(voter.node); })) return;
  raft.transfer(to);
  hooks_.touch(arc);
}

/// A leader applies only what its own disk has synced, so a slow disk there delays every change of the arc.
bool ViewChanger::is_slow(const Raft& raft, const Uuid& node) const {
  const auto time = messenger_.sync_time_of(node);
  return time > kSyncTooSlowToLead && std::ranges::all_of(raft.view().voters, [&](const Replica& other) {
           return other.node == node || !raft.live(other) || time > 10 * messenger_.sync_time_of(other.node);
         });
}

bool ViewChanger::should_not_lead(const Raft& raft, const Uuid& node) const {
  const auto* member = raft.view().find(node);
  if (const auto* known = member != nullptr ? raft.progress(*member) : nullptr; known != nullptr && known->damaged)
    return true;
  return is_full(node) || hooks_.is_in_maintenance(node) || is_slow(raft, node) || messenger_.is_slow(node);
}

/// This waits for no change of members, and for no answer of the ring. A full node that serves is left to round(). One
/// that does not could never apply what was there before, and nothing in the arc could be deleted to make room.
void ViewChanger::hand_over_if_unfit(const ArcPtr& arc) {
  auto& raft = *arc->raft;
  const auto& self = raft.self().node;
  if (!should_not_lead(raft, self) || (is_full(self) && arc->serves())) return;
  for (const auto& voter : raft.view().voters)
    if (voter.node != self && raft.live(voter) && !should_not_lead(raft, voter.node)) {
      REACHED_IF(!is_full(self), "slow node or one in maintenance hands over");
      transfer_leadership(arc, voter.node);
      return;
    }
}

awaitable<void> ViewChanger::look(ArcPtr arc) {
  const AtEnd looked([&] { arc->looking = false; });
  auto place = co_await looks_.acquire();
  co_await round(arc);
}

bool ViewChanger::complete(const ArcPtr& arc, const Replica& member) const {
  const auto& raft = *arc->raft;
  if (member == raft.self()) return !raft.passive() && !raft.damaged();
  const auto* known = raft.progress(member);
  if (known == nullptr || known->damaged || known->snapshot || known->probing || known->match + kNearly < raft.commit())
    return false;
  return raft.view().votes(member) || whole(arc, member);
}

bool ViewChanger::whole(const ArcPtr& arc, const Replica& member) const {
  return arc->complete.contains({member.node, member.generation}) &&
         hooks_.replica_blocks().is_up_to_date(arc->number, member);
}

awaitable<void> ViewChanger::round(ArcPtr arc) {
  auto raft = arc->raft;
  if (!arc->serves()) co_return;
  const auto news = news_;
  std::set<Uuid> replaced;  // Members whose disk was wiped: another node has their address.
  auto silent = [&](const Replica& one) {
    const auto* known = raft->progress(one);
    if (one == raft->self() || known == nullptr || raft->live(one)) return false;
    return hooks_.is_evicted(one.node, known->silent >= evict_ticks_);
  };
  auto leaving = [&](const Uuid& node) { return messenger_.is_leaving(node); };
  Replicas alive;
  for (const auto& member : raft->view().everybody())
    if (!silent(member) && !leaving(member.node))
      alive.push_back({member.node, messenger_.address_of(member), member.generation});
  for (const auto& member : raft->view().everybody())
    if (silent(member) && !leaving(member.node)) hooks_.evicts(member);
  auto desired = co_await hooks_.desired(arc->number, alive);
  if (!desired || raft != arc->raft || !arc->serves()) co_return;
  for (const auto& member : raft->view().everybody())
    for (const auto& listed : desired->listed)
      // A node that had another address before has only moved here. It proves nothing about the member, which may have
      // moved, too.
      if (listed.node != member.node && listed.at == messenger_.address_of(member) &&
          !messenger_.has_moved(listed.node) && !find_replica(desired->listed, member.node))
        replaced.insert(member.node);
  // A node that is no member sends no frames here. It may have been restarted since it said that it leaves.
  const auto dropped = std::erase_if(desired->chosen, [&](const Replica& one) {
    return (leaving(one.node) && raft->view().find(one.node) != nullptr) || replaced.contains(one.node);
  });
  // The ring would have chosen other nodes in place of the dropped ones, so it has not run out of nodes.
  const bool may_shrink = dropped == 0 && std::ranges::any_of(raft->view().voters, [&](const Replica& one) {
                            return messenger_.is_forced_to_leave(one.node);
                          });

  REACHED_IF(dropped > 0, "ring still names a leaving or wiped member");
  if (raft->view_committed())
    arc->view_since.reset();
  else if (!arc->view_since)
    arc->view_since = runtime_.now();
  const bool settled =
      take(arc, next_step({
                    .view = raft->view(),
                    .committed = raft->view_committed(),
                    .overdue = arc->view_since && *arc->view_since + 1ms * kViewOverdueMilliseconds <= runtime_.now(),
                    .self = raft->self(),
                    .desired = std::move(desired->chosen),
                    .promised = desired->promised,
                    .may_shrink = may_shrink || planted(Defect::leave_shrinks_voters),
                    .live = [&](const Replica& one) { return raft->live(one); },
                    .dead = [&](const Replica& one) { return silent(one) || replaced.contains(one.node); },
                    .complete = [&](const Replica& one) { return complete(arc, one); },
                    .whole = [&](const Replica& one) { return whole(arc, one); },
                    .leaving = leaving,
                    .should_not_lead = [&](const Uuid& node) { return should_not_lead(*raft, node); },
                }));
  if (!settled) co_return;
  moved_ += moving_until_.erase(arc->number);
  if (auto view = readdressed(*raft)) {
    take(arc, {.propose = std::move(view)});
    co_return;
  }
  arc->looked = news;
  auto calm = runtime_.jitter(calm_);
  // The arc is looked at again at the latest when a silent member is due to be replaced.
  for (const auto& member : raft->view().everybody())
    if (const auto* known = raft->progress(member); known != nullptr && known->silent < evict_ticks_)
      calm = std::min<Duration>(calm, (evict_ticks_ - known->silent) * kRaftTick);
  arc->calm_until = runtime_.now() + calm;
}

/// A node that has just started finds the members by the addresses in the view, so these must be kept right.
std::optional<ArcView> ViewChanger::readdressed(const Raft& raft) const {
  auto view = raft.view();
  bool news = false;
  for (auto* set : {&view.voters, &view.learners})
    for (auto& member : *set) {
      const bool here = member == raft.self();
      if (!here && !raft.live(member)) continue;
      const auto at = here ? raft.self().at : messenger_.address_of(member);
      news = news || at != member.at;
      member.at = at;
    }
  if (!news) return std::nullopt;
  return view;
}

bool ViewChanger::must_wait(const ArcPtr& arc, const ViewStep& step) {
  const auto& raft = *arc->raft;
  const bool joins = step.propose && step.propose->everybody().size() > raft.view().everybody().size();
  const bool rebalances =
      step.hand_over_to && !should_not_lead(raft, raft.self().node) && !messenger_.is_leaving(raft.self().node);
  if (rebalances && messenger_.steady_for(*step.hand_over_to) < kSteadyBeforeLeading) {
    moved_ += moving_until_.erase(arc->number);
    return true;
  }
  if (!joins && !rebalances) return false;
  const bool repairs = !std::ranges::all_of(raft.view().voters, [&](const Replica& one) { return raft.live(one); });
  if (moving_until_.size() >= window_ + (repairs ? kOverloadedWindow : 0) && !moving_until_.contains(arc->number)) {
    REACHED("join or handover is paced");
    return true;
  }
  // A handover that keeps failing gives its place up now and then.
  const auto until = runtime_.now() + (joins ? kJoinCountsFor : kHandoverCountsFor);
  auto& counts_until = moving_until_.try_emplace(arc->number, until).first->second;
  counts_until = std::min(counts_until, until);
  return false;
}

/// Does what the step says. True if there was nothing to do.
bool ViewChanger::take(const ArcPtr& arc, ViewStep step) {
  if (must_wait(arc, step)) return false;
  auto& raft = *arc->raft;
  if (step.propose) {
    if (raft.propose_view(std::move(*step.propose))) {
      spdlog::debug("arc {}: proposing Raft configuration {}", arc->number, raft.view().text());
      arc->view_since.reset();
    }
    hooks_.touch(arc);
  } else if (step.make_whole) {
    const auto* known = raft.progress(*step.make_whole);
    const bool near = *step.make_whole == raft.self() ||
                      (known != nullptr && !known->snapshot && known->match + kNearly >= raft.commit());
    REACHED_IF(near && !arc->completing && whole(arc, *step.make_whole), "learner lacks only its log");
    // A member that has all blocks only waits for its log. Comparing again would wake this loop without end.
    if (!near || arc->completing || whole(arc, *step.make_whole)) return false;
    arc->completing = true;
    spdlog::debug("arc {}: copying all blocks to the new replica on {}", arc->number, step.make_whole->at.text());
    tasks_.spawn("make a member whole", make_whole(arc, *step.make_whole, raft.term()));
  } else if (step.hand_over_to) {
    transfer_leadership(arc, *step.hand_over_to);
  }
  return step.settled() && raft.view_committed();
}

awaitable<void> ViewChanger::make_whole(ArcPtr arc, Replica member, std::uint64_t term) {
  const AtEnd ended([&] { arc->completing = false; });
  auto whole = co_await hooks_.replica_blocks().make_complete(arc->number, member);
  if (!whole || !*whole) {
    spdlog::debug("arc {}: {} does not have all blocks yet: {}", arc->number, member.at.text(),
                  whole ? "new blocks were written during the copy" : whole.error().text());
    REACHED("member is checked for its blocks again");
    co_await runtime_.sleep(kRoundEvery);
    co_return;
  }
  if (arc->leads() && arc->raft->term() == term) {
    arc->complete.insert({member.node, member.generation});
    nudge();
  }
}

}  // namespace chordfs
