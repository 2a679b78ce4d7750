#include "proto/fsck/record_scan.h"

#include <fmt/format.h>

#include <set>

#include "proto/base/at_once.h"
#include "proto/fsck/link_check.h"
#include "proto/fsck/tree_walk.h"
#include "proto/wire/limits.h"

namespace chordfs::fsck {

namespace {
constexpr std::size_t kMapsReadAtOnce = 16;

Finding::Kind kind_of(wire::CheckPage::Flaw::Kind kind) {
  using Flaw = wire::CheckPage::Flaw;
  switch (kind) {
    case Flaw::LINK_COUNT:
      return Finding::Kind::link_count;
    case Flaw::BLOCK_COUNT:
      return Finding::Kind::block_count;
    case Flaw::MAP:
      return Finding::Kind::bad_map;
    case Flaw::ORPHAN:
      return Finding::Kind::bad_orphan;
    default:
      return Finding::Kind::bad_record;
  }
}

/// An inode of an older version learns its names in a walk that begins with `chordfs upgrade`.
awaitable<Result<bool>> have_back_references(ArcQueries& arcs) {
  bool all = true;
  const auto ask = [&](std::size_t arc) -> awaitable<Result<void>> {
    wire::Query query;
    query.mutable_arc_usage();
    const auto usage = co_await arcs.ask(static_cast<ArcNumber>(arc), std::move(query));
    if (ends_check(usage.code())) co_return usage.error();
    all = all && usage && usage->walked();
    co_return Result<void>();
  };
  CO_TRY_VOID(co_await at_once(arcs.client().runtime(), arcs.client().arcs().count(), kArcsAtOnce, ask));
  co_return all;
}

class RecordScan {
 public:
  RecordScan(ArcQueries& arcs, const Options& options, bool back_references, CheckBlocks check_blocks, Report& report)
      : arcs_(arcs),
        client_(arcs.client()),
        options_(options),
        back_references_(back_references),
        check_blocks_(std::move(check_blocks)),
        report_(report),
        links_(arcs, back_references, report) {}

  awaitable<Result<void>> run() {
    CO_TRY_VOID(co_await at_once(client_.runtime(), client_.arcs().count(), kArcsAtOnce,
                                 [this](std::size_t arc) { return scan(static_cast<ArcNumber>(arc)); }));
    CO_TRY_VOID(co_await links_.find_loops());
    if (!arcs_.too_old().empty() && options_.depth == Depth::blocks)
      CO_TRY_VOID(co_await walk_tree(arcs_, [this](const DirectoryPage& page) { return check_old_files(page); }));
    note_omissions();
    co_return Result<void>();
  }

 private:
  awaitable<Result<void>> scan(ArcNumber arc) {
    wire::CheckRecords request;
    request.set_back_references(back_references_);
    request.set_blocks(options_.depth == Depth::blocks);
    for (bool is_last = false; !is_last;) {
      options_.progress(Phase::records, arcs_done_, client_.arcs().count());
      CO_TRY(const auto page, co_await arcs_.check(arc, request));
      if (!page) break;
      for (const auto& flaw : page->flaws())
        report_.findings.push_back(
            {.kind = kind_of(flaw.kind()), .arc = arc, .ino = flaw.ino(), .detail = flaw.detail()});
      report_.inodes += page->inode_count();
      report_.entries += page->entry_count();
      report_.extents += page->extent_count();
      changing_inodes_ += page->changing_count();
      CO_TRY_VOID(co_await links_.check(*page));
      if (!page->blocks().empty()) CO_TRY_VOID(co_await check_blocks_(page->blocks()));
      is_last = page->end();
      *request.mutable_from() = page->next();
    }
    ++arcs_done_;
    co_return Result<void>();
  }

  awaitable<Result<void>> check_old_files(const DirectoryPage& page) {
    const auto check = [&](std::size_t i) -> awaitable<Result<void>> {
      const auto& entry = page.entries[static_cast<int>(i)];
      const auto arc = client_.arc_of_ino(entry.ino());
      if (entry.type() != wire::FILE_REGULAR || !arcs_.too_old().contains(arc)) co_return Result<void>();
      const auto read = co_await for_each_map_page(arcs_, {.ino = entry.ino(), .to = kFileBytesMax},
                                                   [this](const Extents& extents) { return check_extents(extents); });
      if (ends_check(read.code())) co_return read;
      if (!read && !removed_meanwhile(read.code())) arcs_.give_up(arc, read.error());
      co_return Result<void>();
    };
    co_return co_await at_once(client_.runtime(), static_cast<std::size_t>(page.entries.size()), kMapsReadAtOnce,
                               check);
  }

  awaitable<Result<void>> check_extents(const Extents& extents) {
    NamedBlocks blocks;
    std::set<std::string_view> seen;
    for (const auto& extent : extents) {
      if (extent.block().empty() || !seen.insert(extent.block()).second) continue;
      auto& block = *blocks.Add();
      block.set_id(extent.block());
      block.set_length(extent.block_length());
      block.set_crc(extent.block_crc());
      block.set_offset(extent.offset());
    }
    co_return co_await check_blocks_(blocks);
  }

  void note_omissions() {
    auto& unchecked = report_.unchecked;
    if (const auto count = arcs_.too_old().size(); count > 0)
      unchecked.push_back(
          fmt::format("the metadata, snapshots and trash of {} arcs, whose leaders are older than version 0.4", count));
    if (!back_references_)
      unchecked.emplace_back(
          arcs_.failed().empty()
              ? "the link counts of files, which can be checked only some time after `chordfs upgrade`"
              : "the link counts of files, because not all arcs answer");
    if (changing_inodes_ > 0)
      unchecked.push_back(
          fmt::format("the sizes and link counts of {} large inodes that kept changing", changing_inodes_));
    if (links_.changing() > 0) unchecked.push_back(fmt::format("{} links that kept changing", links_.changing()));
  }

  ArcQueries& arcs_;
  Client& client_;
  const Options& options_;
  const bool back_references_;
  const CheckBlocks check_blocks_;
  Report& report_;
  LinkCheck links_;
  std::uint64_t arcs_done_ = 0, changing_inodes_ = 0;
};
}  // namespace

awaitable<Result<void>> scan_records(ArcQueries& arcs, const Options& options, CheckBlocks check_blocks,
                                     Report& report) {
  CO_TRY(const bool back_references, co_await have_back_references(arcs));
  RecordScan scan(arcs, options, back_references, std::move(check_blocks), report);
  co_return co_await scan.run();
}

}  // namespace chordfs::fsck
