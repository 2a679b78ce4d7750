#include "proto/fsck/link_repair.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/record_scan.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"

namespace chordfs::fsck {

namespace {
/// A repair fails if a program has changed the link since the scan, and one repair may call for another. The last
/// scan only checks.
constexpr int kRepairScansMax = 6;
constexpr std::uint32_t kOwnerOnly = 0700;

/// Returns the arc that has, or would have, this entry.
awaitable<Result<ArcNumber>> arc_of_entry(Client& client, std::uint64_t dir, std::string name) {
  wire::Query query;
  query.mutable_read_partitions()->set_dir(dir);
  auto arc = client.arc_of_ino(dir);
  CO_TRY(const auto listed, co_await client.query(arc, std::move(query)));
  for (const auto from : listed.partitions())
    if (from <= name_hash(name)) arc = arc_of_partition(client.arcs(), dir, from);
  co_return arc;
}

class LinkRepair {
 public:
  explicit LinkRepair(Client& client) : client_(client) {}

  awaitable<Result<RepairedLinks>> run(Options options) {
    options.depth = Depth::metadata;
    for (int scans = 1;; ++scans) {
      ArcQueries arcs(client_);
      Report report;
      CO_TRY_VOID(co_await scan_records(arcs, options, {}, report));
      if (!arcs.failed().empty()) co_return Error{Errc::unavailable, arcs.failed().begin()->second.context};
      done_.unchecked = report.unchecked;
      const auto is_loop = [](const Finding& finding) { return finding.kind == Finding::Kind::directory_loop; };
      const auto broken =
          report.broken_links.size() + static_cast<std::size_t>(std::ranges::count_if(report.findings, is_loop));
      if (broken > 0 && scans == kRepairScansMax) {
        if (done_.refusals.empty()) done_.refusals.assign(broken, Error{Errc::stale, "they keep changing"});
        break;
      }
      done_.refusals.clear();
      if (broken == 0) break;
      const auto before = repairs();
      // Two arcs may have reported the same link.
      std::map<std::uint64_t, std::map<std::pair<std::uint64_t, std::uint64_t>, BrokenLink>> by_inode;
      for (auto& link : report.broken_links) by_inode[link.ino][{link.dir, link.hash}] = link;
      for (const auto& [ino, links] : by_inode) {
        std::vector<BrokenLink> entries, missing;
        for (const auto& [place, link] : links) (link.name.empty() ? missing : entries).push_back(link);
        CO_TRY_VOID(co_await repair(std::move(entries), std::move(missing)));
      }
      // A repaired link may have opened a loop.
      if (repairs() != before) continue;
      for (const auto& finding : report.findings)
        if (is_loop(finding)) CO_TRY_VOID(count(co_await break_loop(arcs, finding.ino), done_.removed));
    }
    co_return done_;
  }

 private:
  std::size_t repairs() const { return done_.adopted + done_.removed + done_.found; }

  /// One inode has these entries that it does not list, and lists these that are missing.
  awaitable<Result<void>> repair(std::vector<BrokenLink> entries, std::vector<BrokenLink> missing) {
    for (const auto& entry : entries) {
      if (entry.is_linked && !missing.empty()) {
        REACHED("recover completes a rename");
        CO_TRY_VOID(count(co_await adopt(entry, &missing.back()), done_.adopted));
        missing.pop_back();
      } else if (entry.is_linked && entry.type != wire::FILE_DIRECTORY) {
        CO_TRY_VOID(count(co_await adopt(entry, nullptr), done_.adopted));
      } else if (!entry.is_linked && entry.type != wire::FILE_NONE) {
        // The inode may be in the trash. If a rename had replaced it, its successor may be lost.
        if (const auto revived = co_await adopt(entry, nullptr); revived.code() != Errc::not_found) {
          CO_TRY_VOID(count(revived, done_.adopted));
        } else {
          CO_TRY_VOID(count(co_await remove_entry(client_, entry.dir, entry.name, entry.ino), done_.removed));
        }
      } else {
        CO_TRY_VOID(count(co_await remove_entry(client_, entry.dir, entry.name, entry.ino), done_.removed));
      }
    }
    for (const auto& link : missing) CO_TRY_VOID(count(co_await move_to_lost_and_found(link), done_.found));
    co_return Result<void>();
  }

  Result<void> count(const Result<void>& result, std::size_t& successes) {
    if (result.code() == Errc::cancelled) return result;
    if (result)
      ++successes;
    else
      done_.refusals.push_back(result.error());
    return {};
  }

  awaitable<Result<void>> commit(wire::Transaction transaction) {
    CO_TRY_VOID(accepted(co_await client_.transact(std::move(transaction))));
    co_return Result<void>();
  }

  void add_move(wire::Transaction& transaction, const BrokenLink& from, wire::NamePlace to) {
    auto& moved = *step_in(transaction, client_.arc_of_ino(from.ino)).mutable_moved();
    moved.set_ino(from.ino);
    moved.set_repairs(true);
    if (from.type == wire::FILE_DIRECTORY) moved.set_parent(to.dir());
    *moved.mutable_from() = name_place(from.dir, from.hash);
    *moved.mutable_to() = std::move(to);
  }

