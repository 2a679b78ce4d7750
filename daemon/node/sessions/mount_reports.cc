#include "daemon/node/sessions/mount_reports.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "proto/base/text/printable.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
/// What a kind of call can be called: "read", "copy_file_range".
bool is_kind(std::string_view name) {
  constexpr std::size_t kLongest = 20;
  return !name.empty() && name.size() <= kLongest &&
         std::ranges::all_of(name, [](char c) { return c == '_' || (c >= 'a' && c <= 'z'); });
}

void make_fit(wire::MountWork& work) {
  work.set_name(printable(work.name(), kNameBytesMax));
  auto& calls = *work.mutable_calls();
  std::set<std::string> kinds;
  const auto unfit = std::ranges::remove_if(
      calls, [&](const wire::Timed& timed) { return !is_kind(timed.what()) || !kinds.insert(timed.what()).second; });
  calls.erase(unfit.begin(), unfit.end());
  if (calls.size() > kCallKindsMax) calls.DeleteSubrange(kCallKindsMax, calls.size() - kCallKindsMax);
  for (auto& timed : calls) timed.clear_took();
}
}  // namespace

void MountReports::take(Session session, wire::MountWork work, Time now) {
  std::erase_if(reports_, [now](const auto& one) { return one.second.at + kSessionTtl <= now; });
  if (reports_.size() >= kMountsShownMax && !reports_.contains(session)) return;
  make_fit(work);
  reports_[session] = {std::move(work), now};
}

void MountReports::add_to(wire::NodeWork& work, Time now) const {
  std::set<std::string> names;
  for (const auto& [session, report] : reports_) {
    if (report.at + kSessionTtl <= now) continue;
    auto& mount = *work.add_mounts() = report.work;
    // Two containers may have the same name and the same mount point.
    for (int number = 2; !names.insert(mount.name()).second; ++number)
      mount.set_name(fmt::format("{} ({})", report.work.name(), number));
  }
}

}  // namespace chordfs
