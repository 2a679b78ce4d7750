#pragma once
// The blocks of each arc fall into 256 buckets, which are the unit of placement, comparison and repair. The hashes
// are stored and sent, so changing them changes the format and the protocol. Pure; any thread.

#include <bitset>
#include <cstdint>
#include <string>
#include <string_view>

#include "proto/base/bytes.h"

namespace chordfs {

using Bucket = std::uint32_t;
inline constexpr Bucket kBuckets = 256;
using Buckets = std::bitset<kBuckets>;

/// This is the finalizer of splitmix64 (Steele, Lea, Flood 2014).
constexpr std::uint64_t mix_bits(std::uint64_t z) {
  z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
  z = (z ^ z >> 27) * 0x94d049bb133111eb;
  return z ^ z >> 31;
}

/// `id` has kBlockIdBytes, here and below.
inline std::uint64_t hash_of_block(std::string_view id) {
  constexpr std::uint64_t kGolden = 0x9e3779b97f4a7c15;
  return mix_bits(read_u64(id) + mix_bits(read_u64(id.substr(8)) + mix_bits(read_u64(id.substr(16)) + kGolden)));
}

inline Bucket bucket_of(std::string_view id) {
  return static_cast<Bucket>(hash_of_block(id) >> 56);
}

/// The sum of a bucket adds these up, so two nodes can compare it without a list.
inline std::uint64_t sum_of_block(std::string_view id, std::uint32_t length) {
  return mix_bits(hash_of_block(id) ^ mix_bits(length));
}

/// Blocks of an arc are listed in the order of their positions: by bucket, then by identifier.
inline std::string position_in_arc(std::string_view id) {
  return std::string(1, static_cast<char>(bucket_of(id))).append(id);
}

inline std::string bitmap_of(const Buckets& buckets) {
  std::string bitmap(buckets.none() ? 0 : kBuckets / 8, '\0');
  for (Bucket bucket = 0; bucket < 8 * bitmap.size(); ++bucket)
    if (buckets[bucket]) bitmap[bucket / 8] = static_cast<char>(bitmap[bucket / 8] | 1 << bucket % 8);
  return bitmap;
}

inline Buckets buckets_in(std::string_view bitmap) {
  Buckets buckets;
  for (Bucket bucket = 0; bucket < kBuckets && bucket / 8 < bitmap.size(); ++bucket)
    buckets[bucket] = (static_cast<unsigned char>(bitmap[bucket / 8]) >> bucket % 8 & 1U) != 0;
  return buckets;
}

}  // namespace chordfs
