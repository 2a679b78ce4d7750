#include "fuse/fs/data/compactor.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "fuse/fs/cache/block_cache.h"
#include "fuse/fs/data/put_retry.h"
#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

namespace {
TUNABLE(std::uint64_t, kCompactionStepMin, 256U << 10, 128);
/// A file that is overwritten will soon have dead bytes again. One that was cut often stays as it is.
constexpr std::uint64_t kCutSlackDivisor = 16;
constexpr std::uint64_t kLooksPerOverwrite = 5;
/// A commit of the file's own writes waits while a rewrite reads the map and commits, so its range is kept short.
TUNABLE(std::uint32_t, kExtentsPerRewrite, 1000, 2);
constexpr std::size_t kCompactionReadsAtOnce = 8;
/// Reading so many dead bytes between two extents is cheaper than a second request.
TUNABLE(std::uint32_t, kGapReadMax, 64U << 10, 256);
constexpr Duration kPaceWaitMax = 1s, kCloseWaitMax = 2s;
constexpr Duration kRetryAfterMin = 5s, kRetryAfterMax = 5min;
constexpr int kCommitAttemptsMax = 5;
TUNABLE(std::size_t, kFilesCountedMax, 4096, 4);

bool is_transient(Errc code) {
  return code == Errc::disk_full || code == Errc::unavailable || code == Errc::would_block ||
         code == Errc::session_closed;
}

std::uint64_t end_in_file(const wire::Extent& extent) {
  return extent.offset() + extent.length();
}
}  // namespace

Compactor::Compactor(Core& core) : core_(core), counts_(kFilesCountedMax) {}

void Compactor::note_dead(const wire::Attr& attr, std::uint64_t bytes) {
  count_dead(attr, bytes, kCompactionStepMin);
}

void Compactor::count_dead(const wire::Attr& attr, std::uint64_t bytes, std::uint64_t slack) {
  if (bytes == 0 || attr.allocated() == 0) return;
  const auto step = std::max(attr.allocated() / kLooksPerOverwrite, slack);
  // The count begins at random, so a file that many short-lived mounts overwrite is looked at just as often.
  if (!counts_.contains(attr.ino())) counts_.put(attr.ino(), {.dead = core_.runtime().below(step)});
  auto& count = *counts_.find(attr.ino());
  count.dead += bytes;
  count.step = step;
  count.storage_class = class_of(attr);
  if (count.dead >= step) start(attr.ino());
}

void Compactor::start(Ino ino) {
  if (!core_.tasks.stopping() && running_.insert(ino).second) core_.tasks.spawn("compact a file", run(ino));
}

void Compactor::note_commit(const wire::Attr& attr, std::uint64_t allocated_before, const Pieces& pieces) {
  std::uint64_t reached = allocated_before;
  for (const auto& piece : pieces) reached += piece.length;
  note_dead(attr, reached - std::min(reached, attr.allocated()));
}

void Compactor::note_cut(const wire::Attr& before, const wire::Attr& after, RangeSet::Range range) {
  if (after.allocated() >= before.allocated() || range.from >= before.size()) return;
  // The arc removes a long run of extents in portions, and `allocated` shows only the first. So the range is taken to
  // have held at least its share of the file's data.
  const auto share =
      static_cast<double>(std::min(range.to, before.size()) - range.from) / static_cast<double>(before.size());
  REACHED_IF(after.allocated() > 0, "cut leaves dead bytes");
  count_dead(after,
             std::max(before.allocated() - after.allocated(),
                      static_cast<std::uint64_t>(share * static_cast<double>(before.allocated()))),
             kCompactionStepMin / kCutSlackDivisor);
}

awaitable<void> Compactor::keep_pace(Ino ino, bool closes) {
  auto& runtime = core_.runtime();
  const auto until = runtime.now() + (closes ? kCloseWaitMax : kPaceWaitMax);
  while (running_.contains(ino) && runtime.now() < until) {
    if (const auto* count = counts_.find(ino); !closes && (count == nullptr || count->dead < count->step)) co_return;
    REACHED_IF(!closes, "commit waits for compaction");
    co_await ended_.wait_for(runtime, until - runtime.now());
  }
}

