#include "tools/cli/reports/examination.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <numeric>
#include <utility>

#include "proto/cluster/cluster_map.h"
#include "proto/overview/domains.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/health.h"

namespace chordfs::cli {

namespace {
/// A node gives half of its descriptors to connections, and a quarter to tables.
constexpr std::uint64_t kOpenFilesMin = 4096;
constexpr std::uint64_t kFreeOneIn = 10;
/// Disks are never exactly alike: a smaller share of unusable capacity is not worth a note.
constexpr std::uint64_t kStrandedOneIn = 10;
/// Much longer than the nodes are asked one after another.
constexpr std::chrono::nanoseconds kClockApart = 5s;
/// The oldest Linux that is supported.
constexpr std::pair kKernelMin{5, 10};

std::string name_of_node(const wire::Status& status) {
  return printable(endpoint_of(status.peer()).text());
}

void look_at_disks(const RingLook& look, std::vector<Symptom>& found) {
  const auto& statuses = look.statuses;
  const auto before = found.size();
  for (const auto& node : look.health.map.nodes)
    if (node.stalled_for)
      found.push_back({false,
                       fmt::format("{}: its first disk has not finished a write or a read for {}",
                                   printable(node.at.text()), human(*node.stalled_for)),
                       "the node rejoins once the disk responds: check it with dmesg and smartctl -a on that machine"});
  for (const auto& status : statuses) {
    if (status.disk_total() > 0 && status.disk_free() < status.disk_total() / kFreeOneIn)
      found.push_back({false,
                       fmt::format("{}: only {} of {} are free on its disk", name_of_node(status),
                                   human(status.disk_free()), human(status.disk_total())),
                       "delete files, or add a node: chordfs invite node"});
    if (const auto& disks = status.blocks().disks(); disks.size() > 1)
      if (const auto& disk = disks[0]; disk.free() < disk.total() / kFreeOneIn)
        found.push_back({false,
                         fmt::format("{}: only {} of {} are free on its first disk, {}", name_of_node(status),
                                     human(disk.free()), human(disk.total()), printable(disk.path())),
                         "make space there: the node takes no more blocks once its metadata has none"});
  }
  const auto slow =
      std::ranges::count(look.health.partial_failures, PartialFailure::Kind::slow_disk, &PartialFailure::kind);
  if (found.size() == before && slow == 0)
    found.push_back(
        {true, "the disks of the nodes that answer have free space, and none is much slower than the others", {}});
}

/// A zone or a host takes only its share of each block, so what it has beyond the others stays empty.
void look_at_capacity(const RingLook& look, std::vector<Symptom>& found) {
  // The size of a node that is missing is not known.
  if (!look.health.well()) return;
  auto map = look.health.map.members();
  const auto shards = std::min(map.nodes.size(), map.layout.is_coded() ? map.layout.width() : map.replicas);
  std::vector<std::uint64_t> sizes(map.nodes.size());
  std::ranges::transform(map.nodes, sizes.begin(), &ClusterNode::total);
  const auto total = std::reduce(sizes.begin(), sizes.end());
  const auto unusable = [&] { return total - map.domains(shards).bytes_per_shard(sizes) * shards; };
  const auto stranded = unusable();
  if (stranded <= total / kStrandedOneIn) return;
  for (auto& node : map.nodes) node.zone.clear();
  const std::string_view domains = unusable() < stranded ? "zones" : "hosts or nodes";
  found.push_back({true,
                   fmt::format("{} of the disks' {} cannot be used, because the {} are unequal in size",
                               human(stranded), human(total), domains),
                   fmt::format("add disks or nodes to the smaller {}: chordfs ring shows the nodes' weights",
                               domains == "zones" ? "zones" : "hosts")});
}

void look_at_versions(const std::vector<wire::Status>& statuses, std::vector<Symptom>& found) {
  std::map<std::string, std::string> nodes;
  for (const auto& status : statuses)
    nodes[status.version()] += (nodes[status.version()].empty() ? "" : ", ") + name_of_node(status);
  if (nodes.size() <= 1) return found.push_back({true, "all nodes that answer run the same version", {}});
  std::string what;
  for (const auto& [version, names] : nodes)
    what += fmt::format("{}{}: {}", what.empty() ? "" : "; ", printable(version), names);
  found.push_back(
      {false, "nodes run different versions: " + what, "upgrade the older nodes, then run chordfs upgrade"});
}

void look_at_clocks(const std::vector<wire::Status>& statuses, std::vector<Symptom>& found) {
  std::vector<std::int64_t> clocks;
  for (const auto& status : statuses)
    if (status.clock() != 0) clocks.push_back(status.clock());
  if (clocks.size() < 2) return;
  std::ranges::sort(clocks);
  const auto usual = clocks[(clocks.size() - 1) / 2];
  const auto before = found.size();
  for (const auto& status : statuses) {
    const std::chrono::nanoseconds ahead(status.clock() == 0 ? 0 : status.clock() - usual);
    if (std::chrono::abs(ahead) < kClockApart) continue;
    found.push_back({false,
                     fmt::format("{}: its clock is {} {} those of the other nodes", name_of_node(status),
                                 human(std::chrono::duration_cast<Duration>(std::chrono::abs(ahead))),
                                 ahead.count() > 0 ? "ahead of" : "behind"),
                     "on that machine: timedatectl set-ntp true"});
  }
  if (found.size() == before) found.push_back({true, "the clocks of the nodes that answer agree", {}});
}

/// Others cannot reach a node that they know by an address which means themselves.
void look_at_addresses(const std::vector<wire::Status>& statuses, std::vector<Symptom>& found) {
  const auto is_local = [](const wire::Status& status) {
    const auto host = endpoint_of(status.peer()).host;
    return host == "localhost" || host.starts_with("127.") || host == "::1";
  };
  const auto local = std::ranges::count_if(statuses, is_local);
  if (local == 0 || local == std::ssize(statuses)) return;
  for (const auto& status : statuses)
    if (is_local(status))
      found.push_back({false, name_of_node(status) + ": this is a loopback address, which other machines cannot reach",
                       "start that node with --listen and its machine's address"});
}

void look_at_limits(const std::vector<wire::Status>& statuses, std::vector<Symptom>& found) {
  const auto before = found.size();
  for (const auto& status : statuses)
    if (status.open_files_max() != 0 && status.open_files_max() < kOpenFilesMin)
      found.push_back(
          {false,
           fmt::format("{}: it may open only {} files and connections", name_of_node(status), status.open_files_max()),
           "start that node after ulimit -n 1048576, or with LimitNOFILE=1048576 in its unit"});
  if (found.size() == before) found.push_back({true, "the nodes that answer may open enough files", {}});
}
}  // namespace

Symptom examine(wire::Admission admission) {
  if (admission == wire::EVERYBODY)
    return {false, "the ring has no keys: anyone who reaches a node can read and delete everything", "chordfs secure"};
  if (admission == wire::PLAIN_TOO)
    return {false, "programs without a key are still admitted",
            "once all machines have joined: chordfs secure --close"};
  return {true, "only members with a key are admitted", {}};
}

std::vector<Symptom> examine(const RingLook& look) {
  std::vector<Symptom> found;
  const auto nodes = look.statuses.size();
  if (look.health.well())
    found.push_back(
        {true,
         fmt::format("{} node{} answer{}, and all replicas exist", nodes, nodes == 1 ? "" : "s", nodes == 1 ? "s" : ""),
         {}});
  for (auto& fault : faults_of(look.health))
    found.push_back({false, std::move(fault), "chordfs status shows the consequences, and what to do"});
  for (const auto& failure : look.health.partial_failures) found.push_back({false, failure.text, failure.advice});
  if (look.health.schedule_overdue > 0s)
    found.push_back({false, "a scheduled snapshot is overdue", "chordfs snapshot ls names its directory"});
  if (look.health.has_late_mirror()) found.push_back({false, "a mirror is late", "chordfs mirror status says why"});
  if (look.health.mirror_lag.differences() > 0)
    found.push_back({false, "a mirror differs from its primary", "chordfs mirror status names it"});
  if (look.health.transfers.needs_verify)
    found.push_back({false, "nodes were given up, and blocks may be lost with them", "run chordfs verify"});
  for (const auto& node : look.health.nodes)
    if (node.was_rolled_back)
      found.push_back({false, printable(node.at.text()) + " was rolled back to an older copy of its data",
                       "run chordfs verify, and never restore a data directory"});
  for (const auto& node : look.health.nodes)
    if (const auto& what = node.metadata_damage.latest(); !what.empty())
      found.push_back(
          {false, printable(node.at.text() + ": " + what),
           node.has_damaged_metadata()
               ? "start all nodes, so that it can be refilled. If no other has a replica, copy the files out"
               : "check that machine's disk and memory, and run chordfs verify"});
  // With fewer than three domains no placement could survive the loss of one.
  for (const auto& verdict : verdicts_on_domains(look.health)) {
    const bool fine = verdict.any_may_be_lost || verdict.domains < 3 || look.health.replicas < 3;
    const auto* note = verdict.domains == 1 ? "add nodes on other machines: chordfs invite node" : "";
    found.push_back({fine, verdict.text, fine ? note : "replicas may still be moving: see chordfs status --watch"});
  }
  look_at_disks(look, found);
  look_at_capacity(look, found);
  look_at_versions(look.statuses, found);
  look_at_addresses(look.statuses, found);
  look_at_limits(look.statuses, found);
  look_at_clocks(look.statuses, found);
  return found;
}

std::vector<Symptom> examine(const Machine& machine) {
  std::vector<Symptom> found;
  std::pair version{0, 0};
  // NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion): an unreadable version counts as old.
  std::sscanf(machine.kernel.c_str(), "%d.%d", &version.first, &version.second);
  if (version < kKernelMin)
    found.push_back({false, "this machine's Linux " + printable(machine.kernel) + " is older than 5.10",
                     "mounts may not work here: upgrade the kernel"});
  if (!machine.has_fuse)
    found.push_back({false, "/dev/fuse is missing on this machine, or you may not open it: nothing can be mounted here",
                     "modprobe fuse; in a container: run it with --device /dev/fuse"});
  if (!machine.can_unmount && !machine.is_root)
    found.push_back({false, "fusermount3 is missing: only root can mount here", "apt install fuse3"});
  for (const auto& host : machine.unknown_hosts)
    found.push_back(
        {false, fmt::format("this machine cannot resolve the node {}, or has no route to it", printable(host)),
         fmt::format("getent hosts {}; if that prints nothing, add the name to DNS or /etc/hosts", printable(host))});
  if (found.empty()) found.push_back({true, "this machine resolves the names of all nodes, and can mount", {}});
  return found;
}

}  // namespace chordfs::cli
