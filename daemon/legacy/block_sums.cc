#include "daemon/legacy/block_sums.h"

#include "proto/base/bytes.h"

namespace chordfs {

BlockSums::BlockSums(const BlockStore& blocks, ArcNumber arc) {
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
    const auto usage = blocks.usage(arc, bucket);
    sums[bucket] = usage.sum;
    bytes[bucket] = usage.bytes;
  }
}

void write(const BlockSums& from, wire::BlockSums& to) {
  to.mutable_sums()->Add(from.sums.begin(), from.sums.end());
  to.mutable_bytes()->Add(from.bytes.begin(), from.bytes.end());
}

Result<std::vector<std::uint32_t>> differing(const BlockSums& ours, const wire::BlockSums& theirs) {
  if (theirs.sums_size() != kBuckets || theirs.bytes_size() != kBuckets)
    return {Errc::bad_message, "malformed reply: expected 256 checksums of block lists"};
  std::vector<std::uint32_t> buckets;
  for (std::uint32_t bucket = 0; bucket < kBuckets; ++bucket)
    if (ours.sums[bucket] != theirs.sums(static_cast<int>(bucket))) buckets.push_back(bucket);
  return buckets;
}

}  // namespace chordfs