awaitable<void> Compactor::run(Ino ino) {
  const AtEnd end([&] {
    running_.erase(ino);
    ended_.notify_all();
  });
  for (auto* count = counts_.find(ino); count != nullptr && count->dead >= count->step; count = counts_.find(ino)) {
    count->dead = 0;
    const auto begun_with = *count;
    ended_.notify_all();
    const auto place = co_await places_.acquire(begun_with.storage_class, begun_with.storage_class);
    if (const auto done = co_await compact(ino, std::min(begun_with.step, kCompactionStepMin)); !done) {
      REACHED("compaction fails");
      spdlog::debug("inode {:x} was not compacted: {}", ino, done.error().text());
      if (is_transient(done.code()) && !core_.tasks.stopping() && retrying_.insert(ino).second)
        core_.tasks.spawn("compact a file later", retry(ino, begun_with));
      co_return;
    }
    if (auto* compacted = counts_.find(ino)) compacted->retry_after = {};
  }
}

/// A file whose holes were punched to free space may never be written again.
awaitable<void> Compactor::retry(Ino ino, Count failed) {
  const auto pause = std::clamp(2 * failed.retry_after, kRetryAfterMin, kRetryAfterMax);
  co_await core_.runtime().sleep(pause);
  retrying_.erase(ino);
  REACHED("compaction is tried again");
  // Other files may have displaced its count meanwhile.
  if (!counts_.contains(ino)) counts_.put(ino, failed);
  auto& count = *counts_.find(ino);
  count.dead = std::max(count.dead, count.step);
  count.retry_after = pause;
  start(ino);
}

awaitable<Result<wire::QueryAnswer>> Compactor::read_page(MapPages& pages) {
  auto query = pages.next();
  const auto ino = query.read_map().ino();
  query.mutable_read_map()->set_extents_max(2 * kExtentsPerRewrite);
  CO_TRY(auto page, co_await core_.metadata.ask(ino, std::move(query)));
  pages.advance(page);
  co_return page;
}

awaitable<Result<std::set<std::string>>> Compactor::choose_victims(Ino ino, std::uint64_t slack) {
  struct Use {
    std::uint64_t live = 0, length = 0;
  };
  std::map<std::string, Use> blocks;
  for (MapPages pages(ino, {}); pages.has_next();) {
    CO_TRY(const auto page, co_await read_page(pages));
    for (const auto& extent : page.extents())
      if (!extent.block().empty())
        blocks[extent.block()] = {blocks[extent.block()].live + extent.length(), extent.block_length()};
  }
  std::uint64_t live = 0, stored = 0;
  std::multimap<double, const std::pair<const std::string, Use>*> by_use;
  for (const auto& block : blocks) {
    const auto& use = block.second;
    live += use.live;
    stored += use.length;
    if (use.live < use.length) by_use.emplace(static_cast<double>(use.live) / static_cast<double>(use.length), &block);
  }
  const auto allowed = live + std::max(live / 100 * kDeadPercentMax, slack);
  std::set<std::string> victims;
  for (const auto& [share, block] : by_use) {
    if (stored <= allowed) break;
    stored -= block->second.length - block->second.live;
    victims.insert(block->first);
  }
  co_return victims;
}

awaitable<Result<void>> Compactor::compact(Ino ino, std::uint64_t slack) {
  CO_TRY(const auto victims, co_await choose_victims(ino, slack));
  if (!victims.empty()) CO_TRY_VOID(co_await rewrite_blocks(ino, {0, kFileBytesMax}, &victims));
  co_return Result<void>();
}

awaitable<Result<bool>> Compactor::rewrite_range(Ino ino, RangeSet::Range range) {
  return rewrite_blocks(ino, range, nullptr);
}

std::vector<Compactor::Extents> Compactor::batches_of(const Extents& extents, std::uint64_t block_bytes) {
  std::vector<Extents> batches;
  for (std::uint64_t bytes = 0; const auto& extent : extents) {
    if (batches.empty() || batches.back().size() == kExtentsPerRewrite || bytes + extent.length() > block_bytes) {
      REACHED_IF(!batches.empty(), "compaction needs several blocks");
      batches.emplace_back();
      bytes = 0;
    }
    batches.back().push_back(extent);
    bytes += extent.length();
  }
  return batches;
}

awaitable<Result<bool>> Compactor::rewrite_blocks(Ino ino, RangeSet::Range range,
                                                  const std::set<std::string>* victims) {
  bool is_complete = true;
  for (MapPages pages(ino, {range.from, range.to}); pages.has_next();) {
    CO_TRY(const auto page, co_await read_page(pages));
    Extents chosen;
    for (const auto& extent : page.extents())
      if (!extent.block().empty() && (victims == nullptr || victims->contains(extent.block())))
        chosen.push_back(extent);
    // The bytes of a range will be read together, like those of a stream.
    for (auto& batch : batches_of(chosen, victims != nullptr ? kWriteBlockBytes : kStreamBlockBytes)) {
      CO_TRY(const bool is_rewritten, co_await rewrite(ino, class_of(page.inode().attr()), std::move(batch)));
      is_complete = is_complete && is_rewritten;
    }
  }
  co_return is_complete;
}

