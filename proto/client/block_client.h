#pragma once
// The BlockClient stores, reads, copies and deletes data blocks at their arcs, and verifies their checksums.
// Owner: RingClient, which implements Client with it; client.h has the contracts. Thread: the Runtime's.

#include <string>
#include <string_view>
#include <vector>

#include "proto/client/router.h"

namespace chordfs {

/// This names the counter of block reads in Counts.
inline constexpr std::string_view kBlocksAskedFor = "blocks asked for";

class BlockClient {
 public:
  BlockClient(const Client& client, Router& router) : client_(client), router_(router) {}

  awaitable<Result<void>> put_block(std::string block, Bytes contents);
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length);
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length);
  awaitable<Result<void>> drop_blocks(ArcNumber arc, std::vector<std::string> blocks);

 private:
  const Client& client_;
  Router& router_;
};

}  // namespace chordfs
