#include "proto/fsck/finding.h"

#include <fmt/format.h>

#include <utility>

#include "proto/base/bytes.h"
#include "proto/base/text/printable.h"
#include "proto/wire/block_id.h"
#include "proto/wire/limits.h"

namespace chordfs::fsck {

namespace {
struct KindTraits {
  std::string_view name;
  Severity severity;
  std::string_view text;  ///< {} stands for the block.
  std::string_view advice;
};

KindTraits traits_of(Finding::Kind kind) {
  using enum Finding::Kind;
  constexpr std::string_view kSeeStatus = "`chordfs status` shows which nodes are down, and the consequences.";
  constexpr std::string_view kNodesRepair =
      "Nodes replace such blocks from intact replicas, and programs read the intact replicas in the meantime. If no "
      "node has an intact "
      "replica, restore the file from a backup.";
  constexpr std::string_view kCopyAway =
      "Inconsistent metadata cannot be repaired: copy the files that can still be read to a new place. Unless "
      "`chordfs recover` has rolled arcs back, report this output as a bug.";
  switch (kind) {
    case no_leader:
      return {"no_leader", Severity::unknown, "has no leader, so its replicas cannot be checked", kSeeStatus};
    case no_answer:
      return {"no_answer", Severity::unknown, "does not answer, so its replicas could not be checked", kSeeStatus};
    case changing:
      return {"changing", Severity::unknown, "changes too fast to be compared: run verify again under less load", ""};
    case files_unchecked:
      return {"files_unchecked", Severity::unknown, "not all of its files and blocks could be checked",
              "Run verify again when all nodes answer."};
    case block_missing:
      return {"block_missing", Severity::degraded, "lacks block {}", kNodesRepair};
    case block_differs:
      return {"block_differs", Severity::degraded, "has block {} with a different length than the other replicas",
              kNodesRepair};
    case block_bad:
      return {"block_bad", Severity::degraded, "cannot read block {}: its replica is damaged", kNodesRepair};
    case block_lost:
      return {"block_lost", Severity::damaged, "no node has block {} intact, or enough fragments of it",
              "Reading a file fails where its block is lost: restore the file from a backup."};
    case block_wrong:
      return {"block_wrong", Severity::damaged, "has different contents in block {} than were written to the file",
              "Such a block is not repaired automatically: restore the file from a backup."};
    case records_differ:
      return {"records_differ", Severity::damaged, "has different metadata than the other replicas",
              "Differing metadata is not repaired automatically: run `chordfs leave` on the node whose metadata "
              "differs, and let "
              "that node join again."};
    case bad_record:
      return {"bad_record", Severity::damaged, "an inode has inconsistent metadata", kCopyAway};
    case bad_link:
      return {"bad_link", Severity::damaged, "a directory and an inode disagree",
              "If `chordfs recover` was interrupted, or had an older version, repeat it with --yes. Otherwise copy the "
              "files that can still be read to a new place, and report this output as a bug."};
    case link_count:
      return {"link_count", Severity::damaged, "an inode has a wrong link count, entry count or size", kCopyAway};
    case block_count:
      return {"block_count", Severity::damaged,
              "a block has a wrong reference count, so it may be freed too early or never", kCopyAway};
    case bad_map:
      return {"bad_map", Severity::damaged, "a file has a wrong extent map", kCopyAway};
    case bad_orphan:
      return {"bad_orphan", Severity::damaged,
              "an inode is wrongly tracked for deletion, so it may be freed too early or never", kCopyAway};
    case directory_loop:
      return {"directory_loop", Severity::damaged, "a directory is its own ancestor, so no path leads to it",
              kCopyAway};
  }
  std::unreachable();
}
}  // namespace

Severity severity_of(Finding::Kind kind) {
  return traits_of(kind).severity;
}

std::string_view name_of(Finding::Kind kind) {
  return traits_of(kind).name;
}

std::string_view name_of(Place::Area area) {
  switch (area) {
    case Place::Area::unknown:
      return "";
    case Place::Area::live:
      return "live";
    case Place::Area::trash:
      return "trash";
    case Place::Area::snapshot:
      return "snapshot";
    case Place::Area::removed:
      return "removed";
  }
  std::unreachable();
}

std::string text_of(const Finding& finding) {
  return fmt::format("{}{}{}{}{}{}", printable(finding.node), finding.node.empty() ? "" : " ",
                     fmt::format(fmt::runtime(traits_of(finding.kind).text), hex(finding.block)),
                     finding.detail.empty() ? "" : ": ", printable(finding.detail),
                     finding.is_repaired ? " (repaired)" : "");
}

std::string file_of(const Finding& finding) {
  const auto& [area, path] = finding.place;
  const auto ino = ino_of(finding);
  if (ino == 0) return {};
  if (area == Place::Area::removed)
    return finding.use && finding.use->is_old ? "an old version of a file, not found in any snapshot"
                                              : "a file that was removed";
  const auto name = path.empty() ? fmt::format("inode {}", ino) : printable(path, path.size() * 4);
  if (area == Place::Area::trash) return name + ", in the trash";
  return path.empty() ? fmt::format("a file whose path `find MOUNT -inum {}` prints", ino) : name;
}

std::string describe(const Finding& finding) {
  const auto file = file_of(finding);
  return fmt::format("arc {}: {}{}{}", finding.arc, text_of(finding), file.empty() ? "" : ", in ", file);
}

std::string_view advice_for(const Finding& finding) {
  return traits_of(finding.kind).advice;
}

std::uint64_t ino_of(const Finding& finding) {
  return finding.block.size() == kBlockIdBytes ? ino_of_block(finding.block) : finding.ino;
}

}  // namespace chordfs::fsck
