#include "daemon/arc/news/node_news.h"

#include <fmt/format.h>

#include <algorithm>

namespace chordfs {

namespace {
std::int64_t seconds(Duration duration) {
  return std::chrono::round<std::chrono::seconds>(duration).count();
}
}  // namespace

std::vector<NodeNews::Line> NodeNews::look(const std::map<Uuid, Member>& members, Time now) {
  std::vector<Line> lines;
  std::erase_if(lost_, [&](const auto& one) {
    const auto& [node, lost] = one;
    const auto member = members.find(node);
    if (member == members.end()) {
      lines.push_back(
          {false,
           fmt::format("node {}: others stand in for it after {} s; `chordfs status` says how many copies there are",
                       lost.at.text(), seconds(now - lost.since))});
      replaced_.insert(one);
    } else if (member->second.heard > lost.since) {
      lines.push_back(
          {false, fmt::format("node {} is back after {} s", member->second.at.text(), seconds(now - lost.since))});
    } else {
      return false;
    }
    return true;
  });
  for (const auto& [node, member] : members) {
    const auto silence = now - member.heard;
    if (!member.silent || member.leaving || silence < kLostAfter) continue;
    const auto [lost, is_news] = lost_.try_emplace(node, member.at, member.heard);
    const bool emptied = std::ranges::any_of(
        members, [&](const auto& other) { return other.second.at == member.at && other.second.heard > member.heard; });
    if (emptied && !std::exchange(lost->second.emptied, true))
      lines.push_back({true, fmt::format("node {} has lost its disk: a new node answers there, and copies are made "
                                         "again from the others. Stop no node before `chordfs status --wait` has ended",
                                         member.at.text())});
    if (emptied || !is_news) continue;
    lines.push_back(
        {true, fmt::format("node {} has not answered for {} s. Files are there as long as most nodes that "
                           "have copies of them are; unless it comes back, what it held is copied to others "
                           "in {} s. Start it again, or a new one in its place",
                           member.at.text(), seconds(silence), seconds(std::max(Duration(), evict_after_ - silence)))});
  }
  return lines;
}

}  // namespace chordfs