awaitable<Result<Bytes>> Compactor::gather(const Extents& extents) {
  struct Read {
    std::string block;
    std::uint32_t from = 0, to = 0;
    std::vector<std::pair<const wire::Extent*, std::size_t>> parts = {};  ///< Each has its place in the new block.
  };
  std::map<std::pair<std::string, std::uint32_t>, std::vector<std::pair<const wire::Extent*, std::size_t>>> by_place;
  std::size_t size = 0;
  for (const auto& extent : extents) size += extent.length();
  Buffer buffer(size);
  for (std::size_t at = 0; const auto& extent : extents) {
    if (extent.block().empty())
      std::ranges::copy(extent.data(), buffer.data() + at);
    else if (const auto cached = core_.blocks.find_within(block_range(extent)))
      std::ranges::copy(cached->view(), buffer.data() + at);
    else
      by_place[{extent.block(), extent.block_offset()}].emplace_back(&extent, at);
    at += extent.length();
  }
  std::vector<Read> reads;
  for (const auto& [place, parts] : by_place) {
    if (reads.empty() || reads.back().block != place.first || place.second > reads.back().to + kGapReadMax)
      reads.push_back({place.first, place.second});
    for (const auto& part : parts) {
      reads.back().to = std::max(reads.back().to, place.second + static_cast<std::uint32_t>(part.first->length()));
      reads.back().parts.push_back(part);
    }
  }
  CO_TRY_VOID(co_await at_once(
      core_.runtime(), reads.size(), kCompactionReadsAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
        const auto& read = reads[i];
        const auto bytes = co_await core_.client.get_block(read.block, read.from, read.to - read.from,
                                                           block_facts(*read.parts.front().first));
        if (!bytes) co_return bytes.error();
        if (bytes->size() != read.to - read.from)
          co_return Error{Errc::corrupt, "a node returned fewer bytes of a block than requested"};
        for (const auto& [extent, at] : read.parts)
          std::memcpy(buffer.data() + at, bytes->data() + (extent->block_offset() - read.from), extent->length());
        co_return Result<void>();
      }));
  co_return std::move(buffer).freeze();
}

/// If this fails, garbage collection deletes the block.
awaitable<void> Compactor::drop(std::string block) {
  const auto table = core_.client.table_of_block(block);
  std::ignore = co_await core_.client.drop_blocks(table, std::vector(1, block));
}

/// Repeats `attempt` with other identifiers while that may help. Afterwards `block` is the last one that was tried.
template <class Attempt>
std::invoke_result_t<Attempt> Compactor::store(Ino ino, ClassNumber storage_class, std::string& block,
                                               Attempt attempt) {
  for (PutRetry retry(core_.client, ino);;) {
    auto stored = co_await attempt();
    if (stored) co_return stored;
    auto next = co_await retry.next(block, storage_class, stored.code());
    if (!next) co_return stored;
    if (*next != block) core_.tasks.spawn("drop a refused block", drop(std::exchange(block, *std::move(next))));
  }
}

awaitable<Result<std::optional<std::string>>> Compactor::copy_block(Ino ino, ClassNumber storage_class,
                                                                    const wire::Extent& source) {
  auto block = core_.client.new_block(ino, storage_class);
  const auto attempt = [&] { return core_.client.copy_block(block, source.block(), 0, source.block_length()); };
  CO_TRY(const auto crc, co_await store(ino, storage_class, block, attempt));
  REACHED_IF(crc == source.block_crc(), "nodes copy a block");
  if (crc == source.block_crc()) co_return std::optional(std::move(block));
  co_await drop(std::move(block));
  co_return std::optional<std::string>();
}

awaitable<Result<wire::Extent>> Compactor::pack(Ino ino, ClassNumber storage_class, const Extents& extents) {
  CO_TRY(const auto contents, co_await gather(extents));
  wire::Extent copy;
  copy.set_block(core_.client.new_block(ino, storage_class));
  copy.set_block_length(static_cast<std::uint32_t>(contents.size()));
  copy.set_block_crc(crc32c(contents.view()));
  const auto attempt = [&] { return core_.client.put_block(copy.block(), contents, copy.block_crc()); };
  const auto stored = co_await store(ino, storage_class, *copy.mutable_block(), attempt);
  if (stored) co_return copy;
  REACHED("packed block is dropped after a failed put");
  co_await drop(copy.block());
  co_return stored.error();
}

