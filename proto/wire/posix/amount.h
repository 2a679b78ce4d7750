#pragma once
// Arithmetic with wire::Amount. Amounts from peers may be any number, so sums wrap around. Pure; any thread.

#include <cstdint>

#include "proto/wire/tree.pb.h"

namespace chordfs::wire {

inline Amount amount_of(std::uint64_t bytes, std::uint64_t files) {
  Amount amount;
  amount.set_bytes(static_cast<std::int64_t>(bytes));
  amount.set_files(static_cast<std::int64_t>(files));
  return amount;
}
inline std::uint64_t bytes_of(const Amount& amount) {
  return static_cast<std::uint64_t>(amount.bytes());
}
inline std::uint64_t files_of(const Amount& amount) {
  return static_cast<std::uint64_t>(amount.files());
}

inline Amount operator+(const Amount& a, const Amount& b) {
  return amount_of(bytes_of(a) + bytes_of(b), files_of(a) + files_of(b));
}
inline Amount operator-(const Amount& a, const Amount& b) {
  return amount_of(bytes_of(a) - bytes_of(b), files_of(a) - files_of(b));
}
inline bool operator==(const Amount& a, const Amount& b) {
  return a.bytes() == b.bytes() && a.files() == b.files();
}
inline bool is_zero(const Amount& amount) {
  return amount.bytes() == 0 && amount.files() == 0;
}

/// Whether there is room for `wanted`, as far as `limit` limits it. What is not wanted needs no room.
inline bool fits(const Amount& wanted, const Amount& room, const Amount& limit) {
  return (limit.bytes() == 0 || wanted.bytes() == 0 || wanted.bytes() <= room.bytes()) &&
         (limit.files() == 0 || wanted.files() == 0 || wanted.files() <= room.files());
}

}  // namespace chordfs::wire
