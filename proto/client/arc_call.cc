#include "proto/client/arc_call.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <iterator>
#include <ranges>
#include <utility>

#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
constexpr Duration kPauseFirst = 5ms, kPauseMax = 100ms;
/// How long one hop of a call's first lookup may take. After a lookup that failed the next one has twice as long: the
/// only node that is known may be slow.
constexpr Duration kHopTime = 1500ms, kHopTimeMax = 12s;
/// How long a call may take while a node says that it still works on the request.
constexpr Duration kSlowMax = 20s;
/// A node that has timed out gets twice as long the next time. So the others get this long to elect a leader first. It
/// counts from the timeout, because the node may have worked on the request until just before.
constexpr Duration kElectionWait = 1200ms;
/// Towards the end of a call the nodes that were silent in it are asked once more.
constexpr Duration kLastTry = 700ms;
/// If a node's answer takes so much longer than its timeout allows, this process or its machine was stopped meanwhile.
constexpr Duration kStoppedFor = 1s;
/// Of the nodes that were asked in vain the last so many are named in the error.
constexpr std::size_t kTriesTold = 6;

/// Returns true if the node has fallen silent so lately that the others may not have replaced it yet.
bool awaits_election(const std::map<Endpoint, Time>& silent_since, const Endpoint& node, Time now) {
  const auto since = silent_since.find(node);
  return since != silent_since.end() && now < since->second + kElectionWait;
}
}  // namespace

ArcCall::ArcCall(ArcNumber arc, Time now, Duration deadline)
    : arc_(arc),
      deadline_(deadline),
      works_until_(now + std::max(deadline, kSlowMax)),
      patience_(std::make_shared<Patience>(now, deadline, kClientCallTimeout)),
      last_{Errc::unavailable, fmt::format("no node of the ring answered for arc {}", arc)},
      pause_(kPauseFirst),
      hop_time_(kHopTime) {}

void ArcCall::doubt(const Endpoint& node) {
  doubtful_.insert(node);
  met_silence_ = true;
}

void ArcCall::begin(Endpoint node) {
  if (!doubtful_.contains(node)) next_.push_front(std::move(node));
}

std::optional<Endpoint> ArcCall::next() {
  if (next_.empty()) return std::nullopt;
  auto node = std::move(next_.front());
  next_.pop_front();
  return node;
}

Duration ArcCall::pause() {
  return std::exchange(pause_, std::min(pause_ * 2, kPauseMax));
}

void ArcCall::answers(const Endpoint& node) {
  silent_.erase(node);
  doubtful_.erase(node);
}

void ArcCall::found(Result<std::vector<Endpoint>> nodes, Time now) {
  looked_up_ = true;
  if (!nodes) {
    last_ = nodes.error();
    hop_time_ = std::min(2 * hop_time_, kHopTimeMax);
    return look_beyond_lookup();
  }
  next_.clear();
  std::vector<Endpoint> last;
  const auto is_silent = std::bind_front(&ArcCall::is_silent, this);
  std::ranges::partition_copy(*nodes, std::back_inserter(last), std::back_inserter(next_), is_silent);
  // A lookup may name only the leader that has failed. Another node may know the new one, and saves a second timeout.
  const bool are_all_silent = next_.empty(), is_last_try = until() - now <= kLastTry;
  const auto other = std::ranges::find_if_not(known_, is_silent);
  if (are_all_silent && !is_last_try && other != known_.end()) {
    next_.push_back(*other);
    std::erase_if(last, [&](const Endpoint& node) { return awaits_election(silent_, node, now); });
  }
  // Nodes that were silent are asked only if there are no others, or too little time is left to find any.
  if (is_last_try || are_all_silent) next_.insert(next_.end(), last.begin(), last.end());
  if (last.empty()) look_beyond_lookup();
}

/// A lookup may name only a node that has handed the arc over and is about to leave.
void ArcCall::look_beyond_lookup() {
  const auto is_clueless = [this](const Endpoint& node) { return clueless_.contains(node); };
  if (clueless_.empty() || !std::ranges::all_of(next_, is_clueless)) return;
  const auto other = std::ranges::find_if(known_, [&](auto& node) { return !is_clueless(node) && !is_silent(node); });
  if (other != known_.end()) return next_.push_back(*other);
  // They may have been asked during an election, and a node that is cut off from them names only itself.
  REACHED("call asks the known nodes again");
  clueless_.clear();
}

