#include "fuse/fs/cache/block_cache.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
constexpr std::size_t kCopiedPartBytesMax = 64U << 10, kPartCost = 256;
}  // namespace

std::string key_of(const BlockRange& range) {
  auto key = range.block;
  if (!range.is_whole()) append_u64(key, std::uint64_t{range.from} << 32U | range.length);
  return key;
}

void BlockCache::keep(const BlockRange& range, const Bytes& bytes) {
  if (range.is_whole()) return blocks_.put(range.block, {bytes}, bytes.size());
  // The bytes may be a slice of a larger buffer.
  blocks_.put(key_of(range), {bytes.size() <= kCopiedPartBytesMax ? Bytes::copy(bytes.view()) : bytes},
              bytes.size() + kPartCost);
}

std::optional<Bytes> BlockCache::find(const BlockRange& range) {
  const auto* kept = blocks_.find(key_of(range));
  if (!kept) return std::nullopt;
  ++client_.runtime().counts().of(kBlocksFound);
  return kept->bytes;
}

std::optional<Bytes> BlockCache::find_within(const BlockRange& range) {
  const auto whole = find(range.whole());
  return whole ? whole->slice(range.from, range.length) : find(range);
}

bool BlockCache::expected(const BlockRange& range) const {
  const auto key = key_of(range);
  return blocks_.contains(key) || flights_.contains(key);
}

void BlockCache::passed(const BlockRange& range, std::size_t bytes) {
  auto key = key_of(range);
  auto* kept = blocks_.find(key);
  if (!kept || kept->passed >= kept->bytes.size()) return;
  kept->passed += bytes;
  if (kept->passed < kept->bytes.size()) return;
  behind_bytes_ += behind_.emplace_back(std::move(key), kept->bytes.size()).second;
  for (; behind_bytes_ > behind_bytes_max_; behind_.pop_front()) {
    REACHED("block cache drops a block behind a stream");
    blocks_.erase(behind_.front().first);
    behind_bytes_ -= behind_.front().second;
  }
}

awaitable<Result<Bytes>> BlockCache::fetch(BlockRange range) {
  const auto key = key_of(range);
  for (;;) {
    if (auto bytes = find(range)) co_return *bytes;
    auto under_way = flights_.find(key);
    if (under_way == flights_.end()) break;
    auto flight = under_way->second;
    REACHED("read joins a fetch in flight");
    const auto waiting = waits_for(client_.runtime(), co_await asio::this_coro::cancellation_state,
                                   [] { return "a block that is being fetched"; });
    co_await flight->over.wait();
    if (flight->result) co_return *flight->result;
  }
  const auto flight = std::make_shared<Flight>();
  const AtEnd end([&] {
    flights_.erase(key);
    flight->over.notify_all();
  });
  flights_.emplace(key, flight);
  auto bytes = co_await load(range);
  if (bytes) keep(range, *bytes);
  flight->result = bytes;
  co_return bytes;
}

awaitable<Result<Bytes>> BlockCache::load(BlockRange range) {
  return disk_ != nullptr ? load_through_disk(std::move(range)) : load_from_node(std::move(range));
}

awaitable<Result<Bytes>> BlockCache::load_through_disk(BlockRange range) {
  constexpr auto kChunk = DiskCache::kChunkBytes;
  auto chunks = range;
  chunks.from = range.from / kChunk * kChunk;
  chunks.length =
      std::min((range.from + range.length + kChunk - 1) / kChunk * kChunk, range.block_length) - chunks.from;
  auto bytes = co_await disk_->read(chunks);
  if (bytes) {
    REACHED("block is read from the disk cache");
    ++client_.runtime().counts().of(kBlocksOnDisk);
  } else {
    CO_TRY(bytes, co_await load_from_node(chunks));
    disk_->write(chunks, *bytes);
  }
  co_return bytes->slice(range.from - chunks.from, range.length);
}

awaitable<Result<Bytes>> BlockCache::load_from_node(BlockRange range) {
  CO_TRY(auto bytes,
         co_await client_.get_block(range.block, range.from, range.length, {range.block_length, range.block_crc}));
  if (bytes.size() != range.length)
    co_return Error{Errc::corrupt, fmt::format("block {} does not match the size or checksum in the file's metadata",
                                               hex(range.block))};
  co_return bytes;
}

}  // namespace chordfs::fs
