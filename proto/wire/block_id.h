#pragma once
// What a block's identifier tells: the inode that it was written for, the session that wrote it, its storage class, and
// its number in that session. Session numbers are never used twice, so neither is an identifier. Pure; any thread.

#include <cstdint>
#include <string>
#include <string_view>

#include "proto/base/bytes.h"
#include "proto/wire/limits.h"
#include "proto/wire/table_id.h"

namespace chordfs {

/// The class stands above the number, where versions before 0.5 have zeros.
inline constexpr int kBlockNumberBits = 60;
inline constexpr std::uint64_t kBlockNumberMax = (std::uint64_t{1} << kBlockNumberBits) - 1;

inline std::string block_id(std::uint64_t ino, std::uint64_t session, std::uint64_t number,
                            ClassNumber storage_class = kDefaultClass) {
  std::string id;
  id.reserve(kBlockIdBytes);
  append_u64(id, ino);
  append_u64(id, session);
  append_u64(id, std::uint64_t{storage_class} << kBlockNumberBits | (number & kBlockNumberMax));
  return id;
}
/// The map that may name it is this inode's. `id`: kBlockIdBytes, as in all of these.
inline std::uint64_t ino_of_block(std::string_view id) {
  return read_u64(id);
}
/// Only this session may name it for the first time.
inline std::uint64_t session_of_block(std::string_view id) {
  return read_u64(id.substr(8));
}
/// It grows with each block of the session.
inline std::uint64_t number_in_block(std::string_view id) {
  return read_u64(id.substr(16)) & kBlockNumberMax;
}
inline ClassNumber class_of_block(std::string_view id) {
  return static_cast<ClassNumber>(read_u64(id.substr(16)) >> kBlockNumberBits);
}

}  // namespace chordfs
