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
      lines.push_back({false, fmt::format("node {} is evicted after {} s without an answer: its replicas are being "
                                          "rebuilt on other nodes. See `chordfs status`",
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
      lines.push_back(
          {true, fmt::format("node {} has lost its data: an empty node answers at its address, and its replicas are "
                             "being rebuilt. Do not stop another node until `chordfs status --wait` returns",
                             member.at.text())});
    if (emptied || !is_news) continue;
    lines.push_back(
        {true,
         fmt::format(
             "node {} has not answered for {} s. Files remain available while a majority of their replicas is up. Its "
             "replicas will be rebuilt on other nodes in {} s unless it returns. Restart it, or replace it",
             member.at.text(), seconds(silence), seconds(std::max(Duration(), evict_after_ - silence)))});
  }
  return lines;
}

}  // namespace chordfs
