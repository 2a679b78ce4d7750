#include "daemon/arc/node_news.h"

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
      lines.push_back({false, fmt::format("node {}: what it shared with this one has been copied to others, after {} s",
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
    if (!member.silent || member.leaving || silence < kLostAfter || lost_.contains(node)) continue;
    lost_[node] = {member.at, member.heard};
    lines.push_back(
        {true, fmt::format("node {} has not answered for {} s. Files are there as long as most nodes that "
                           "have copies of them are; unless it comes back, what it held is copied to others "
                           "in {} s. Start it again, or a new one in its place",
                           member.at.text(), seconds(silence), seconds(std::max(Duration(), evict_after_ - silence)))});
  }
  return lines;
}

}  // namespace chordfs
