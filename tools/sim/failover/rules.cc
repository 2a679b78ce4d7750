#include "tools/sim/failover/rules.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "proto/wire/mirrors.h"

namespace chordfs::failover {

namespace {
constexpr std::size_t kRandomDigits = 3;
constexpr std::uint32_t kRead = 4, kSearch = 1;

bool is_commit(std::string_view name) {
  return name.starts_with("mirror-") && !name.starts_with("mirror-1970");
}

struct User {
  std::uint32_t uid = 0, gid = 0;
  friend auto operator<=>(const User&, const User&) = default;
};

/// The lists of random_tree.cc have five entries of eight bytes after a header of four.
bool permits(const swarm::ImageEntry& entry, User user, std::uint32_t wanted) {
  const auto& attr = entry.attr;
  const auto group_class = (attr.mode() >> 3) & 7;
  const auto listed = [&](std::size_t index) { return static_cast<std::uint32_t>(entry.acl.at(6 + (8 * index))); };
  auto bits = attr.mode();
  if (user.uid == attr.uid())
    bits = attr.mode() >> 6;
  else if (!entry.acl.empty() && user.uid == swarm::kUserInAcls)
    bits = listed(1) & group_class;
  else if (user.gid == attr.gid())
    bits = entry.acl.empty() ? group_class : listed(2) & group_class;
  return (bits & wanted) != 0;
}

/// Returns the paths of the regular files that the user can read.
std::vector<swarm::TreeImage::const_iterator> readable(const swarm::TreeImage& image, User user) {
  std::set<std::string_view> open;
  std::vector<swarm::TreeImage::const_iterator> files;
  for (auto one = image.begin(); one != image.end(); ++one) {
    const std::string_view path = one->first;
    if (!path.empty() && !open.contains(path.substr(0, path.rfind('/')))) continue;
    const auto type = one->second.attr.type();
    if (type == wire::FILE_DIRECTORY && permits(one->second, user, kSearch)) open.insert(path);
    if (type == wire::FILE_REGULAR && permits(one->second, user, kRead)) files.push_back(one);
  }
  return files;
}
}  // namespace

std::string HistoryWatch::look(const Look& look) {
  const auto* mirror = find_mirror(look.settings, look.dir);
  std::set<std::string> present;
  for (const auto& one : look.snapshots) {
    const auto stem = one.name().substr(0, one.name().size() - std::min(one.name().size(), kRandomDigits));
    present.insert(stem);
    const auto made = first_seen_.try_emplace(stem, look.step_began).first->second;
    const auto* hold = find_hold(look.settings, one.id());
    const bool is_own =
        mirror != nullptr && one.cut() <= mirror->base().cut() && (hold == nullptr || hold->owner() == 0);
    if (is_own && is_commit(stem)) commits_[stem] = {made, one.cut()};
  }

  std::string wrong;
  const auto count_snapshots = [&](std::uint64_t after) {
    return std::ranges::count_if(look.snapshots,
                                 [&](const auto& one) { return one.cut() > after && is_commit(one.name()); });
  };
  auto oldest = look.now;
  for (const auto& stem : present)
    if (is_commit(stem)) oldest = std::min(oldest, first_seen_.at(stem));
  for (const auto& [stem, commit] : commits_) {
    if (present.contains(stem) || look.excuses_losses) continue;
    if (std::cmp_less(count_snapshots(commit.cut), look.keep))
      wrong = fmt::format("{} is removed with fewer than {} commits after it", stem, look.keep);
    // So many interval boundaries lie within this time at the least.
    if (commit.made < oldest && look.now - oldest < (static_cast<int>(look.keep) - 2) * look.every)
      wrong = fmt::format("without {} the history reaches back only {} s", stem, (look.now - oldest) / 1s);
  }
  // A clock that has jumped back may bring the same name again.
  const auto is_absent = [&](const auto& one) { return !present.contains(one.first); };
  std::erase_if(commits_, is_absent);
  std::erase_if(first_seen_, is_absent);

  const auto is_gone = [&](const std::set<std::string>& pin) {
    return std::ranges::none_of(pin, [&](const auto& stem) { return present.contains(stem); });
  };
  if (std::erase_if(pins_, is_gone) > 0 && !look.excuses_losses)
    wrong = "the last commit before the primary's recovery is removed";
  return wrong;
}

void HistoryWatch::pin_since(Time moment) {
  std::set<std::string> pin;
  const std::pair<const std::string, Commit>* before = nullptr;
  for (const auto& one : commits_)
    if (one.second.made >= moment)
      pin.insert(one.first);
    else if (before == nullptr || one.second.cut > before->second.cut)
      before = &one;
  if (before != nullptr) pin.insert(before->first);
  if (!pin.empty()) pins_.push_back(std::move(pin));
}

std::string find_exposure(const swarm::TreeImage& before, const swarm::TreeImage& during,
                          const swarm::TreeImage& after) {
  constexpr std::uint32_t kNobody = 65534;
  std::set<User> users{{kNobody, kNobody}, {swarm::kUserInAcls, kNobody}};
  std::set<Ino> old_inodes;
  for (const auto& [path, entry] : before) old_inodes.insert(entry.origin);
  for (const auto* image : {&before, &after})
    for (const auto& [path, entry] : *image) {
      if (entry.attr.uid() != 0) users.insert({entry.attr.uid(), kNobody});
      users.insert({kNobody, entry.attr.gid()});
    }
  for (const auto user : users) {
    std::set<std::string_view> contents;
    std::set<Ino> read_before, read_after;
    for (const auto* image : {&before, &after})
      for (const auto file : readable(*image, user)) {
        contents.insert(file->second.contents);
        (image == &before ? read_before : read_after).insert(file->second.origin);
      }
    for (const auto file : readable(during, user)) {
      const auto& entry = file->second;
      // A file that is being written has bytes of both versions.
      const bool may_read_both = read_after.contains(entry.origin) &&
                                 (read_before.contains(entry.origin) || !old_inodes.contains(entry.origin));
      if (entry.attr.size() > 0 && !contents.contains(entry.contents) && !may_read_both)
        return fmt::format("user {}:{} can read {}", user.uid, user.gid, file->first);
    }
  }
  return {};
}

}  // namespace chordfs::failover
