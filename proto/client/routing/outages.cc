#include "proto/client/routing/outages.h"

#include <algorithm>

namespace chordfs {

/// An arc that nobody has asked for longer than an attempt takes may be back.
bool Outages::Outage::is_current(Time now) const {
  constexpr Duration kForgottenAfter = 30s;
  return now < last_failure + kForgottenAfter;
}

bool Outages::failed(ArcNumber arc, Time begun, Time now) {
  std::erase_if(arcs_, [now](const auto& one) { return !one.second.is_current(now); });
  const bool is_first = arcs_.empty();
  if (is_first) since_ = begun;
  arcs_.try_emplace(arc, Outage{begun, now}).first->second.last_failure = now;
  return is_first;
}

std::optional<Duration> Outages::answered(ArcNumber arc, Time now) {
  if (arcs_.erase(arc) == 0 || any(now)) return std::nullopt;
  return now - since_;
}

Time Outages::since(ArcNumber arc, Time now) const {
  const auto found = arcs_.find(arc);
  return found != arcs_.end() && found->second.is_current(now) ? found->second.since : now;
}

bool Outages::any(Time now) const {
  return std::ranges::any_of(arcs_, [now](const auto& one) { return one.second.is_current(now); });
}

}  // namespace chordfs
