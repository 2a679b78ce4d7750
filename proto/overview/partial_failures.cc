#include "proto/overview/partial_failures.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <map>
#include <tuple>

#include "proto/base/recent_times.h"
#include "proto/base/text/printable.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
using FailureKind = PartialFailure::Kind;

std::string address_text(const wire::Status& status) {
  return printable(endpoint_of(status.peer()).text());
}

std::string megabits_text(std::uint64_t bytes_per_second) {
  return fmt::format("{:.1f} Mbit/s", static_cast<double>(bytes_per_second) * 8 / 1e6);
}

Duration reported_time(std::uint64_t microseconds) {
  return std::chrono::microseconds(std::min<std::uint64_t>(microseconds, INT32_MAX));
}

// ---- Nodes ----

void add_slow_node(const wire::Status& status, std::vector<PartialFailure>& found) {
  const auto& cause = status.work().slowness();
  if (cause.lag_microseconds() == 0 && cause.link_bytes_per_second() == 0) return;
  PartialFailure failure{.kind = FailureKind::slow_node, .node = address_text(status)};
  if (cause.lag_microseconds() > 0) {
    failure.text = fmt::format("{} is slow: it waits {} ms for a CPU", failure.node, cause.lag_microseconds() / 1000);
    failure.advice = "check that machine's load and swapping with top, and the node's CPU quota";
  } else {
    failure.text =
        fmt::format("{} is slow: its link carries {}, those of other nodes {}", failure.node,
                    megabits_text(cause.link_bytes_per_second()), megabits_text(cause.peers_bytes_per_second()));
    failure.advice = "check that machine's cable and switch port, with ethtool and ip -s link";
  }
  found.push_back(std::move(failure));
}

// ---- Disks ----

/// Returns the upper median of the known times, so that only a minority can stand out; of two the shorter one.
Duration usual_sync(std::vector<Duration> times) {
  std::erase(times, Duration());
  std::ranges::sort(times);
  return times.empty() ? Duration() : times[times.size() == 2 ? 0 : times.size() / 2];
}

/// This includes the wait behind other writes. Nodes before 0.5 report nothing else.
Duration log_sync(const wire::Status& status) {
  return reported_time(status.work().recent_sync_microseconds());
}

Duration disk_sync(const wire::Status& status, int disk) {
  const auto& disks = status.blocks().disks();
  return disk < disks.size() ? reported_time(disks[disk].recent_sync_microseconds()) : Duration();
}

PartialFailure slow_disk_of(const wire::Status& status, int disk, Duration time, Duration usual) {
  const auto node = address_text(status);
  const auto path = disk < status.blocks().disks_size() ? printable(status.blocks().disks(disk).path()) : "";
  return {
      .kind = FailureKind::slow_disk,
      .node = node,
      .disk = path,
      .text = fmt::format("{}: its disk {}takes {:.0f} ms for a sync, {} {:.1f} ms", node, disk == 0 ? "" : path + " ",
                          time / 1.0ms, disk == 0 ? "those of the other nodes" : "other data disks", usual / 1.0ms),
      .advice = fmt::format("check {} with dmesg and smartctl -a on that machine{}", path.empty() ? "the disk" : path,
                            disk == 0 ? "" : "; chordfs disk drain empties it")};
}

/// First disks are often SSDs and further ones hard disks, so each is compared with its own kind.
void add_slow_disks(const std::vector<wire::Status>& statuses, std::vector<PartialFailure>& found) {
  std::vector<Duration> logs, firsts, furthers;
  for (const auto& status : statuses) {
    logs.push_back(log_sync(status));
    firsts.push_back(disk_sync(status, 0) > 0s ? disk_sync(status, 0) : log_sync(status));
    for (int disk = 1; disk < status.blocks().disks_size(); ++disk) furthers.push_back(disk_sync(status, disk));
  }
  const auto of_logs = usual_sync(logs), of_firsts = usual_sync(firsts), of_furthers = usual_sync(furthers);
  for (const auto& status : statuses) {
    // A process without a CPU cannot time its disks.
    if (status.work().slowness().lag_microseconds() > 0) continue;
    const auto judge = [&](int disk, Duration time, Duration usual) {
      if (is_slow_disk(time, usual)) found.push_back(slow_disk_of(status, disk, time, usual));
    };
    // Other programs often share the first disk. The log's median outlasts their bursts.
    if (const auto found_slow = status.work().slowness().sync_microseconds(); found_slow > 0)
      judge(0, reported_time(found_slow), of_firsts);
    else if (const auto time = disk_sync(status, 0); time > 0s)
      judge(0, std::min(time, log_sync(status)), of_firsts);
    else
      judge(0, log_sync(status), of_logs);
    for (int disk = 1; disk < status.blocks().disks_size(); ++disk) judge(disk, disk_sync(status, disk), of_furthers);
  }
}