awaitable<Result<bool>> Compactor::rewrite(Ino ino, ClassNumber storage_class, Extents extents) {
  const auto hold = core_.client.hold_blocks();
  const auto copy = co_await pack(ino, storage_class, extents);
  // The rest of a block may have died meanwhile. The other blocks of the batch wait for the next look.
  REACHED_IF(copy.code() == Errc::no_block, "compaction finds its source deleted");
  if (!copy) co_return copy.code() == Errc::no_block ? Result<bool>(false) : copy.error();
  co_return co_await replace(ino, extents, *copy, Writers::spared);
}

awaitable<Result<bool>> Compactor::replace(Ino ino, const Extents& extents, const wire::Extent& copy, Writers writers) {
  auto outcome = Outcome::file_changed;
  for (int attempt = 0; outcome == Outcome::file_changed && attempt < kCommitAttemptsMax; ++attempt) {
    REACHED_IF(attempt > 0, "compaction commits again");
    CO_TRY(outcome, co_await commit(ino, extents, copy, writers));
  }
  REACHED_IF(outcome == Outcome::done, "compaction replaces extents");
  if (outcome == Outcome::done) co_return true;
  REACHED("compaction drops its unused block");
  co_await drop(copy.block());
  if (outcome == Outcome::other_writer) co_return Error{Errc::would_block, "another mount is writing the file"};
  co_return false;
}

awaitable<Result<Compactor::Outcome>> Compactor::commit(Ino ino, const Extents& extents, const wire::Extent& copy,
                                                        Writers writers) {
  const auto inode = core_.inodes.find(ino);
  const auto turn = inode ? co_await inode->committing.acquire() : Semaphore::Hold();
  MapPages pages(ino, {extents.front().offset(), end_in_file(extents.back())});
  CO_TRY(const auto map, co_await read_page(pages));
  const auto& attr = map.inode().attr();
  const bool is_writer = attr.writer() == core_.client.last_session();
  const bool gives_way = attr.writer() != 0 && !is_writer && writers == Writers::spared;
  if (gives_way || (inode && inode->writer.former() != 0)) co_return Outcome::other_writer;
  // A file that was opened meanwhile has commits of its own, among which this one must take its turn.
  if (core_.inodes.find(ino) != inode) co_return Outcome::file_changed;

  wire::Step step;
  auto& commit = *step.mutable_commit();
  auto copied = extents.begin();
  std::uint64_t place = 0;
  for (auto extent : map.extents()) {
    for (; copied != extents.end() && end_in_file(*copied) <= extent.offset(); ++copied) place += copied->length();
    // Blocks never change, so an extent that still names the same bytes of the same block has what was copied.
    if (copied == extents.end() || extent.block() != copied->block() || extent.offset() < copied->offset() ||
        end_in_file(extent) > end_in_file(*copied) ||
        extent.block_offset() - copied->block_offset() != extent.offset() - copied->offset())
      continue;
    if (writers == Writers::recalled) *commit.add_sources() = extent;
    extent.MergeFrom(copy);
    extent.set_block_crc(copy.block_crc());
    extent.set_block_offset(static_cast<std::uint32_t>(place + extent.offset() - copied->offset()));
    auto* last = commit.extents().empty() ? nullptr : &*commit.mutable_extents()->rbegin();
    if (last != nullptr && end_in_file(*last) == extent.offset() &&
        last->block_offset() + last->length() == extent.block_offset())
      last->set_length(last->length() + extent.length());
    else
      *commit.add_extents() = std::move(extent);
  }
  if (commit.extents().empty()) co_return Outcome::all_dead;
  commit.set_ino(ino);
  commit.set_copies(static_cast<std::uint32_t>(commit.extents_size()));
  commit.set_copied_at(attr.version());
  commit.set_mtime(attr.mtime());
  commit.set_ctime(attr.ctime());
  commit.set_goes_on(is_writer);

  const auto asked = core_.writers.begin_request();
  CO_TRY(const auto answer, co_await core_.metadata.transact_data(transaction_of(core_.client, ino, step)));
  if (static_cast<Errc>(answer.error()) == Errc::stale) co_return Outcome::file_changed;
  if (!inode || core_.inodes.find(ino) != inode) {
    core_.attrs.note_change(answer);
    co_return Outcome::done;
  }
  core_.attrs.note_commit(*inode, commit, answer);
  if (const auto* now = attr_in(answer, ino)) core_.writers.note_writer(*inode, *now, asked);
  co_return Outcome::done;
}

}  // namespace chordfs::fs
