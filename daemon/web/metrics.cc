#include "daemon/web/metrics.h"

#include <prometheus/text_serializer.h>

#include <initializer_list>
#include <map>
#include <utility>
#include <vector>

#include "proto/base/latencies.h"
#include "proto/base/text/printable.h"
#include "proto/cluster/safety.h"
#include "proto/overview/health.h"

namespace chordfs {

namespace {
using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;

using Labels = std::initializer_list<std::pair<const char*, std::string>>;

/// What is told, in the order in which it was added. Each method begins a family or adds a row to the last one.
class Page {
 public:
  Page& family(MetricType type, std::string name, std::string help) {
    families_.push_back({std::move(name), std::move(help), type, {}});
    return *this;
  }
  Page& row(double value, Labels labels = {}) {
    auto& metric = add(labels);
    metric.counter.value = metric.gauge.value = value;
    return *this;
  }
  Page& row(const wire::Timed& timed, Labels labels = {}) {
    auto& metric = add(labels);
    metric.summary.sample_count = metric.histogram.sample_count = timed.count();
    metric.summary.sample_sum = metric.histogram.sample_sum = static_cast<double>(timed.microseconds()) / 1e6;
    std::uint64_t sum = 0;
    for (std::size_t i = 0; i < Latencies::kBounds.size(); ++i) {
      if (static_cast<int>(i) < timed.took_size()) sum += timed.took(static_cast<int>(i));
      metric.histogram.bucket.push_back({sum, std::chrono::duration<double>(Latencies::kBounds[i]).count()});
    }
    return *this;
  }
  template <class Number>
  void gauge(std::string name, std::string help, Number value) {
    family(MetricType::Gauge, std::move(name), std::move(help)).row(static_cast<double>(value));
  }
  void counter(std::string name, std::string help, std::uint64_t value) {
    family(MetricType::Counter, std::move(name), std::move(help)).row(static_cast<double>(value));
  }
  std::string text() const { return prometheus::TextSerializer().Serialize(families_); }

