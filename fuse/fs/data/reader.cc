#include "fuse/fs/data/reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <cstring>

#include "proto/base/activity.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
constexpr std::uint64_t kScatteredOneIn = 8;
constexpr Duration kCheckTimeoutEvery = 100ms;
/// Such parts of blocks are cached for reads that bypass the page cache.
constexpr std::size_t kKeptPartBytesMax = 64U << 10;
TUNABLE(std::size_t, kQueuedPrefetchesMax, 4096, 2);

/// Even the smallest request takes a node's thread and a seek.
std::size_t fetch_cost(const BlockRange& range) {
  constexpr std::size_t kRequestCost = 64U << 10;
  return std::max<std::size_t>(range.length, kRequestCost);
}

BlockRange rounded_out(BlockRange range) {
  constexpr std::uint32_t kUnit = kKeptPartBytesMax;
  const auto end = std::min((range.from + range.length + kUnit - 1) / kUnit * kUnit, range.block_length);
  range.from = range.from / kUnit * kUnit;
  range.length = end - range.from;
  return range;
}

awaitable<void> deliver(awaitable<Result<Bytes>> read, OneShot<Result<Bytes>> to) {
  to.set(co_await std::move(read));
}

void lay_over(Buffer& buffer, std::uint64_t from, const std::vector<Unsent::Patch>& patches) {
  for (const auto& patch : patches)
    std::memcpy(buffer.data() + (patch.offset - from), patch.bytes.data(), patch.bytes.size());
}
}  // namespace

awaitable<Result<Bytes>> Reader::read(std::shared_ptr<OpenFile> file, std::uint64_t offset, std::size_t size,
                                      Destination to) {
  auto inode = file->inode;
  // Without the write delegation a write is committed before it returns. Until then it is not shown: an append does not
  // even know its offset yet.
  const bool shows_dirty = core_.writers.may_write_behind(*inode) || inode->writing.unsent().owes();
  auto file_size = shows_dirty ? inode->shown_size() : inode->attr.size();
  if (offset >= file_size || size == 0) co_return Bytes();
  Range range{offset, offset + std::min<std::uint64_t>(size, file_size - offset)};
  const auto now = core_.runtime().now();
  const auto streams = streams_.count_with(file->handle, now);
  auto advice = file->ahead.read(range.from, range.to, inode->attr.size(), core_.sizes.ahead_bytes(streams));
  if (file->ahead.is_streaming()) streams_.note_read(file->handle, now);
  range.is_large = size >= kLargeReadBytes;
  range.whole_bytes_max = core_.sizes.whole_block_bytes(streams);
  range.whole_blocks = advice.whole_blocks;
  range.is_direct = to == Destination::program;
  range.once = advice.whole_blocks && file_size > core_.sizes.block_bytes;
  if (advice.from < advice.to)
    core_.tasks.spawn("read ahead", read_ahead(inode, range.with_bounds(advice.from, advice.to)));

  // Unsent bytes are taken before the committed ones are read. Otherwise bytes that are committed in between could be
  // missing in both.
  const auto patches = inode->writing.unsent().patches(range.from, range.to);
  const auto unsent_end = std::min(range.to, inode->writing.unsent().end());
  if (!shows_dirty || unsent_end <= range.from) co_return co_await read_committed(inode, range);
  Bytes below;
  if (!inode->writing.unsent().covers(range.from, range.to)) {
    CO_TRY(below, co_await read_committed(inode, range));
  }
  // Before what is unsent there may be a hole.
  Buffer buffer(std::max<std::size_t>(below.size(), unsent_end - range.from));
  std::ranges::copy(below.view(), buffer.data());
  std::memset(buffer.data() + below.size(), 0, buffer.size() - below.size());
  lay_over(buffer, range.from, patches);
  co_return std::move(buffer).freeze();
}

awaitable<Result<Bytes>> Reader::read_committed(std::shared_ptr<InodeState> inode, Range range) {
  if (const auto* error = inode->contents.unanswered(core_.runtime().now(), range.from)) co_return *error;
  auto version = inode->attr.version();
  const auto since = core_.runtime().now();
  for (int attempt = 1;; ++attempt) {
    CO_TRY_VOID(co_await core_.delegations.flush_pending_blocks(inode->ino));
    auto bytes = co_await read_with_map(inode, range);
    if (bytes.code() == Errc::unavailable) bytes = co_await retry_until_timeout(inode, range, since, bytes.error());
    if (!bytes) inode->contents.read_failed(bytes.error(), core_.runtime().now(), range.from, range.to);
    if (bytes && range.whole_blocks) defragmenter_.note_read(*inode, {range.from, range.to});
    if (bytes.code() != Errc::no_block && bytes.code() != Errc::corrupt) co_return bytes;
    // While other mounts keep replacing the blocks, no attempt counts.
    if (std::exchange(version, inode->attr.version()) < inode->attr.version()) attempt = 1;
    if (attempt == kReadAttemptsMax)
      co_return Error{Errc::io_error, fmt::format("inode {:x}: {}", inode->ino, bytes.error().text())};
    // The file may have changed since its map was read, and the block be gone rightly.
    REACHED("read is repeated with a new map");
    inode->contents.forget_map();
  }
}