  awaitable<Result<void>> add_insert(wire::Transaction& transaction, BrokenLink entry) {
    CO_TRY(const auto arc, co_await arc_of_entry(client_, entry.dir, entry.name));
    auto& insert = *step_in(transaction, arc).mutable_insert();
    insert.set_dir(entry.dir);
    insert.set_name(entry.name);
    insert.set_ino(entry.ino);
    insert.set_type(entry.type);
    co_return Result<void>();
  }

  /// No path leads into a loop. Without its entry, the next scan moves the directory to lost+found.
  awaitable<Result<void>> break_loop(ArcQueries& arcs, std::uint64_t ino) {
    wire::Query query;
    query.mutable_get_inode()->set_ino(ino);
    CO_TRY(const auto found, co_await arcs.ask(client_.arc_of_ino(ino), std::move(query)));
    const auto& attr = found.inode().attr();
    wire::CheckRecords request;
    auto& link = *request.add_entry_ends();
    link.set_dir(attr.parent());
    link.set_hash(attr.name_hash());
    link.set_ino(ino);
    CO_TRY(auto page, co_await arcs.check(client_.arc_of_ino(link.dir()), request));
    if (page && page->ends_size() == 1 && page->ends(0).state() == wire::CheckLinkEnd::ELSEWHERE) {
      CO_TRY(page,
             co_await arcs.check(arc_of_partition(client_.arcs(), link.dir(), page->ends(0).partition()), request));
    }
    if (!page || page->ends_size() != 1 || page->ends(0).name().empty())
      co_return Error{Errc::stale, "a directory in a loop has changed"};
    co_return co_await remove_entry(client_, link.dir(), page->ends(0).name(), ino);
  }

  /// The inode gets the entry as a further name, or in place of one that is missing.
  awaitable<Result<void>> adopt(BrokenLink entry, const BrokenLink* instead_of) {
    CO_TRY(const auto arc, co_await arc_of_entry(client_, entry.dir, entry.name));
    wire::Transaction transaction;
    auto& hold = *step_in(transaction, arc).mutable_hold_entry();
    hold.set_dir(entry.dir);
    hold.set_name(entry.name);
    hold.set_expected(entry.ino);
    if (instead_of != nullptr) {
      add_move(transaction, *instead_of, name_place(entry.dir, entry.hash));
    } else {
      auto& link = *step_in(transaction, client_.arc_of_ino(entry.ino)).mutable_link();
      link.set_ino(entry.ino);
      link.set_repairs(true);
      link.set_revives(!entry.is_linked);
      *link.mutable_place() = name_place(entry.dir, entry.hash);
    }
    co_return co_await commit(std::move(transaction));
  }

  /// The inode knows only the hash of its lost name. The new one follows from the link, so that it is made only once.
  awaitable<Result<void>> move_to_lost_and_found(BrokenLink link) {
    REACHED("recover moves an inode to lost+found");
    if (lost_and_found_ == 0) CO_TRY_VOID(co_await open_lost_and_found());
    auto entry = link;
    entry.dir = lost_and_found_;
    entry.name = fmt::format("{}-{:08x}", link.ino, static_cast<std::uint32_t>(link.dir ^ link.hash));
    wire::Transaction transaction;
    CO_TRY_VOID(co_await add_insert(transaction, entry));
    add_move(transaction, link, name_place(entry.dir, name_hash(entry.name)));
    co_return co_await commit(std::move(transaction));
  }

  /// Each run has a new directory, because anybody may have made or opened one of a known name.
  awaitable<Result<void>> open_lost_and_found() {
    BrokenLink entry{.dir = kRootIno, .type = wire::FILE_DIRECTORY};
    entry.name = fmt::format("lost+found.{:08x}", static_cast<std::uint32_t>(client_.runtime().random()));
    entry.ino = client_.new_ino(0);
    wire::Transaction transaction;
    CO_TRY_VOID(co_await add_insert(transaction, entry));
    auto& create = *step_in(transaction, 0).mutable_create();
    *create.mutable_place() = name_place(kRootIno, name_hash(entry.name));
    auto& attr = *create.mutable_inode()->mutable_attr();
    attr.set_ino(entry.ino);
    attr.set_type(wire::FILE_DIRECTORY);
    attr.set_mode(kOwnerOnly);
    attr.set_nlink(2);
    attr.set_parent(kRootIno);
    CO_TRY_VOID(co_await commit(std::move(transaction)));
    lost_and_found_ = entry.ino;
    done_.lost_and_found = "/" + entry.name;
    co_return Result<void>();
  }

  Client& client_;
  std::uint64_t lost_and_found_ = 0;
  RepairedLinks done_;
};
}  // namespace

awaitable<Result<void>> remove_entry(Client& client, std::uint64_t dir, std::string name, std::uint64_t ino) {
  CO_TRY(const auto arc, co_await arc_of_entry(client, dir, name));
  wire::Transaction transaction;
  auto& step = *step_in(transaction, arc).mutable_remove();
  step.set_dir(dir);
  step.set_name(std::move(name));
  step.set_expected(ino);
  step.set_repairs(true);
  CO_TRY_VOID(accepted(co_await client.transact(std::move(transaction))));
  co_return Result<void>();
}

awaitable<Result<RepairedLinks>> repair_links(Client& client, Options options) {
  LinkRepair repair(client);
  co_return co_await repair.run(std::move(options));
}

}  // namespace chordfs::fsck
