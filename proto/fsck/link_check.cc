#include "proto/fsck/link_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/wire/posix/names.h"

namespace chordfs::fsck {

namespace {
using End = wire::CheckLinkEnd;

constexpr int kLinkRounds = 8, kEqualReadsNeeded = 3;
constexpr Duration kLinkPause = 20ms;

bool is_present(const End& end) {
  return end.state() == End::PRESENT;
}

bool has_other_type(const wire::CheckLink& link, const End& inode) {
  return link.type() != 0 && link.type() != inode.type();
}

/// Leaders before version 0.5 tell no flags.
bool has_other_flags(const auto& partition, const End& inode) {
  return partition.has_flags() && inode.has_flags() && partition.flags() != inode.flags();
}
}  // namespace

awaitable<Result<LinkCheck::Ends>> LinkCheck::ask(Side side, const Links& links, std::vector<ArcNumber> arcs) {
  std::map<ArcNumber, std::vector<std::size_t>> by_arc;
  for (std::size_t i = 0; i < links.size(); ++i) by_arc[arcs[i]].push_back(i);
  const std::vector<std::pair<ArcNumber, std::vector<std::size_t>>> groups(by_arc.begin(), by_arc.end());
  Ends ends(links.size());
  const auto ask_group = [&](std::size_t group) -> awaitable<Result<void>> {
    const auto& [arc, members] = groups[group];
    wire::CheckRecords request;
    request.set_back_references(back_references_);
    for (const auto i : members)
      *(side == Side::inode ? request.add_inode_ends() : request.add_entry_ends()) = links[i];
    CO_TRY(const auto page, co_await arcs_.check(arc, std::move(request)));
    if (page && std::cmp_not_equal(page->ends_size(), members.size()))
      arcs_.give_up(arc, {Errc::bad_message, "malformed reply: it is about other links than were requested"});
    else if (page)
      for (int i = 0; const auto member : members) ends[member] = page->ends(i++);
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(arcs_.client().runtime(), groups.size(), kArcsAtOnce, ask_group));
  co_return ends;
}

awaitable<Result<LinkCheck::Ends>> LinkCheck::inode_ends(const Links& links) {
  std::vector<ArcNumber> arcs;
  for (const auto& link : links) arcs.push_back(arcs_.client().arc_of_ino(link.ino()));
  co_return co_await ask(Side::inode, links, std::move(arcs));
}

awaitable<Result<LinkCheck::Ends>> LinkCheck::entry_ends(const Links& links) {
  const auto& map = arcs_.client().arcs();
  std::vector<ArcNumber> arcs;
  for (const auto& link : links) arcs.push_back(arc_of_partition(map, link.dir(), link.partition() ? link.hash() : 0));
  CO_TRY(auto ends, co_await ask(Side::entry, links, std::exchange(arcs, {})));
  Links referred;
  std::vector<std::size_t> indices;
  for (std::size_t i = 0; i < links.size(); ++i) {
    if (!ends[i] || ends[i]->state() != End::ELSEWHERE) continue;
    referred.push_back(links[i]);
    indices.push_back(i);
    arcs.push_back(arc_of_partition(map, links[i].dir(), ends[i]->partition()));
  }
  CO_TRY(auto there, co_await ask(Side::entry, referred, std::move(arcs)));
  for (std::size_t i = 0; i < indices.size(); ++i) {
    // The partition is part of what must stay the same, because a split may move the entry between the two reads.
    if (there[i]) there[i]->set_partition(ends[indices[i]]->partition());
    ends[indices[i]] = std::move(there[i]);
  }
  co_return ends;
}

awaitable<Result<void>> LinkCheck::check(const wire::CheckPage& page) {
  for (int i = 0; i < std::min(page.directories_size(), page.parents_size()); ++i)
    parents_.emplace_back(page.directories(i), page.parents(i));
  const Links entries(page.entries().begin(), page.entries().end());
  const Links references(page.back_references().begin(), page.back_references().end());
  CO_TRY(const auto inodes, co_await inode_ends(entries));
  CO_TRY(const auto names, co_await entry_ends(references));
  Links suspects;
  for (std::size_t i = 0; i < entries.size(); ++i)
    if (inodes[i] &&
        (!is_present(*inodes[i]) || has_other_type(entries[i], *inodes[i]) || has_other_flags(entries[i], *inodes[i])))
      suspects.push_back(entries[i]);
  for (std::size_t i = 0; i < references.size(); ++i)
    if (names[i] && !is_present(*names[i])) suspects.push_back(references[i]);
  co_return co_await confirm(std::move(suspects));
}

std::optional<Finding> LinkCheck::mismatch(const wire::CheckLink& link, const End& inode, const End& entry) const {
  const auto about = [&](std::uint64_t ino, std::string detail) {
    return Finding{.kind = Finding::Kind::bad_link,
                   .arc = arcs_.client().arc_of_ino(ino),
                   .ino = ino,
                   .entry = entry.name(),
                   .detail = std::move(detail)};
  };
  if (is_present(entry) && is_present(inode) && has_other_flags(entry, inode))
    return about(link.dir(), fmt::format("part {:x} of this directory is not immutable or append-only as the directory "
                                         "is: set or clear these flags again with chattr",
                                         link.hash()));
  if (is_present(entry) == is_present(inode)) {
    if (!is_present(entry) || !has_other_type(link, inode)) return std::nullopt;
    return about(link.dir(), fmt::format("the directory entry has a different file type than inode {}", link.ino()));
  }
  if (link.partition())
    return about(link.dir(), fmt::format("part {:x} of this directory, which is stored in several parts, is {}",
                                         link.hash(), is_present(entry) ? "not listed in the directory" : "missing"));
  if (is_present(entry))
    return about(link.dir(), fmt::format("the directory entry refers to inode {}, which {}", link.ino(),
                                         inode.type() == 0 ? "does not exist" : "does not list that link"));
  // Without back-references the inode's end says only that it has some name.
  if (!back_references_) return std::nullopt;
  return about(link.ino(), fmt::format("the inode lists a link that directory {} does not have", link.dir()));
}

awaitable<Result<void>> LinkCheck::confirm(Links suspects) {
  struct Seen {
    std::string ends = {};
    int times = 0;
  };
  std::vector<Seen> seen(suspects.size());
  for (int round = 0; round < kLinkRounds && !suspects.empty(); ++round) {
    REACHED("verify reads a link again");
    co_await arcs_.client().runtime().sleep(kLinkPause * round * round);
    CO_TRY(const auto inodes, co_await inode_ends(suspects));
    CO_TRY(const auto entries, co_await entry_ends(suspects));
    const auto links = std::exchange(suspects, {});
    const auto before = std::exchange(seen, {});
    for (std::size_t i = 0; i < links.size(); ++i) {
      if (!inodes[i] || !entries[i]) continue;
      Seen now;
      if (inodes[i]->state() != End::LOCKED && entries[i]->state() != End::LOCKED) {
        auto finding = mismatch(links[i], *inodes[i], *entries[i]);
        if (!finding) continue;
        now.ends = inodes[i]->SerializeAsString() + '/' + entries[i]->SerializeAsString();
        now.times = now.ends == before[i].ends ? before[i].times + 1 : 1;
        if (now.times == kEqualReadsNeeded) {
          report_.findings.push_back(*std::move(finding));
          if (!links[i].partition() && is_present(*entries[i]) != is_present(*inodes[i]))
            report_.broken_links.push_back({.dir = links[i].dir(),
                                            .hash = links[i].hash(),
                                            .ino = links[i].ino(),
                                            .name = entries[i]->name(),
                                            .type = static_cast<wire::FileType>(inodes[i]->type()),
                                            .is_linked = inodes[i]->nlink() > 0});
          continue;
        }
      }
      suspects.push_back(links[i]);
      seen.push_back(std::move(now));
    }
  }
  changing_ += suspects.size();
  co_return Result<void>();
}

awaitable<Result<void>> LinkCheck::find_loops() {
  std::ranges::sort(parents_);
  const auto none = parents_.size();
  const auto parent_of = [&](std::size_t child) {
    const auto parent = parents_[child].second;
    const auto found = std::ranges::lower_bound(parents_, std::pair<std::uint64_t, std::uint64_t>(parent, 0));
    return found != parents_.end() && found->first == parent ? static_cast<std::size_t>(found - parents_.begin())
                                                             : none;
  };
  // Each directory is visited once. A climb that meets its own trail has found a loop.
  std::vector<std::size_t> climb_of(parents_.size(), none);
  for (std::size_t start = 0; start < parents_.size(); ++start) {
    auto at = start;
    for (; at != none && climb_of[at] == none; at = parent_of(at)) climb_of[at] = start;
    if (at == none || climb_of[at] != start) continue;
    std::vector<std::uint64_t> loop{parents_[at].first};
    for (auto next = parent_of(at); next != at; next = parent_of(next)) loop.push_back(parents_[next].first);
    CO_TRY_VOID(co_await confirm_loop(std::move(loop)));
  }
  co_return Result<void>();
}

/// Directories that were moved during the scan may only seem to form a loop.
awaitable<Result<void>> LinkCheck::confirm_loop(std::vector<std::uint64_t> loop) {
  Links links(loop.size());
  for (std::size_t i = 0; i < loop.size(); ++i) links[i].set_ino(loop[i]);
  CO_TRY(const auto first, co_await inode_ends(links));
  CO_TRY(const auto second, co_await inode_ends(links));
  for (std::size_t i = 0; i < loop.size(); ++i) {
    const auto holds = [&](const std::optional<End>& end) {
      return end && end->state() != End::LOCKED && end->nlink() > 0 && end->parent() == loop[(i + 1) % loop.size()];
    };
    if (!holds(first[i]) || !holds(second[i]) || first[i]->version() != second[i]->version()) co_return Result<void>();
  }
  const auto ino = std::ranges::min(loop);
  report_.findings.push_back(
      {.kind = Finding::Kind::directory_loop, .arc = arcs_.client().arc_of_ino(ino), .ino = ino});
  co_return Result<void>();
}

}  // namespace chordfs::fsck
