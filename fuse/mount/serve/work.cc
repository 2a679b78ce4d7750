#include "fuse/mount/serve/work.h"

#include "fuse/fs/cache/block_cache.h"
#include "fuse/fs/core/loss_log.h"
#include "proto/client/ring_client.h"
#include "proto/wire/work.h"

namespace chordfs::mount {

wire::MountWork work_of(Counts& counts, std::string name) {
  wire::MountWork work;
  work.set_name(std::move(name));
  for (const auto& [kind, latencies] : counts.all_answers())
    *work.add_calls() = wire::to_wire(kind, latencies, wire::Parts::none);
  work.set_bytes_read(counts.of(kBytesRead));
  work.set_bytes_written(counts.of(kBytesWritten));
  work.set_blocks_cached(counts.of(fs::kBlocksFound));
  work.set_blocks_fetched(counts.of(kBlocksAskedFor));
  work.set_losses(counts.of(fs::kLosses));
  return work;
}

}  // namespace chordfs::mount
