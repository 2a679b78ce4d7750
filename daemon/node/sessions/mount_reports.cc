#include "daemon/node/sessions/mount_reports.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/limits.h"
#include "proto/wire/work.h"

namespace chordfs {

namespace {
/// What a kind of call can be called: "read", "copy_file_range".
bool is_kind(std::string_view name) {
  constexpr std::size_t kLongest = 20;
  return !name.empty() && name.size() <= kLongest &&
         std::ranges::all_of(name, [](char c) { return c == '_' || (c >= 'a' && c <= 'z'); });
}

void bound_link_faults(wire::MountWork& work) {
  constexpr int kLinkFaultsMax = 16;
  auto& faults = *work.mutable_link_faults();
  if (faults.size() > kLinkFaultsMax) faults.DeleteSubrange(kLinkFaultsMax, faults.size() - kLinkFaultsMax);
  for (auto& fault : faults) {
    fault.DiscardUnknownFields();
    for (auto* address : {fault.mutable_to(), fault.mutable_relay()}) {
      const auto at = parse_endpoint(*address);
      *address = at && at->host.size() <= kHostBytesMax && is_host(at->host) ? at->text() : "";
    }
  }
}

void make_fit(wire::MountWork& work) {
  bound_link_faults(work);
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

void MountReports::add_to_history(const wire::MountWork& before, const wire::MountWork& after, std::int64_t wall_now) {
  constexpr std::int64_t kMinuteNanoseconds = 60'000'000'000;
  const auto earlier = wire::sum_of(before.calls()), later = wire::sum_of(after.calls());
  // A mount whose worker was restarted counts from zero again.
  if (later.count() <= earlier.count()) return;
  const auto number = wall_now / kMinuteNanoseconds;
  if (history_.empty() || history_.back().number() != number) history_.emplace_back().set_number(number);
  if (history_.size() > kMinutesKept) history_.pop_front();
  const auto growth = [](std::uint64_t from, std::uint64_t to) { return to - std::min(from, to); };
  auto& minute = history_.back();
  minute.set_calls(minute.calls() + growth(earlier.count(), later.count()));
  minute.set_microseconds(minute.microseconds() + growth(earlier.microseconds(), later.microseconds()));
  minute.set_bytes_read(minute.bytes_read() + growth(before.bytes_read(), after.bytes_read()));
  minute.set_bytes_written(minute.bytes_written() + growth(before.bytes_written(), after.bytes_written()));
}

void MountReports::take(Session session, wire::MountWork work, Time now, std::int64_t wall_now) {
  std::erase_if(reports_, [now](const auto& one) { return one.second.at + kSessionTtl <= now; });
  if (reports_.size() >= kMountsShownMax && !reports_.contains(session)) return;
  make_fit(work);
  // The first report of a mount also counts what it has told other nodes, so only the following ones add to the
  // history.
  if (const auto last = reports_.find(session); last != reports_.end())
    add_to_history(last->second.work, work, wall_now);
  reports_[session] = {std::move(work), now};
}

void MountReports::add_to(wire::NodeWork& work, Time now) const {
  work.mutable_history()->Add(history_.begin(), history_.end());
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