ArcCall::Then ArcCall::take(const Asked& asked, Time now) {
  // If this process itself was late, the call lasts that much longer: the node may have answered in time. If the
  // process was stopped, the call gets its whole time again.
  if (asked.took > asked.timeout) patience_->was_late(asked.took - asked.timeout);
  if (asked.took > asked.timeout + kStoppedFor) patience_->lasts_until(now + deadline_);
  if (asked.code == Errc::timed_out) {
    met_silence_ = true;
    patience_->too_short_for(asked.node);
  }
  // The request has expired on a slow link.
  if (asked.code == Errc::busy && asked.took > asked.timeout) patience_->too_short_for(asked.node);
  switch (asked.code) {
    case Errc::not_owner:
      // A slow leader has used up the call's time and then handed over, perhaps to a node that only a lookup finds.
      if (now + kLastTry >= until() && asked.took >= kLastTry && !tries_.empty() && tries_.back().node == asked.node &&
          tries_.back().code == Errc::timed_out)
        patience_->lasts_until(std::min(now + deadline_, works_until_));
      note(asked);
      if (asked.leader && *asked.leader != asked.node)
        follow(*asked.leader, now);
      else
        clueless_.insert(asked.node);
      if (asked.announced_leader) ask_last(*asked.announced_leader);
      last_ = {Errc::unavailable, fmt::format("arc {} has no leader at the moment", arc_)};
      return Then::next_node;
    case Errc::wrong_ring:
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::busy:
    case Errc::locked:
      note(asked);
      return asked.code == Errc::timed_out && asked.replied ? slow(asked, now) : failed(asked, now);
    case Errc::not_permitted:
      if (asked.replied) return Then::answered;
      // Whoever has the node's address now has no key of the ring.
      note(asked);
      return failed(asked, now);
    default:
      return Then::answered;
  }
}

/// A silent leader that is still named after an election timeout lives, and only this process does not hear it.
void ArcCall::follow(Endpoint node, Time now) {
  if (!awaits_election(silent_, node, now)) next_.push_front(std::move(node));
}

/// An announcement may be seconds old, so it only adds a node that this call would not ask otherwise.
void ArcCall::ask_last(Endpoint node) {
  // If it is slow, only it can say that the arc's majority lives.
  if (std::ranges::count(known_, node) == 0) known_.push_back(node);
  const auto has_refused = [&](const Try& one) { return one.node == node && one.code == Errc::not_owner; };
  if (std::ranges::count(next_, node) > 0 || std::ranges::any_of(tries_, has_refused)) return;
  REACHED("call tries the announced leader");
  next_.push_back(std::move(node));
}

void ArcCall::note(const Asked& asked) {
  tries_.push_back({asked.node, asked.code, asked.took});
  if (tries_.size() > kTriesTold) tries_.pop_front();
}

/// The node lives and leads the arc, but is slow. It is asked again, and no other: it has begun with this very request.
ArcCall::Then ArcCall::slow(const Asked& asked, Time now) {
  patience_->lasts_until(std::min(now + deadline_, works_until_));
  last_ = {Errc::unavailable, fmt::format("arc {} at {}: the node is slow to answer", arc_, asked.node.text())};
  return Then::same_node;
}

ArcCall::Then ArcCall::failed(const Asked& asked, Time now) {
  if (!asked.heard()) silent_[asked.node] = now;
  if (asked.gone()) dead_ = asked.node;
  // An error that a node sent explains more than a later silence, which therefore does not replace it.
  if (asked.replied || !said_)
    last_ = {Errc::unavailable, fmt::format("arc {} at {}: {}", arc_, asked.node.text(),
                                            Error{asked.code, asked.replied ? asked.context : "no answer"}.text())};
  said_ = said_ || asked.replied;
  return asked.heard() ? Then::same_node : Then::next_node;
}

std::string ArcCall::tries_text() const {
  std::string tries;
  for (const auto& one : tries_)
    tries += fmt::format("{}{} {} after {} ms", tries.empty() ? "" : "; ", one.node.text(), name_of(one.code),
                         std::chrono::duration_cast<std::chrono::milliseconds>(one.took).count());
  return tries;
}

Error ArcCall::given_up() const {
  const auto tries = tries_text();
  return {last_.code, tries.empty() ? last_.context : fmt::format("{} ({})", last_.context, tries)};
}

std::string ArcCall::words() const {
  auto words = fmt::format("arc {}", arc_);
  if (!tries_.empty()) words += " after " + tries_text();
  std::string silent;
  for (const auto& node : doubtful_ | std::views::take(kTriesTold))
    silent.append(silent.empty() ? "" : ", ").append(node.text());
  if (!silent.empty()) words += "; nodes that timed out earlier: " + silent;
  return printable(words);
}

}  // namespace chordfs
