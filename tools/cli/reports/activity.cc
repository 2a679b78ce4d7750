#include "tools/cli/reports/activity.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <map>
#include <string_view>

#include "proto/rpc/endpoint.h"
#include "proto/wire/work.h"

namespace chordfs::cli {

namespace {
/// Its answer waits for news.
constexpr std::string_view kWaits = "renew_leases";

using Calls = google::protobuf::RepeatedPtrField<wire::Timed>;

/// A program that was started anew begins to count at 0.
std::uint64_t grown(std::uint64_t before, std::uint64_t after) {
  return after >= before ? after - before : after;
}

Doing doing_between(std::string name, const Calls& before, const Calls& after, double seconds) {
  std::map<std::string, const wire::Timed*> known;
  for (const auto& one : before) known[one.what()] = &one;
  Doing doing{.name = std::move(name)};
  std::uint64_t count = 0, time = 0, longest = 0;
  for (const auto& one : after) {
    if (one.what() == kWaits) continue;
    const auto* old = known.contains(one.what()) ? known[one.what()] : &wire::Timed::default_instance();
    const auto took = grown(old->microseconds(), one.microseconds());
    count += grown(old->count(), one.count());
    time += took;
    if (took > longest) doing.mostly = one.what();
    longest = std::max(longest, took);
  }
  doing.per_second = static_cast<double>(count) / seconds;
  doing.each = wire::mean(count, time);
  return doing;
}

using Mounts = std::map<std::string, const wire::MountWork*>;  ///< By name.

/// If a mount's session has moved to another node, the former one may still tell what it heard last.
Mounts mounts_of(const std::vector<wire::Status>& statuses) {
  const auto total = [](const wire::MountWork& work) {
    std::uint64_t calls = 0;
    for (const auto& one : work.calls()) calls += one.count();
    return calls;
  };
  Mounts mounts;
  for (const auto& status : statuses)
    for (const auto& mount : status.work().mounts())
      if (auto& known = mounts[mount.name()]; !known || total(*known) < total(mount)) known = &mount;
  return mounts;
}

void sort(std::vector<Doing>& all) {
  std::erase_if(all, [](const Doing& one) { return one.per_second == 0; });
  std::ranges::sort(all, std::greater(), &Doing::per_second);
}
}  // namespace

Activity activity_over(const std::deque<Look>& looks) {
  Activity activity;
  const auto& last = looks.back();
  const auto add = [&](std::vector<Doing>& all, const auto& now, const auto& find, const auto& compare) {
    const auto first = std::ranges::find_if(looks, [&](const Look& look) { return find(look) != nullptr; });
    const auto seconds = std::chrono::duration<double>(last.at - first->at).count();
    if (seconds > 0) all.push_back(compare(*find(*first), now, seconds));
  };
  std::map<const Look*, Mounts> mounts;
  for (const auto& look : looks) mounts[&look] = mounts_of(look.statuses);
  for (const auto& [name, mount] : mounts.at(&last)) {
    const auto find = [&mounts, &name](const Look& look) {
      const auto& known = mounts.at(&look);
      const auto found = known.find(name);
      return found == known.end() ? nullptr : found->second;
    };
    add(activity.mounts, *mount, find,
        [&name](const wire::MountWork& old, const wire::MountWork& work, double seconds) {
          auto doing = doing_between(name, old.calls(), work.calls(), seconds);
          doing.read = static_cast<double>(grown(old.bytes_read(), work.bytes_read())) / seconds;
          doing.written = static_cast<double>(grown(old.bytes_written(), work.bytes_written())) / seconds;
          return doing;
        });
  }
  for (const auto& status : last.statuses) {
    const auto find = [&status](const Look& look) {
      const auto found = std::ranges::find_if(
          look.statuses, [&](const wire::Status& one) { return one.peer().node() == status.peer().node(); });
      return found == look.statuses.end() ? nullptr : &*found;
    };
    add(activity.nodes, status, find, [](const wire::Status& old, const wire::Status& now, double seconds) {
      auto doing = doing_between(endpoint_of(now.peer()).text(), old.work().requests(), now.work().requests(), seconds);
      const auto &before = old.work().syncs(), &after = now.work().syncs();
      if (const auto syncs = grown(before.count(), after.count()); syncs > 0)
        doing.sync = wire::mean(syncs, grown(before.microseconds(), after.microseconds()));
      return doing;
    });
  }
  sort(activity.mounts);
  sort(activity.nodes);
  return activity;
}

}  // namespace chordfs::cli
