#include "daemon/arc/news/condition_news.h"

#include <fmt/format.h>

#include <utility>

#include "proto/base/recent_times.h"

namespace chordfs {

namespace {
enum class Turn { none, began, ended };

Turn follow(std::optional<Time>& last_seen, bool holds, Time now) {
  if (holds) return std::exchange(last_seen, now) ? Turn::none : Turn::began;
  if (!last_seen || now < *last_seen + ConditionNews::kOverAfter) return Turn::none;
  last_seen.reset();
  return Turn::ended;
}
}  // namespace

std::vector<NodeNews::Line> ConditionNews::look(const std::map<Uuid, Messenger::Node>& nodes, Duration own_sync,
                                                Time now) {
  std::erase_if(told_, [&](const auto& one) { return !nodes.contains(one.first); });
  std::vector<NodeNews::Line> lines;
  for (const auto& [id, node] : nodes) {
    if (node.heard + NodeNews::kLostAfter < now) continue;
    auto& told = told_[id];
    const auto say = [&](bool warns, std::string_view what) {
      lines.push_back({warns, fmt::format("node {} {}", node.at.text(), what)});
    };
    if (!std::exchange(told.leaving, node.leaving) && node.leaving)
      say(false, "is leaving the ring and moving its replicas to other nodes. Let it run until it exits");
    const auto full = follow(told.full, node.room > Room::growth, now);
    if (full == Turn::began)
      say(true, "has a full disk: writers may get ENOSPC. Delete files, add a node, or give it a larger disk");
    if (full == Turn::ended) say(false, "has free space again");
    const auto slow = follow(told.slow, own_sync > Duration() && is_slow_disk(node.sync_time, own_sync), now);
    if (slow == Turn::began)
      say(true, fmt::format("has a slow disk: a sync takes {} ms there and {:.1f} ms here. Writes may be delayed. "
                            "Check dmesg and smartctl -a on that machine",
                            node.sync_time / 1ms, own_sync / 1.0ms));
    if (slow == Turn::ended) say(false, "no longer has a slow disk");
  }
  return lines;
}

}  // namespace chordfs
