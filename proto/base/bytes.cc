#include "proto/base/bytes.h"

#include <isa-l/crc.h>

namespace chordfs {

namespace {
thread_local std::uint64_t checksummed = 0;

// A polynomial has its constant term in the highest bit, as a reflected CRC does.
constexpr std::uint32_t kCastagnoli = 0x82f63b78, kOne = 1U << 31;

std::uint32_t multiply(std::uint32_t a, std::uint32_t b) {
  std::uint32_t product = 0;
  for (; a != 0; a <<= 1) {
    product ^= b * (a >> 31);
    b = (b >> 1) ^ (kCastagnoli * (b & 1));
  }
  return product;
}
}  // namespace

Buffer Buffer::at_page_offset(std::size_t size, std::size_t offset) {
  Buffer buffer(size + kPageBytes);
  const auto skipped = (offset - reinterpret_cast<std::uintptr_t>(buffer.data())) % kPageBytes;
  buffer.memory_ = std::shared_ptr<char[]>(buffer.memory_, buffer.data() + skipped);
  buffer.size_ = size;
  return buffer;
}

Bytes concatenated(std::span<const Bytes> runs) {
  if (runs.size() == 1) return runs.front();
  std::size_t size = 0;
  for (const auto& run : runs) size += run.size();
  Buffer buffer(size);
  char* end = buffer.data();
  for (const auto& run : runs) end += run.view().copy(end, run.size());
  return std::move(buffer).freeze();
}

Crc32cJoiner::Crc32cJoiner(std::size_t second_bytes) : shift_(kOne) {
  for (auto square = kOne >> 8; second_bytes != 0; second_bytes >>= 1, square = multiply(square, square))
    if (second_bytes & 1) shift_ = multiply(shift_, square);
}

std::uint32_t Crc32cJoiner::join(std::uint32_t first, std::uint32_t second) const {
  return multiply(first, shift_) ^ second;
}

std::uint64_t bytes_checksummed() {
  return checksummed;
}

std::uint32_t crc32c(std::string_view bytes, std::uint32_t seed) {
  checksummed += bytes.size();
  // ISA-L takes int lengths and neither pre- nor post-inverts.
  std::uint32_t crc = ~seed;
  while (!bytes.empty()) {
    auto piece = bytes.substr(0, 1U << 30);
    crc = crc32_iscsi(reinterpret_cast<unsigned char*>(const_cast<char*>(piece.data())), static_cast<int>(piece.size()),
                      crc);
    bytes.remove_prefix(piece.size());
  }
  return ~crc;
}

std::string hex(std::string_view bytes) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string out;
  out.reserve(bytes.size() * 2);
  for (unsigned char byte : bytes) {
    out.push_back(kDigits[byte >> 4]);
    out.push_back(kDigits[byte & 15]);
  }
  return out;
}

}  // namespace chordfs