/// A read may have shared the request of an earlier read or of read-ahead, whose timeout is not its own. The retry
/// may join a later one, so it runs as a task that the read can leave behind.
awaitable<Result<Bytes>> Reader::retry_until_timeout(std::shared_ptr<InodeState> inode, Range range, Time since,
                                                     Error error) {
  auto& runtime = core_.runtime();
  const auto begun = task_begun(runtime, co_await asio::this_coro::cancellation_state).value_or(since);
  // An unmount shortens the timeout.
  const auto has_time = [&] { return runtime.now() < begun + core_.client.timeout() && !core_.tasks.stopping(); };
  while (has_time()) {
    const OneShot<Result<Bytes>> retry;
    core_.tasks.spawn("retry a read", deliver(read_with_map(inode, range), retry));
    std::optional<Result<Bytes>> bytes;
    while (!bytes && has_time()) bytes = co_await retry.wait_for(runtime, kCheckTimeoutEvery);
    if (bytes && bytes->code() != Errc::unavailable) co_return *std::move(bytes);
    if (bytes) co_await runtime.sleep(kCheckTimeoutEvery);
  }
  co_return error;
}

// ---- The map ----

awaitable<Result<std::shared_ptr<const MapPiece>>> Reader::map_piece(std::shared_ptr<InodeState> inode, Range range) {
  auto& contents = inode->contents;
  const auto cached = [&] {
    auto known = contents.piece(range.from, inode->attr.size());
    // Only a long piece tells which blocks are worth fetching whole.
    return known && range.whole_blocks && known->is_short ? nullptr : known;
  };
  if (auto known = cached()) co_return known;
  const auto queued = core_.runtime().now();
  Semaphore::Hold turn;
  if (range.whole_blocks || !contents.is_fragmented()) turn = co_await contents.turn_to_ask();
  if (auto known = cached()) co_return known;
  // If the read that had the turn before this one got no answer, this one does not wait for as long again.
  if (const auto* error = contents.unanswered_after(queued)) co_return *error;
  auto piece = co_await ask_for_piece(inode, range);
  if (!piece) contents.read_failed(piece.error(), core_.runtime().now());
  co_return piece;
}

awaitable<Result<std::shared_ptr<const MapPiece>>> Reader::ask_for_piece(std::shared_ptr<InodeState> inode,
                                                                         Range range) {
  const auto offset = range.from;
  const bool is_sequential = range.whole_blocks;
  auto [from, to, extents_max] =
      is_sequential ? inode->contents.gap_from(offset) : inode->contents.gap_around(offset, range.to - offset);
  // A read that one piece has not satisfied needs all extents of its rest, however many.
  if (range.is_rest) {
    from = offset;
    to = is_sequential ? to : std::min(to, range.to);
    extents_max = 0;
  }
  // Whole pieces of a fragmented file would evict each other: that of the reader, and that of its read-ahead.
  if (is_sequential && inode->contents.is_fragmented()) {
    from = offset;
    extents_max = core_.sizes.piece_extents;
  }
  // A page that begins at `offset` reaches beyond it, so there are two at most.
  for (;; from = offset) {
    wire::Query query;
    auto& read = *query.mutable_read_map();
    read.set_ino(inode->ino);
    read.set_offset(from);
    read.set_length(to - from);
    read.set_extents_max(extents_max);
    CO_TRY(auto answer, co_await core_.metadata.ask(inode->ino, std::move(query)));
    const auto attr = answer.inode().attr();
    core_.attrs.update(attr);
    const bool is_cut = !answer.end() && answer.extents_size() > 0;
    auto piece = std::make_shared<MapPiece>(
        MapPiece{.from = from, .to = to, .is_short = !is_sequential && (is_cut || to - from < kMapPieceBytes)});
    add_to(*piece, std::move(answer));
    REACHED_IF(is_cut, "map comes in several pages");
    if (is_cut) piece->to = piece->extents.back().offset() + piece->extents.back().length();
    if (attr.version() == inode->attr.version()) core_.attrs.cache_map_piece(*inode, piece);
    if (offset < piece->to) co_return std::shared_ptr<const MapPiece>(std::move(piece));
  }
}