// ---- Links ----

FailureKind failure_kind_of(const wire::LinkFault& fault) {
  if (fault.kind() == wire::LinkFault::SLOW) return FailureKind::slow_link;
  return fault.kind() == wire::LinkFault::BROKEN ? FailureKind::broken_link : FailureKind::drops_large_packets;
}

void describe_link(PartialFailure& link, std::uint64_t bytes_per_second) {
  auto other = link.mounts.empty() ? link.peer : "the mount " + *link.mounts.begin();
  if (link.mounts.size() > 1) other += fmt::format(" (and {} more)", link.mounts.size() - 1);
  link.text = fmt::format("the link between {} and {} ", link.node, other);
  if (link.kind == FailureKind::broken_link) {
    link.text += "is broken";
    link.advice = "requests go through another node; check the firewalls and routes at both ends";
  } else if (link.kind == FailureKind::drops_large_packets) {
    link.text += "drops large packets";
    link.advice = "give both ends and all switch ports between them the same MTU; ip link shows it";
  } else {
    link.text += "carries only " + megabits_text(bytes_per_second);
    link.advice = "check the switches and traffic limits between them, with iperf3";
  }
}

void add_faulty_links(const std::vector<wire::Status>& statuses, const std::set<std::string>& addresses,
                      std::vector<PartialFailure>& found) {
  struct Reports {
    std::set<std::string> mounts;
    std::uint64_t rate = UINT64_MAX;
  };
  std::map<std::tuple<FailureKind, std::string, std::string>, Reports> links;
  const auto add = [&](const wire::LinkFault& fault, std::string peer, const wire::MountWork* mount) {
    if (!wire::LinkFault::Kind_IsValid(fault.kind()) || !addresses.contains(fault.to())) return;
    auto node = printable(fault.to());
    if (mount == nullptr && peer < node) std::swap(node, peer);
    auto& reports = links[{failure_kind_of(fault), node, peer}];
    reports.rate = std::min(reports.rate, fault.bytes_per_second());
    if (mount != nullptr) reports.mounts.insert(printable(mount->name()));
  };
  std::set<std::string> slow_nodes;
  for (const auto& status : statuses) {
    if (status.work().has_slowness()) slow_nodes.insert(address_text(status));
    for (const auto& fault : status.work().link_faults()) add(fault, address_text(status), nullptr);
    for (const auto& mount : status.work().mounts())
      for (const auto& fault : mount.link_faults()) add(fault, "", &mount);
  }
  std::set<std::pair<std::string, std::string>> named;
  for (auto& [key, reports] : links) {
    const auto& [kind, node, peer] = key;
    if (kind == FailureKind::slow_link && (slow_nodes.contains(node) || slow_nodes.contains(peer))) continue;
    if (!peer.empty() && !named.emplace(node, peer).second) continue;
    found.push_back({.kind = kind, .node = node, .peer = peer, .mounts = std::move(reports.mounts)});
    describe_link(found.back(), reports.rate);
  }
}
}  // namespace

std::vector<PartialFailure> partial_failures_of(const std::vector<wire::Status>& statuses,
                                                const std::set<std::string>& addresses) {
  std::vector<PartialFailure> found;
  for (const auto& status : statuses) add_slow_node(status, found);
  add_slow_disks(statuses, found);
  add_faulty_links(statuses, addresses, found);
  std::ranges::sort(found, {}, [](const auto& one) { return std::tie(one.kind, one.node, one.peer, one.disk); });
  return found;
}

std::string_view name_of(PartialFailure::Kind kind) {
  switch (kind) {
    case FailureKind::slow_node:
      return "slow_node";
    case FailureKind::slow_disk:
      return "slow_disk";
    case FailureKind::drops_large_packets:
      return "drops_large_packets";
    case FailureKind::broken_link:
      return "broken_link";
    case FailureKind::slow_link:
      return "slow_link";
  }
  return "?";
}

boost::json::object to_json(const PartialFailure& failure) {
  boost::json::array ends, mounts;
  if (!failure.peer.empty() || !failure.mounts.empty()) ends.emplace_back(failure.node);
  if (!failure.peer.empty()) ends.emplace_back(failure.peer);
  for (const auto& mount : failure.mounts) mounts.emplace_back(mount);
  return {{"kind", name_of(failure.kind)}, {"node", failure.node}, {"ends", std::move(ends)},
          {"mounts", std::move(mounts)},   {"disk", failure.disk}, {"text", failure.text},
          {"advice", failure.advice}};
}

}  // namespace chordfs