 private:
  ClientMetric& add(Labels labels) {
    auto& metric = families_.back().metric.emplace_back();
    for (const auto& [name, value] : labels) metric.label.push_back({name, value});
    return metric;
  }
  std::vector<MetricFamily> families_;
};

void add_arcs(Page& page, const wire::Status& status, const Uuid& ring, const ArcMap& arcs) {
  std::map<std::string, std::size_t> states{{"leader", 0}, {"voter", 0}, {"learner", 0}, {"leaving", 0}};
  std::size_t leaderless = 0;
  for (const auto& arc : status.arcs()) {
    if (const auto state = states.find(arc.state()); state != states.end()) ++state->second;
    leaderless += arc.has_leaderless();
  }
  page.family(MetricType::Gauge, "chordfs_arcs", "Replicas of arcs on this node, by their role.");
  for (const auto& [state, count] : states) page.row(static_cast<double>(count), {{"state", state}});
  page.gauge("chordfs_arcs_leaderless", "Replicas on this node that know no leader; their arcs are unavailable.",
             leaderless);

  const auto health = health_of(ring, arcs, {status});
  using Copies = ArcHealth::Copies;
  std::map<Copies, std::size_t> led{{Copies::all, 0}, {Copies::majority, 0}, {Copies::no_majority, 0}};
  for (const auto& arc : health.arcs)
    if (arc.led) ++led[arc.copies(health.wanted())];
  page.family(MetricType::Gauge, "chordfs_led_arcs",
              "Arcs that this node leads, by how many replicas of their metadata are available.");
  for (const auto& [copies, count] : led)
    page.row(static_cast<double>(count), {{"copies", std::string(name_of(copies))}});
  page.gauge("chordfs_led_arcs_single_copy",
             "Arcs that this node leads and that have one complete replica of their metadata, although the ring should "
             "keep more.",
             std::ranges::count_if(health.arcs, [&](const ArcHealth& arc) {
               return arc.led && health.replicas > 1 &&
                      std::ranges::count_if(arc.members, &ArcHealth::Member::whole) <= 1;
             }));
  page.gauge("chordfs_arcs_lacking_blocks", "Arcs in which this node may lack blocks that have too few replicas.",
             std::ranges::count_if(status.arcs(), &wire::Status::Arc::lacks_blocks) + status.blocks().arcs_lacking());
  page.gauge("chordfs_copies_missing_bytes",
             "Bytes that this node, or replicas of the arcs that it leads, still have to copy.", health.bytes_left());
}

void add_blocks(Page& page, const wire::BlockStatus& blocks) {
  page.gauge("chordfs_blocks", "Blocks that this node holds.", blocks.blocks());
  page.gauge("chordfs_blocks_missing", "Blocks that are damaged here, or are on a failed disk.", blocks.missing());
  page.gauge("chordfs_blocks_lost",
             "Blocks without an intact replica or enough fragments. Only one node counts each such block.",
             blocks.lost());
  page.gauge("chordfs_weight_bytes", "The bytes of blocks that this node's disks can hold.", blocks.weight());
  page.gauge("chordfs_repair_bytes", "Bytes that this node still has to fetch to repair blocks with too few replicas.",
             blocks.repair_bytes());
  page.gauge("chordfs_rebalance_bytes", "Bytes that this node still has to fetch for rebalancing.",
             blocks.move_bytes());
  const auto layout = Layout::from_number(blocks.layout()).value_or(Layout());
  page.family(MetricType::Gauge, "chordfs_coding_info", "The erasure code of large blocks.")
      .row(1, {{"coding", layout.text()}});
  page.gauge("chordfs_fragment_bytes", "Bytes of erasure-coded fragments on this node.", fragment_bytes(blocks));
  page.gauge("chordfs_unconverted_bytes",
             "Bytes on this node that are not yet converted to the erasure code of their class, or back to replicas.",
             unconverted_bytes(blocks, layout));
  page.gauge("chordfs_coded_arcs_degraded", "Arcs in which coded blocks of this node lack fragments.",
             blocks.arcs_degraded());
  page.gauge("chordfs_coded_arcs_at_risk",
             "Arcs in which erasure-coded blocks of this node would become unreadable if one more fragment were lost.",
             blocks.arcs_at_risk());
  page.counter("chordfs_decodings_total", "Reads for which this node has reconstructed data from parity.",
               blocks.decodings());
  page.counter("chordfs_fetched_bytes_total",
               "Bytes that this node has fetched for repair, rebalancing and conversion.", blocks.bytes_fetched());
  const auto for_each_disk = [&](std::string name, std::string help, auto value) {
    page.family(MetricType::Gauge, std::move(name), std::move(help));
    for (const auto& disk : blocks.disks())
      page.row(static_cast<double>(std::invoke(value, disk)), {{"path", printable(disk.path())}});
  };
  for_each_disk("chordfs_data_disk_failed", "1 if the disk has failed.",
                [](const auto& disk) { return !disk.failure().empty(); });
  for_each_disk("chordfs_data_disk_sync_seconds", "What a sync takes on the disk without a queue, or 0 if unknown.",
                [](const auto& disk) { return static_cast<double>(disk.recent_sync_microseconds()) / 1e6; });
  for_each_disk("chordfs_data_disk_free_bytes", "Free space for blocks on the disk, in bytes.",
                &wire::DiskStatus::free);
  page.family(MetricType::Gauge, "chordfs_metadata_disk_free_ratio",
              "The free share of the first disk, on a node that has further disks.");
  if (blocks.disks_size() > 1)
    if (const auto& disk = blocks.disks(0); disk.total() > 0)
      page.row(static_cast<double>(disk.free()) / static_cast<double>(disk.total()),
               {{"path", printable(disk.path())}});
  for_each_disk("chordfs_data_disk_block_bytes", "The bytes of blocks on the disk.", &wire::DiskStatus::block_bytes);
  for_each_disk("chordfs_data_disk_quarantined_bytes", "The bytes of quarantined garbage, which count as free.",
                &wire::DiskStatus::quarantined_bytes);
}

void add_classes(Page& page, const std::vector<ClassHealth>& classes) {
  page.family(MetricType::Gauge, "chordfs_ring_class_info", "The disks and the redundancy of each storage class.");
  for (const auto& one : classes)
    page.row(1, {{"class", one.name},
                 {"disks", one.tag},
                 {"replicas", std::to_string(one.replicas)},
                 {"coding", one.layout.text()}});
  const auto for_each_class = [&](std::string name, std::string help, auto value) {
    page.family(MetricType::Gauge, std::move(name), std::move(help));
    for (const auto& one : classes) page.row(static_cast<double>(std::invoke(value, one)), {{"class", one.name}});
  };
  for_each_class("chordfs_ring_class_size_bytes", "Bytes of files that the class's disks hold, as df shows it.",
                 [](const ClassHealth& one) { return one.space.bytes_total; });
  for_each_class("chordfs_ring_class_free_bytes", "Bytes of files that still fit, as df shows it.",
                 [](const ClassHealth& one) { return one.space.bytes_free; });
  for_each_class("chordfs_ring_class_stored_bytes", "Bytes of the class's replicas and fragments.",
                 &ClassHealth::stored_bytes);
  for_each_class("chordfs_ring_class_misplaced_bytes", "Bytes of the class that lie on disks with another tag.",
                 &ClassHealth::misplaced_bytes);
  for_each_class("chordfs_ring_class_arcs_degraded", "Arcs in which the class is not fully replicated.",
                 &ClassHealth::arcs_degraded);
  for_each_class("chordfs_ring_class_data_survives", "How many nodes may be lost now while the class's data survives.",
                 &ClassHealth::data_survives);
}

void add_damage(Page& page, const wire::MetadataDamage& damage) {
  page.gauge("chordfs_metadata_damaged", "1 while this node has damaged metadata that is not refilled yet.",
             damage.store() || damage.replicas() > 0);
  page.gauge("chordfs_metadata_damage_recent", "1 from when this node finds damaged metadata until a day later.",
             !damage.latest().empty());
  page.counter("chordfs_metadata_damage_total", "Times that this node has found damaged metadata.", damage.found());
}

void add_mounts(Page& page, const wire::NodeWork& work) {
  page.family(MetricType::Summary, "chordfs_mount_call_duration_seconds",
              "System calls on a mount, by kind. Each mount reports through one node.");
  for (const auto& mount : work.mounts())
    for (const auto& call : mount.calls()) page.row(call, {{"mount", mount.name()}, {"call", call.what()}});
  const auto total = [&](std::string name, std::string help, std::uint64_t (wire::MountWork::*value)() const) {
    page.family(MetricType::Counter, std::move(name), std::move(help));
    for (const auto& mount : work.mounts()) page.row(static_cast<double>((mount.*value)()), {{"mount", mount.name()}});
  };
  total("chordfs_mount_read_bytes_total", "Bytes that programs read on a mount.", &wire::MountWork::bytes_read);
  total("chordfs_mount_written_bytes_total", "Bytes that programs wrote on a mount.", &wire::MountWork::bytes_written);
  total("chordfs_mount_losses_total", "Files and directories that have lost changes which a mount had acknowledged.",
        &wire::MountWork::losses);
  total("chordfs_mount_cache_hits_total", "Blocks that a mount found in its cache.", &wire::MountWork::blocks_cached);
  total("chordfs_mount_block_fetches_total", "Blocks, whole or in part, that a mount fetched from nodes.",
        &wire::MountWork::blocks_fetched);
}
}  // namespace

std::string metrics_of(const Health& health) {
  Page page;
  page.gauge("chordfs_ring_healthy", "1 if all replicas exist, as when chordfs status exits with 0.", health.well());
  page.gauge("chordfs_ring_arcs_at_risk",
             "Arcs with metadata or blocks that may survive no further loss, although the ring should keep more.",
             health.arcs_at_risk());
  page.gauge("chordfs_ring_arcs_unavailable", "Arcs whose metadata or blocks cannot be reached.",
             health.count(ArcHealth::Copies::no_majority));
  page.gauge("chordfs_ring_blocks_lost", "Lost blocks, as nodes or the last chordfs verify have counted them.",
             health.transfers.lost_blocks);
  const auto safety = health.safety();
  const auto tolerance = [&](std::string name, std::string help, const Tolerance& lost) {
    page.family(MetricType::Gauge, std::move(name), std::move(help) + " Of hosts and zones at most 1 is counted.")
        .row(lost.nodes, {{"of", "nodes"}})
        .row(lost.hosts, {{"of", "hosts"}})
        .row(lost.zones, {{"of", "zones"}});
  };
  tolerance("chordfs_ring_data_survives", "How many may be lost now while all data survives.", safety.data);
  tolerance("chordfs_ring_can_lose", "How many may be lost now while all files stay available.", safety.service);
  page.family(MetricType::Gauge, "chordfs_ring_nodes", "The nodes of the ring, by their state.");
  for (const auto state : {NodeHealth::State::up, NodeHealth::State::suspect, NodeHealth::State::down})
    page.row(static_cast<double>(health.count(state)), {{"state", std::string(name_of(state))}});
  page.row(static_cast<double>(health.lost.size()), {{"state", "lost"}});
  page.gauge(
      "chordfs_ring_nodes_in_maintenance", "Nodes for which the ring holds off repair.",
      std::ranges::count_if(health.nodes, [](const NodeHealth& node) { return node.maintenance_left.has_value(); }));
  page.family(MetricType::Gauge, "chordfs_ring_partial_failure",
              "1 for each broken or slow link, slow node and slow disk.");
  for (const auto& one : health.partial_failures)
    page.row(1, {{"kind", std::string(name_of(one.kind))},
                 {"endpoint", one.node},
                 {"peer", one.mounts.empty() ? one.peer : "mounts"},
                 {"path", one.disk}});
  if (!health.classes.empty()) add_classes(page, health.classes);
  return page.text();
}

std::string metrics_of(const wire::Status& status, const Uuid& ring, const ArcMap& arcs, std::uint64_t memory_bytes) {
  const auto& work = status.work();
  Page page;
  page.family(MetricType::Gauge, "chordfs_build_info", "The version of this node.")
      .row(1, {{"version", status.version()}, {"ring", ring.brief()}});
  page.gauge("chordfs_memory_bytes", "Resident memory of this node, in bytes.", memory_bytes);

  page.family(MetricType::Histogram, "chordfs_request_duration_seconds",
              "Time to answer requests from other nodes and from mounts.");
  for (const auto& request : work.requests()) page.row(request, {{"kind", request.what()}});
  page.family(MetricType::Histogram, "chordfs_log_sync_duration_seconds",
              "Time until a write of the Raft log is durable.")
      .row(work.syncs());
  page.counter("chordfs_log_entries_total", "Entries written to the Raft log.", work.log_entries());

  page.counter("chordfs_block_read_bytes_total", "Bytes of blocks read from the disk.", work.block_bytes_read());
  page.counter("chordfs_block_written_bytes_total", "Bytes of blocks written to the disk.", work.block_bytes_written());
  page.gauge("chordfs_store_bytes", "Bytes that this node stores.", status.disk_used());
  page.gauge("chordfs_disk_free_bytes", "Free space for files on this node, in bytes.", status.disk_free());
  page.gauge("chordfs_disk_size_bytes", "The size of the disk.", status.disk_total());

  add_arcs(page, status, ring, arcs);
  add_damage(page, status.metadata_damage());
  add_blocks(page, status.blocks());
  page.counter("chordfs_elections_won_total", "How often this node became the leader of an arc.", work.elections());
  page.gauge("chordfs_nodes_lost", "Nodes that share arcs with this one and do not answer.", work.nodes_lost());
  page.gauge("chordfs_sessions", "Mounts and running chordfs commands whose session this node keeps open.",
             work.sessions());
  page.gauge("chordfs_leases", "Inodes that mounts may cache under a lease.", work.leases());
  page.gauge("chordfs_snapshots", "Snapshots of the whole ring, as this node knows them.", status.snapshots());
  page.gauge("chordfs_snapshot_overdue_seconds", "How late the latest snapshot schedule is, or 0 if none is overdue.",
             status.schedule_overdue_seconds());
  const auto& lag = status.mirror_lag();
  page.gauge("chordfs_mirror_lag_seconds", "Age of the last committed snapshot of the mirror that lags most.",
             lag.seconds());
  page.gauge("chordfs_mirror_late_seconds", "By how much a mirror exceeds its allowed lag, or 0.", lag.late_seconds());
  page.gauge("chordfs_mirror_hold_late_seconds", "How late a secondary is that holds snapshots of this ring, or 0.",
             lag.hold_late_seconds());
  page.gauge("chordfs_mirror_differences", "Differences that chordfs mirror verify has found, until they are repaired.",
             lag.differences());
  add_mounts(page, work);
  return page.text();
}

}  // namespace chordfs
