#include "fuse/fs/data/directory_read_ahead.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "proto/base/at_end.h"
#include "proto/client/leases.h"
#include "proto/tree/queries.h"
#include "proto/wire/posix/names.h"

namespace chordfs::fs {

namespace {
constexpr std::uint32_t kFilesReadFirst = 2;
constexpr int kCreditMax = 4;
/// Programs that read in another order than that of the listing use few files of each page. So each further page must
/// be earned with this many hits.
constexpr std::uint32_t kHitsPerPage = 4;
constexpr std::uint64_t kPageContentBytes = 512U << 10;
constexpr std::uint64_t kEnd = std::numeric_limits<std::uint64_t>::max();
}  // namespace

awaitable<void> DirectoryReadAhead::before_listing(Ino dir) {
  if (const auto* known = directories_.find(dir); known != nullptr && known->fetching) co_return;
  directories_.erase(dir);
  // The page replaces the program's own request to the arc, so there is none if the listing is cached.
  if (credit_ == 0 || !core_.metadata.is_leased(dir) || core_.delegations.holds(dir) ||
      core_.answers.names_known_to(dir) != 0 || core_.prefetches.available() == 0)
    co_return;
  --credit_;
  directories_.put(dir, {});
  co_await fetch(dir, 0);
}

void DirectoryReadAhead::note_read(const wire::Attr& file) {
  if (std::exchange(last_file_, file.ino()) == file.ino()) return;
  core_.prefetches.note_read(std::min(file.size(), tree::kOpenMapBytes));
  reads_in_a_row_ = std::exchange(last_dir_, file.parent()) == file.parent() ? reads_in_a_row_ + 1 : 1;
  auto* directory = directories_.find(file.parent());
  if (directory != nullptr && directory->covers(cookie_of(file.name_hash())) && ++directory->hits >= kHitsPerPage)
    credit_ = kCreditMax;
}

awaitable<void> DirectoryReadAhead::before_open(Ino file) {
  const bool is_prefetched = core_.prefetches.is_unread(file);
  const bool may_fetch = (credit_ > 0 || reads_in_a_row_ >= kFilesReadFirst) && core_.prefetches.available() > 0;
  if ((!may_fetch && !is_prefetched) || core_.delegations.covers_contents(file)) co_return;
  wire::Query open;
  open.mutable_get_inode()->set_ino(file);
  open.mutable_get_inode()->set_open(true);
  const auto cached = core_.answers.find(open);
  if (is_prefetched) core_.prefetches.note_opened(file, cached && has_contents(*cached));
  if (!may_fetch || !cached || !cached->inode().attr().has_name_hash() || core_.tasks.stopping()) co_return;
  const auto& attr = cached->inode().attr();
  const auto dir = attr.parent();
  const auto cookie = cookie_of(attr.name_hash());
  if (!core_.answers.about(dir)) co_return;
  const bool is_missing = !cached->end() && attr.size() > 0 && attr.size() <= tree::kOpenMapBytes;
  if (!directories_.contains(dir)) {
    const bool is_sequence = dir == last_dir_ && reads_in_a_row_ >= kFilesReadFirst;
    if (!is_missing || (!is_sequence && credit_ == 0)) co_return;
    credit_ -= is_sequence ? 0 : 1;
    directories_.put(dir, {});
  }
  const auto& directory = *directories_.find(dir);
  if (const auto page = directory.fetching) {
    if (is_missing) co_await page->wait_for(core_.runtime(), kLeaseFor);
    co_return;
  }
  if (directory.pages > directory.hits / kHitsPerPage) co_return;
  if (directory.covers(cookie)) {
    if (directory.to != kEnd && cookie > directory.last_after)
      core_.tasks.spawn("read ahead in a directory", fetch(dir, directory.to));
  } else if (is_missing) {
    // The first page covers a small directory, in whatever order its files are read.
    const bool is_large = core_.answers.has_whole(dir) && !core_.answers.has_whole(dir, kFilesAhead);
    co_await fetch(dir, directory.pages == 0 && !is_large ? 0 : cookie - 1);
  }
}

awaitable<void> DirectoryReadAhead::fetch(Ino dir, std::uint64_t after) {
  auto* directory = directories_.find(dir);
  if (directory == nullptr || directory->fetching || core_.prefetches.available() == 0) co_return;
  const auto came = directory->fetching = std::make_shared<Signal>();
  ++directory->pages;
  const AtEnd end([&] {
    if (auto* now = directories_.find(dir); now != nullptr && now->fetching == came) now->fetching = nullptr;
    came->notify_all();
  });
  wire::Query query;
  auto& read = *query.mutable_read_dir();
  read.set_dir(dir);
  read.set_after(after);
  read.set_entries_max(kFilesAhead);
  read.set_plus(true);
  read.set_contents_max(static_cast<std::uint32_t>(std::min(kPageContentBytes, core_.prefetches.available())));
  read.set_maps(true);
  const auto page = co_await core_.metadata.ask(dir, std::move(query));
  directory = directories_.find(dir);
  if (!page || directory == nullptr) co_return;
  if (after != directory->to) directory->after = after;
  directory->last_after = after;
  directory->to = page->end() || page->entries().empty() ? kEnd : page->entries().rbegin()->cookie();
  const auto bytes_max = std::min(core_.sizes.ahead_bytes() / 2, core_.prefetches.available());
  for (std::uint64_t bytes = 0; const auto& entry : page->entries()) {
    auto fetched = entry.ByteSizeLong();
    for (const auto& extent : entry.extents()) {
      bytes += extent.block_length();
      if (!extent.block().empty() && bytes <= bytes_max && reader_.prefetch(block_range(extent).whole()))
        fetched += extent.block_length();
    }
    core_.prefetches.note_prefetched(entry.ino(), fetched);
  }
}

bool DirectoryReadAhead::has_contents(const wire::QueryAnswer& open) const {
  return open.end() && std::ranges::all_of(open.extents(), [this](const wire::Extent& extent) {
           return extent.block().empty() || reader_.is_expected(block_range(extent).whole());
         });
}

}  // namespace chordfs::fs
