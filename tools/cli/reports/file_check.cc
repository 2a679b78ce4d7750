#include "tools/cli/reports/file_check.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "proto/base/at_once.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/output/progress.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kFilesCheckedAtOnce = 16, kBlocksProbedAtOnce = 8;

class FileCheck {
 public:
  explicit FileCheck(FileSystem& files) : files_(files), client_(files.client()) {}

  awaitable<Result<std::vector<Finding>>> run() {
    const auto walked = co_await walk();
    if (walked.code() == Errc::cancelled || walked.code() == Errc::not_permitted) co_return walked.error();
    if (!walked) findings_.push_back({Finding::Kind::files_unchecked, failed_arc_});
    co_return std::move(findings_);
  }

 private:
  awaitable<Result<void>> walk() {
    for (std::vector<Ino> directories{kRootIno}; !directories.empty();) {
      const auto dir = directories.back();
      directories.pop_back();
      const auto listed = co_await for_each_entry(files_, dir, [&](DirectoryEntry entry) -> awaitable<Result<void>> {
        if (entry.type == wire::FILE_DIRECTORY) directories.push_back(entry.ino);
        if (entry.type == wire::FILE_REGULAR) queued_.push_back(entry.ino);
        if (queued_.size() >= kEntriesPerAsk) CO_TRY_VOID(co_await check_queued());
        co_return Result<void>();
      });
      CO_TRY_VOID(unless_removed(listed, dir));
    }
    co_return co_await check_queued();
  }

  Result<void> unless_removed(Result<void> result, Ino ino) {
    if (result || removed_meanwhile(result.code())) return {};
    if (!std::exchange(has_failed_, true)) failed_arc_ = client_.arc_of_ino(ino);
    return result;
  }

  awaitable<Result<void>> check_queued() {
    show_status(fmt::format("looking for the blocks of each file, {} files so far", checked_));
    const auto inos = std::exchange(queued_, {});
    checked_ += inos.size();
    co_return co_await at_once(client_.runtime(), inos.size(), kFilesCheckedAtOnce,
                               [&](std::size_t i) { return check(inos[i]); });
  }

  awaitable<Result<void>> check(Ino ino) {
    std::optional<std::string> lost;
    const auto read = co_await for_each_map_page(client_, ino, {}, [&](const Extents& page) -> awaitable<Result<void>> {
      std::set<std::string> seen;
      co_return co_await at_once(client_.runtime(), page.size(), kBlocksProbedAtOnce,
                                 [&](std::size_t i) -> awaitable<Result<void>> {
                                   const auto& extent = page[static_cast<int>(i)];
                                   if (lost || extent.block().empty() || !seen.insert(extent.block()).second)
                                     co_return Result<void>();
                                   CO_TRY(const bool is_gone, co_await is_lost(ino, extent));
                                   if (is_gone) lost = extent.block();
                                   co_return Result<void>();
                                 });
    });
    if (lost) findings_.push_back({Finding::Kind::block_lost, client_.arc_of_block(*lost), "", hex(*lost)});
    co_return unless_removed(read, ino);
  }

  awaitable<Result<bool>> is_lost(Ino ino, wire::Extent extent) {
    const auto byte = co_await client_.get_block(extent.block(), 0, 1);
    // The nodes have reported their damaged replicas already.
    if (byte || byte.code() == Errc::corrupt || byte.code() == Errc::io_error) co_return false;
    if (byte.code() != Errc::no_block) co_return byte.error();
    // A program may have overwritten the block since the map was read.
    bool is_named = false;
    CO_TRY_VOID(co_await for_each_map_page(client_, ino, {extent.offset(), extent.offset() + extent.length()},
                                           [&](const Extents& page) -> awaitable<Result<void>> {
                                             is_named = is_named || std::ranges::count(page, extent.block(),
                                                                                       &wire::Extent::block) > 0;
                                             co_return Result<void>();
                                           }));
    co_return is_named;
  }

  FileSystem& files_;
  Client& client_;
  std::vector<Ino> queued_;
  std::uint64_t checked_ = 0;
  bool has_failed_ = false;
  ArcNumber failed_arc_ = 0;
  std::vector<Finding> findings_;
};
}  // namespace

awaitable<Result<std::vector<Finding>>> check_files(FileSystem& files) {
  FileCheck check(files);
  co_return co_await check.run();
}

}  // namespace chordfs::cli