void Reader::add_fetches(const MapPiece& piece, Range range, std::vector<Fetch>& fetches) {
  for (const auto& extent : piece.overlapping(range.from, range.to)) {
    auto from = std::max(range.from, extent.offset());
    auto to = std::min(range.to, extent.offset() + extent.length());
    if (extent.block().empty()) {
      fetches.push_back({from, static_cast<std::uint32_t>(to - from), extent, false});
      continue;
    }
    // A block of which most has been written over is not worth fetching whole.
    bool worth = range.whole_blocks && extent.block_length() <= range.whole_bytes_max &&
                 piece.used.at(extent.block()) >= extent.block_length() / 4;
    // Random writes scatter a block over the file, so it may be evicted between any two of its extents. Then it is not
    // fetched whole again before the next pass.
    if (worth && extent.length() < extent.block_length() / kScatteredOneIn) {
      auto& first = piece.fetched_for.try_emplace(extent.block(), extent.offset()).first->second;
      worth = extent.offset() <= first;
      first = std::min(first, extent.offset());
    }
    bool whole = worth || extent.block_length() <= kSmallBlockBytes;
    fetches.push_back({from, static_cast<std::uint32_t>(to - from), extent, whole, range.once, range.is_direct,
                       range.whole_blocks && !range.is_large && extent.block_length() > range.whole_bytes_max});
  }
}

// ---- The bytes ----

/// A read that is put together from several fetches.
struct Reader::Job {
  explicit Job(std::uint64_t start, std::size_t size) : from(start), buffer(size) {}
  std::uint64_t from;
  Buffer buffer;
  std::size_t left = 0;
  Signal changed;
  std::optional<Error> error;
};

/// One fetch's part in a job: the job hears of its end however it ends, even if it never begins.
class Reader::Share {
 public:
  explicit Share(std::shared_ptr<Job> job) : job_(std::move(job)) { ++job_->left; }
  Share(Share&&) = default;
  ~Share() {
    if (!job_) return;
    if (!ended_ && !job_->error) job_->error = Error{Errc::cancelled, "the mount is stopping"};
    --job_->left;
    job_->changed.notify_all();
  }
  void end(std::uint64_t offset, Result<Bytes> bytes) {
    ended_ = true;
    if (!bytes)
      job_->error = std::move(bytes).error();
    else
      std::memcpy(job_->buffer.data() + (offset - job_->from), bytes->data(), bytes->size());
  }

 private:
  std::shared_ptr<Job> job_;
  bool ended_ = false;
};

awaitable<Result<Bytes>> Reader::read_with_map(std::shared_ptr<InodeState> inode, Range range) {
  std::vector<Fetch> fetches;
  std::shared_ptr<const std::string> record;
  auto version = inode->attr.version();
  int restarts = 0;
  for (auto start = range.from; start < range.to;) {
    CO_TRY(auto piece,
           co_await map_piece(
               inode,
               {.from = start, .to = range.to, .whole_blocks = range.whole_blocks, .is_rest = start != range.from}));
    // Pieces of two versions might show half of a write.
    if (std::exchange(version, inode->attr.version()) != inode->attr.version() && start != range.from &&
        ++restarts <= kReadAttemptsMax) {
      REACHED("read spans two versions of the map");
      fetches.clear();
      start = range.from;
      continue;
    }
    // The range was cut to the size in the attributes. The map may be of another version, in which the file is shorter.
    range.to = std::clamp(piece->size, start, range.to);
    if (piece->record) record = piece->record;
    if (record) break;
    const auto end = std::min(range.to, piece->to);
    add_fetches(*piece, range.with_bounds(start, end), fetches);
    start = end;
  }
  const auto size = range.to - range.from;
  if (fetches.size() == 1 && fetches[0].length == size) co_return co_await fetch(fetches[0]);
  auto job = std::make_shared<Job>(range.from, size);
  std::memset(job->buffer.data(), 0, size);
  if (record && range.from < record->size() && range.from < range.to) {
    auto length = std::min<std::uint64_t>(record->size(), range.to) - range.from;
    std::memcpy(job->buffer.data(), record->data() + range.from, length);
  }
  if (record) fetches.clear();
  co_return co_await fetch_all(std::move(fetches), std::move(job));
}

awaitable<Result<Bytes>> Reader::fetch_all(std::vector<Fetch> fetches, std::shared_ptr<Job> job) {
  for (auto& what : fetches) core_.tasks.spawn("read", fetch_share(Share(job), std::move(what)));
  const auto waiting =
      waits_for(core_.runtime(), co_await asio::this_coro::cancellation_state, [] { return "several blocks"; });
  while (job->left > 0) co_await job->changed.wait();
  if (job->error) co_return *job->error;
  co_return std::move(job->buffer).freeze();
}

