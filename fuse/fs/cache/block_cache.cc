#include "fuse/fs/cache/block_cache.h"

#include <fmt/format.h>

#include <boost/asio/this_coro.hpp>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
constexpr std::size_t kPartBytesMax = 64U << 10, kPartCost = 256;

std::string key_of_part(std::string block, std::uint64_t from, std::uint64_t length) {
  append_u64(block, from);
  append_u64(block, length);
  return block;
}
}  // namespace

std::optional<Bytes> BlockCache::find_part(const std::string& block, std::uint64_t from, std::uint64_t length) {
  return find(key_of_part(block, from, length));
}

void BlockCache::keep_part(const std::string& block, std::uint64_t from, const Bytes& bytes) {
  if (bytes.size() > kPartBytesMax) return;
  // The bytes may be a slice of a larger buffer.
  blocks_.put(key_of_part(block, from, bytes.size()), {Bytes::copy(bytes.view())}, bytes.size() + kPartCost);
}

std::optional<Bytes> BlockCache::find(const std::string& block) {
  const auto* kept = blocks_.find(block);
  if (!kept) return std::nullopt;
  ++client_.runtime().counts().of(kBlocksFound);
  return kept->bytes;
}

void BlockCache::passed(const std::string& block, std::size_t bytes) {
  auto* kept = blocks_.find(block);
  if (!kept || kept->passed >= kept->bytes.size()) return;
  kept->passed += bytes;
  if (kept->passed < kept->bytes.size()) return;
  behind_bytes_ += behind_.emplace_back(block, kept->bytes.size()).second;
  for (; behind_bytes_ > behind_bytes_max_; behind_.pop_front()) {
    REACHED("block cache drops a block behind a stream");
    blocks_.erase(behind_.front().first);
    behind_bytes_ -= behind_.front().second;
  }
}

awaitable<Result<Bytes>> BlockCache::fetch(std::string block, std::uint32_t length, std::uint32_t crc) {
  for (;;) {
    if (auto bytes = find(block)) co_return *bytes;
    auto under_way = flights_.find(block);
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
    flights_.erase(block);
    flight->over.notify_all();
  });
  flights_.emplace(block, flight);
  auto bytes = co_await fetch_verified(block, length, crc);
  if (bytes) blocks_.put(block, {*bytes}, bytes->size());
  flight->result = bytes;
  co_return bytes;
}

awaitable<Result<Bytes>> BlockCache::fetch_verified(std::string block, std::uint32_t length, std::uint32_t crc) {
  CO_TRY(auto bytes, co_await client_.get_block(block, 0, length, {length, crc}));
  if (bytes.size() != length)
    co_return Error{Errc::corrupt,
                    fmt::format("block {} does not match the size or checksum in the file's metadata", hex(block))};
  co_return bytes;
}

}  // namespace chordfs::fs
