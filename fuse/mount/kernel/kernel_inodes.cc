#include "fuse/mount/kernel/kernel_inodes.h"

#include <linux/fuse.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <span>

#include "proto/base/at_end.h"
#include "proto/wire/limits.h"

namespace chordfs::mount {

namespace {
constexpr std::uint32_t kOrphansPerPage = 500;
constexpr Duration kNewsOverdueAfter = kSessionRenewEvery + 1s;
/// If a poll has lasted so long without any sign of overload, only its arc is unavailable.
constexpr Duration kOverloadKnownAfter = 3s;
constexpr Duration kOverloadedPollMax = 10s;
}  // namespace

KernelInodes::KernelInodes(Client& client, fs::Memos& memos)
    : client_(client),
      memos_(memos),
      arc_memos_(client.arcs().count()),
      in_arc_(client.arcs().count()),
      tasks_(client.runtime()) {
  for (auto& memo : memos_.inherit(memo::Head::kReferredArc)) {
    const auto arc = memo.head().referred_arc();
    inherited_arcs_.insert(arc);
    arc_memos_.at(arc) = std::move(memo);
  }
}

void KernelInodes::start(Remove remove, Knows knows) {
  remove_ = std::move(remove);
  knows_ = std::move(knows);
  news_at_ = client_.runtime().now();
  if (!inherited_arcs_.empty()) polls_until_ = news_at_ + kLookForOrphansEvery + 1s;
  client_.watch_orphans([this](const wire::LeaderNews& news) { hear_of(news); });
  tasks_.spawn("look for orphans", look_for_orphans());
}

awaitable<void> KernelInodes::stop() {
  client_.watch_orphans(nullptr);
  tasks_.stop();
  co_await tasks_.join();
}

// ---- What the kernel refers to ----

void KernelInodes::looked_up(Ino ino, Ino dir, std::string_view name, std::uint64_t directory_generation,
                             std::uint64_t size) {
  // The root never loses its name, so it is never an orphan.
  if (ino == kRootIno) return;
  const auto arc = client_.arc_of_ino(ino);
  auto& inode = inodes_[ino];
  inode.size_max = std::max(inode.size_max, size);
  if (++inode.references == 1) {
    ++in_arc_[arc];
    inode.is_inherited = inherited_arcs_.contains(arc);
  }
  if (directory_generation != 0) directories_[ino] = directory_generation;
  if (!arc_memos_[arc]) {
    memo::Head head;
    head.set_referred_arc(arc);
    arc_memos_[arc] = memos_.put(head);
  }
  if (dir != 0) put(ino, {dir, std::string(name)});
}

void KernelInodes::listed(Ino dir, std::string_view page) {
  fuse_direntplus entry;
  while (page.size() >= FUSE_NAME_OFFSET_DIRENTPLUS) {
    std::memcpy(&entry, page.data(), FUSE_NAME_OFFSET_DIRENTPLUS);
    const auto name = page.substr(FUSE_NAME_OFFSET_DIRENTPLUS, entry.dirent.namelen);
    if (const auto& out = entry.entry_out; out.nodeid != 0) {
      looked_up(out.nodeid, dir, name, S_ISDIR(out.attr.mode) ? out.generation : 0, out.attr.size);
      note_owner(out.nodeid, {out.attr.uid, out.attr.gid});
    }
    page.remove_prefix(std::min<std::size_t>(page.size(), FUSE_DIRENTPLUS_SIZE(&entry)));
  }
}

void KernelInodes::forgotten(Ino ino, std::uint64_t references) {
  const auto found = inodes_.find(ino);
  if (found == inodes_.end()) return;
  if (found->second.references > references) {
    found->second.references -= references;
    return;
  }
  inodes_.erase(found);
  directories_.erase(ino);
  --in_arc_[client_.arc_of_ino(ino)];
  for (auto one = by_inode_.lower_bound({ino, nullptr}); one != by_inode_.end() && one->first == ino;) {
    names_.erase(names_.find(*one->second));
    one = by_inode_.erase(one);
  }
  if (held_.erase(ino) > 0) client_.released(ino);
  forgot_.notify_all();
}

// ---- How large ----

void KernelInodes::note_size(Ino ino, std::uint64_t size) {
  if (const auto found = inodes_.find(ino); found != inodes_.end())
    found->second.size_max = std::max(found->second.size_max, size);
}

void KernelInodes::note_owner(Ino ino, Owners::Shown owner) {
  const auto found = inodes_.find(ino);
  if (found == inodes_.end()) return;
  found->second.has_owner = true;
  found->second.owner = owner;
}

std::optional<Owners::Shown> KernelInodes::owner_of(Ino ino) const {
  const auto found = inodes_.find(ino);
  if (found == inodes_.end() || !found->second.has_owner) return std::nullopt;
  return found->second.owner;
}

std::uint64_t KernelInodes::size_max(Ino ino) const {
  const auto found = inodes_.find(ino);
  return found != inodes_.end() ? found->second.size_max : UINT64_MAX;
}

void KernelInodes::set_size_max(Ino ino, std::uint64_t size) {
  // Only an earlier worker has counted the references.
  if (!refers_to(ino)) looked_up(ino, 0, "");
  auto& inode = inodes_.at(ino);
  inode.size_max = size;
  inode.is_inherited = false;
}

// ---- Under which names ----

Ino KernelInodes::at(const KnownName& place) const {
  const auto found = names_.find(place);
  return found == names_.end() ? 0 : found->second.ino;
}

std::vector<std::pair<KernelInodes::KnownName, Time>> KernelInodes::names_of(Ino ino, std::size_t count) const {
  std::vector<std::pair<KnownName, Time>> names;
  for (auto one = by_inode_.lower_bound({ino, nullptr});
       one != by_inode_.end() && one->first == ino && names.size() < count; ++one)
    names.emplace_back(*one->second, names_.at(*one->second).looked_up_at);
  return names;
}

std::vector<std::pair<KernelInodes::KnownName, Time>> KernelInodes::latest_names_of(Ino ino, std::size_t count) const {
  std::vector<std::pair<Time, const KnownName*>> all;
  for (auto one = by_inode_.lower_bound({ino, nullptr}); one != by_inode_.end() && one->first == ino; ++one)
    all.emplace_back(names_.at(*one->second).looked_up_at, one->second);
  const auto latest = std::span(all).first(std::min(count, all.size()));
  std::ranges::partial_sort(all, all.begin() + std::ssize(latest), std::greater());
  std::vector<std::pair<KnownName, Time>> names;
  for (const auto& [looked_up_at, name] : latest) names.emplace_back(*name, looked_up_at);
  return names;
}

void KernelInodes::expire(const KnownName& place) {
  if (const auto found = names_.find(place); found != names_.end()) found->second.looked_up_at = Time::min();
}

bool KernelInodes::is_expired(const KnownName& place) const {
  const auto found = names_.find(place);
  return found != names_.end() && found->second.looked_up_at == Time::min();
}

void KernelInodes::put(Ino ino, KnownName place) {
  const auto at = names_.try_emplace(std::move(place)).first;
  const auto before = std::exchange(at->second, {ino, client_.runtime().now()}).ino;
  if (before == ino) return;
  if (before != 0) by_inode_.erase({before, &at->first});
  by_inode_.emplace(ino, &at->first);
}

void KernelInodes::removed(const KnownName& place) {
  const auto found = names_.find(place);
  if (found == names_.end()) return;
  by_inode_.erase({found->second.ino, &found->first});
  names_.erase(found);
}

void KernelInodes::renamed(const KnownName& from, const KnownName& to) {
  const auto ino = at(from);
  // rename(2) does nothing if both are names of one inode.
  if (from == to || (ino != 0 && ino == at(to))) return;
  removed(from);
  removed(to);
  if (ino != 0) put(ino, to);
}

void KernelInodes::exchanged(const KnownName& one, const KnownName& other) {
  const auto first = at(one), second = at(other);
  removed(one);
  removed(other);
  if (first != 0) put(first, other);
  if (second != 0) put(second, one);
}

// ---- What has lost its last name ----

void KernelInodes::hear_of(const wire::LeaderNews& news) {
  const auto now = client_.runtime().now();
  if (now > std::exchange(news_at_, now) + kNewsOverdueAfter) polls_until_ = now + kLookForOrphansEvery + 1s;
  for (const auto ino : news.orphans())
    if (const auto arc = client_.arc_of_ino(ino); refers_to(ino) || inherited_arcs_.contains(arc)) poll(arc);
  for (const auto arc : news.orphan_arcs())
    if (arc < in_arc_.size()) due_.insert(arc);
  poll_due_arcs();
}

void KernelInodes::poll(ArcNumber arc) {
  if ((in_arc_[arc] > 0 || inherited_arcs_.contains(arc)) && looking_.try_emplace(arc, client_.runtime().now()).second)
    tasks_.spawn("look for orphans of an arc", look_for_orphans(arc));
}

/// Under overload the news is overdue for all mounts at once, and their polls would keep the ring overloaded.
void KernelInodes::poll_due_arcs() {
  const auto holds_up_others = [&, now = client_.runtime().now()](const auto& one) {
    const auto age = now - one.second;
    return client_.is_overloaded() ? age < kOverloadedPollMax : age > kSlowCallAfter && age < kOverloadKnownAfter;
  };
  while (!due_.empty() && std::ranges::none_of(looking_, holds_up_others)) {
    const auto next = due_.upper_bound(last_polled_);
    last_polled_ = due_.extract(next != due_.end() ? next : due_.begin()).value();
    poll(last_polled_);
  }
}

awaitable<void> KernelInodes::look_for_orphans() {
  auto& runtime = client_.runtime();
  // Arcs take turns, so that a node that leads many is not asked about all of them at once.
  for (std::size_t step = 0;; step = (step + 1) % kSteps) {
    co_await runtime.sleep(kLookForOrphansEvery / kSteps);
    due_.merge(std::exchange(to_ask_again_.at(step), {}));
    if (runtime.now() > news_at_ + kNewsOverdueAfter || runtime.now() < polls_until_)
      for (auto arc = step; arc < in_arc_.size(); arc += kSteps) due_.insert(static_cast<ArcNumber>(arc));
    poll_due_arcs();
  }
}

awaitable<void> KernelInodes::look_for_orphans(ArcNumber arc) {
  const AtEnd looked([this, arc] { looking_.erase(arc); });
  const auto ask_again = [&] { to_ask_again_.at(arc % kSteps).insert(arc); };
  std::vector<Ino> orphans;
  for (std::uint64_t after = 0;;) {
    wire::Query query;
    query.mutable_list_outbox()->set_entries_max(kOrphansPerPage);
    query.mutable_list_outbox()->set_orphans_after(after);
    auto listed = co_await client_.query(arc, std::move(query));
    if (!listed) {
      ask_again();
      break;
    }
    const auto last = after;
    for (const auto& entry : listed->outbox()) {
      after = std::max(after, entry.orphan());
      // `named_again`: not an orphan, but a file of which a part was cut off and is still to be cleaned. It may have
      // names.
      if (entry.named_again() || entry.orphan() == 0) continue;
      if (!refers_to(entry.orphan()) && inherited_arcs_.contains(arc) && knows_(entry.orphan()))
        looked_up(entry.orphan(), 0, "");
      if (refers_to(entry.orphan())) orphans.push_back(entry.orphan());
    }
    if (after == last) break;
  }
  if (orphans.empty()) co_return;
  ask_again();
  co_await let_go(std::move(orphans));
}

awaitable<void> KernelInodes::let_go(std::vector<Ino> orphans) {
  std::vector<Removed> names;
  for (auto ino : orphans) {
    for (auto one = by_inode_.lower_bound({ino, nullptr}); one != by_inode_.end() && one->first == ino; ++one)
      names.push_back({ino, *one->second});
    if (inherited_arcs_.contains(client_.arc_of_ino(ino))) names.push_back({ino, {}});
  }
  // The kernel is told again of inodes that were in use the last time, because it forgets a directory only after
  // everything below it.
  if (!names.empty()) co_await remove_(std::move(names));
  auto is_settled = [this](Ino ino) { return !refers_to(ino) || held_.contains(ino); };
  auto& runtime = client_.runtime();
  const auto until = runtime.now() + kForgetWithin;
  while (std::erase_if(orphans, is_settled), !orphans.empty() && runtime.now() < until)
    co_await forgot_.wait_for(runtime, until - runtime.now());
  for (auto ino : orphans) {
    if (is_settled(ino)) continue;
    // From now on the client repeats to the arc that this inode is open, as for every open file. The query tells the
    // arc at once.
    held_.insert(ino);
    client_.opened(ino);
    wire::Query query;
    query.mutable_get_inode()->set_ino(ino);
    query.mutable_get_inode()->set_open(true);
    std::ignore = co_await client_.query(client_.arc_of_ino(ino), std::move(query));
  }
}

}  // namespace chordfs::mount
