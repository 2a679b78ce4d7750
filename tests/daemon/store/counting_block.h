#pragma once

#include <string>

#include "daemon/store/blocks/block_file.h"

namespace chordfs {

/// Byte i of this block is i modulo 251, so no two of its fragments are alike.
inline BlockPart counting_block(std::size_t length) {
  std::string bytes(length, '\0');
  for (std::size_t i = 0; i < length; ++i) bytes[i] = static_cast<char>(i % 251);
  const auto crc = crc32c(bytes);
  return BlockPart::whole(Bytes::take(std::move(bytes)), crc);
}

}  // namespace chordfs
