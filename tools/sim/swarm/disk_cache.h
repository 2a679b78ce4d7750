#pragma once
// SimDiskCache is the disk cache of a simulated mount. Its reads take time, and it loses chunks at random.
// Owner: a mount's worker. The chunks outlive it.

#include <map>
#include <string>
#include <tuple>

#include "fuse/fs/cache/disk_cache.h"

namespace chordfs::swarm {

class SimDiskCache final : public fs::DiskCache {
 public:
  using Chunks = std::map<std::tuple<std::string, std::uint32_t, std::uint32_t>, Bytes>;

  SimDiskCache(Runtime& runtime, Chunks& chunks) : runtime_(runtime), chunks_(chunks) {}

  awaitable<std::optional<Bytes>> read(fs::BlockRange range) override {
    co_await runtime_.sleep(runtime_.jitter(happens_rarely() ? kSlowRead : kRead));
    std::string bytes;
    for (auto from = range.from; from < range.from + range.length; from += kChunkBytes) {
      const auto chunk = chunks_.find({range.block, range.block_crc, from});
      if (chunk == chunks_.end()) co_return std::nullopt;
      bytes += chunk->second.view();
    }
    co_return Bytes::take(std::move(bytes));
  }
  void write(fs::BlockRange range, Bytes bytes) override {
    for (std::uint32_t done = 0; done < range.length && !happens_rarely(); done += kChunkBytes)
      chunks_[{range.block, range.block_crc, range.from + done}] = bytes.slice(done, kChunkBytes);
  }

 private:
  static constexpr Duration kRead = 200us, kSlowRead = 20ms;
  bool happens_rarely() { return runtime_.below(30) == 0; }

  Runtime& runtime_;
  Chunks& chunks_;
};

}  // namespace chordfs::swarm
