// chordfs verify: runs the checks of proto/fsck, and prints what they found.

#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <tuple>

#include "proto/base/text/utf8.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/ring_check.h"
#include "proto/overview/health.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace json = boost::json;

namespace {
constexpr std::size_t kFindingsPrinted = 40;

std::size_t count_repaired(const fsck::Report& report) {
  return static_cast<std::size_t>(std::ranges::count_if(report.findings, &fsck::Finding::is_repaired));
}

std::size_t count_damaged_files(const fsck::Report& report) {
  std::set<std::uint64_t> inos;
  for (const auto& finding : report.findings)
    if (severity_of(finding.kind) == fsck::Severity::damaged && ino_of(finding) != 0) inos.insert(ino_of(finding));
  return inos.size();
}

json::object to_json(const fsck::Report& report, bool quick) {
  json::array findings;
  for (const auto& finding : report.findings)
    findings.push_back(json::object{{"arc", finding.arc},
                                    {"kind", name_of(finding.kind)},
                                    {"node", utf8(finding.node)},
                                    {"block", hex(finding.block)},
                                    {"path", utf8(finding.place.path)},
                                    {"where", name_of(finding.place.area)},
                                    {"inode", ino_of(finding)},
                                    {"detail", utf8(finding.detail)},
                                    {"repaired", finding.is_repaired}});
  return {{"arcs", report.arcs},
          {"copies", report.copies},
          {"being_filled", report.filling},
          {"blocks", report.blocks},
          {"block_bytes", report.block_bytes},
          {"blocks_read", !quick},
          {"inodes", report.inodes},
          {"entries", report.entries},
          {"extents", report.extents},
          {"equal", report.findings.empty()},
          {"repaired", count_repaired(report)},
          {"restored", report.restored},
          {"damaged_files", count_damaged_files(report)},
          {"unchecked", json::array(report.unchecked.begin(), report.unchecked.end())},
          {"findings", std::move(findings)}};
}

void print_findings(std::vector<fsck::Finding> findings) {
  // The list is cut, so what is lost comes first.
  std::ranges::sort(findings, [](const auto& a, const auto& b) {
    return severity_of(a.kind) != severity_of(b.kind) ? severity_of(a.kind) > severity_of(b.kind)
                                                      : std::tie(a.arc, a) < std::tie(b.arc, b);
  });
  std::set<std::string_view> advice;
  std::size_t single = 0;
  std::map<std::string, std::size_t> silent;
  for (const auto& finding : findings) {
    if (!advice_for(finding).empty()) advice.insert(advice_for(finding));
    if (finding.kind == fsck::Finding::Kind::no_answer) {
      ++silent[text_of(finding)];
    } else if (++single <= kFindingsPrinted) {
      fmt::print("arc {}: {}\n", finding.arc, text_of(finding));
      if (const auto file = file_of(finding); !file.empty()) fmt::print("  in {}\n", file);
    }
  }
  if (single > kFindingsPrinted)
    fmt::print("and {} more findings: --json lists all of them\n", single - kFindingsPrinted);
  for (const auto& [text, arcs] : silent) fmt::print("{} ({} arcs)\n", text, arcs);
  for (const auto line : advice) fmt::print("{}\n", line);
}

void print(const fsck::Report& report, bool quick) {
  print_findings(report.findings);
  for (const auto& what : report.unchecked) fmt::print("not checked: {}\n", what);
  if (report.restored > 0) fmt::print("replicas restored from the quarantine: {}\n", report.restored);
  if (report.inodes > 0)
    fmt::print("{} inodes, {} directory entries and {} extents checked\n", report.inodes, report.entries,
               report.extents);
  if (count_repaired(report) + count_damaged_files(report) > 0)
    fmt::print("replicas repaired: {}; files damaged: {}\n", count_repaired(report), count_damaged_files(report));
  fmt::print("{} arcs, {} replicas, {} blocks with {}{}: {}\n", report.arcs, report.copies, report.blocks,
             human(report.block_bytes), quick ? ", not read" : ", all read",
             report.findings.empty() ? "all equal" : fmt::format("{} findings", report.findings.size()));
  if (report.filling > 0) fmt::print("{} replicas are still being built and were not checked\n", report.filling);
}

/// A key that may only read cannot do this, and has its report all the same.
awaitable<void> keep_count(RingClient& client, const fsck::Report& report, bool quick) {
  std::set<std::string> lost;
  bool is_complete = !quick;
  for (const auto& finding : report.findings) {
    // Without the leader of an arc the settings may be out of reach too.
    if (finding.kind == fsck::Finding::Kind::no_leader) co_return;
    if (finding.kind == fsck::Finding::Kind::block_lost) lost.insert(finding.block);
    is_complete = is_complete && severity_of(finding.kind) != fsck::Severity::unknown;
  }
  // Losses that the nodes count themselves go away with their cause, so only others are recorded.
  if (!lost.empty())
    if (const auto health = co_await look_at_health(client); health && health->transfers.lost_blocks == 0)
      std::ignore = co_await ask_for_verify(client);
  std::ignore = co_await note_verify(client, lost.size(), is_complete);
}

awaitable<Result<int>> verify(RingClient& client, bool quick, bool as_json) {
  std::optional<ProgressBar> bar;
  const auto show = [&](fsck::Phase phase, std::uint64_t done, std::uint64_t total) {
    if (phase == fsck::Phase::scrub) {
      if (!bar) bar.emplace(client.runtime(), "reading blocks", total);
      return bar->reached(done);
    }
    bar.reset();
    const auto* what = phase == fsck::Phase::replicas  ? "comparing arc"
                       : phase == fsck::Phase::records ? "checking the files of arc"
                                                       : "finding the path of damaged file";
    show_status(fmt::format("{} {} of {}", what, done + 1, total));
  };
  const auto report = co_await fsck::check_ring(
      client, {.depth = quick ? fsck::Depth::metadata : fsck::Depth::blocks, .progress = show});
  bar.reset();
  show_status("");
  if (!report) co_return report.error();
  if (as_json)
    print_json(to_json(*report, quick));
  else
    print(*report, quick);
  co_await keep_count(client, *report, quick);
  co_return report->findings.empty() ? kDone : kFailed;
}
}  // namespace

void add_verify(Program& program) {
  auto quick = std::make_shared<bool>(false);
  const auto sub =
      add(program,
          {.name = "verify",
           .what = "Checks the filesystem: all replicas, metadata and blocks",
           .example = "chordfs verify --via 6000",
           .json = "one object: arcs, copies, being_filled, blocks, block_bytes, blocks_read (bool), inodes, entries,\n"
                   "extents, equal (bool), repaired, restored, damaged_files, unchecked[],\n"
                   "findings[arc, kind (no_leader,\n"
                   "no_answer, changing, records_differ, block_missing, block_differs, block_bad, block_lost,\n"
                   "block_wrong, bad_record, bad_link, link_count, block_count, bad_map, bad_orphan,\n"
                   "directory_loop, files_unchecked), node, block, path, where (live, trash, snapshot, removed),\n"
                   "inode, detail, repaired (bool)].\n"
                   "Also exits with 1 if there is a finding"},
          [quick](const Shared& shared) {
            return with_client(shared, [&](RingClient& client) { return verify(client, *quick, shared.json); });
          });
  sub.flag("--quick", *quick, "Check replicas and metadata only; read no block");
}

}  // namespace chordfs::cli