awaitable<Semaphore::Hold> Reader::acquire(std::map<ClassNumber, Semaphore>& limits, const BlockRange& range) const {
  auto& limit = limits.try_emplace(class_of_block(range.block), core_.sizes.fetch_bytes).first->second;
  return limit.acquire(fetch_cost(range));
}

awaitable<void> Reader::fetch_share(Share share, Fetch what) {
  auto offset = what.offset;
  auto bytes = co_await fetch(std::move(what));
  share.end(offset, std::move(bytes));
}

awaitable<Result<Bytes>> Reader::fetch(Fetch what) {
  const auto& extent = what.extent;
  if (extent.block().empty())
    co_return Bytes::copy(std::string_view(extent.data()).substr(what.offset - extent.offset(), what.length));
  const auto part = block_range(extent);
  auto wanted = part;
  wanted.from += static_cast<std::uint32_t>(what.offset - extent.offset());
  wanted.length = what.length;
  const auto whole = part.whole();
  const auto wanted_of = [&](const BlockRange& range, const Bytes& bytes) {
    if (what.once) cache_.passed(range, wanted.length);
    return bytes.slice(wanted.from - range.from, wanted.length);
  };
  // Read-ahead fetches the whole block, or else the extent's part of it.
  if (const auto bytes = cache_.find(whole)) co_return wanted_of(whole, *bytes);
  if (const auto bytes = part.is_whole() ? std::nullopt : cache_.find(part)) co_return wanted_of(part, *bytes);
  const bool is_kept = what.is_direct && wanted.length <= kKeptPartBytesMax;
  if (auto bytes = is_kept ? cache_.find(wanted) : std::nullopt) co_return *std::move(bytes);
  const auto rounded = what.is_rounded ? rounded_out(wanted) : BlockRange();
  if (const auto bytes = what.is_rounded ? cache_.find(rounded) : std::nullopt) co_return wanted_of(rounded, *bytes);
  const BlockRange* shared = nullptr;
  if (what.whole || cache_.expected(whole))
    shared = &whole;
  else if (!part.is_whole() && is_expected(part))
    shared = &part;
  else if (what.is_rounded)
    shared = &rounded;
  // Reads that join a fetch take no place, or one unavailable block would hold up those of all others.
  const auto joins = [&] { return shared != nullptr && cache_.expected(*shared); };
  Semaphore::Hold place;
  if (!joins()) {
    const auto& range = shared != nullptr ? *shared : wanted;
    place = co_await acquire(fetching_, range);
  }
  if (joins()) place = {};
  if (shared != nullptr) {
    queued_.erase(key_of(*shared));
    CO_TRY(const auto bytes, co_await cache_.fetch(*shared));
    co_return wanted_of(*shared, bytes);
  }
  REACHED("part of a block is read");
  queued_.erase(key_of(whole));
  auto bytes = co_await cache_.load(wanted);
  if (bytes && is_kept) cache_.keep(wanted, *bytes);
  co_return bytes;
}

// ---- Ahead of the program ----

awaitable<void> Reader::read_ahead(std::shared_ptr<InodeState> inode, Range range) {
  std::vector<Fetch> fetches;
  for (auto start = range.from; start < range.to;) {
    auto piece = co_await map_piece(
        inode, {.from = start, .to = range.to, .whole_blocks = true, .is_rest = start != range.from});
    // An error will be met again by the read itself, which reports it.
    if (!piece || (*piece)->record) co_return;
    add_fetches(**piece, range, fetches);
    start = (*piece)->to;
  }
  for (const auto& what : fetches) {
    if (what.whole)
      prefetch(block_range(what.extent).whole());
    else if (range.is_large && !what.extent.block().empty() && what.extent.length() <= range.whole_bytes_max)
      prefetch(block_range(what.extent));
  }
}

bool Reader::prefetch(const BlockRange& range) {
  if (queued_.size() >= kQueuedPrefetchesMax || cache_.expected(range) || cache_.expected(range.whole()) ||
      !queued_.insert(key_of(range)).second)
    return false;
  core_.tasks.spawn("fetch ahead", fetch_ahead(range));
  return true;
}

awaitable<void> Reader::fetch_ahead(BlockRange range) {
  const auto place = co_await acquire(fetching_ahead_, range);
  if (queued_.erase(key_of(range)) == 0 || cache_.expected(range)) co_return;
  // Whether it succeeded does not matter: the read itself will see.
  std::ignore = co_await cache_.fetch(std::move(range));
}

}  // namespace chordfs::fs
