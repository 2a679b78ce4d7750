#include "daemon/store/blocks/block_file.h"

#include <fmt/format.h>

#include <algorithm>

namespace chordfs {

namespace {

constexpr std::uint32_t kBlockMagic = 0x4368426c;  // "ChBl"
constexpr std::uint16_t kBlockFormatVersion = 2;   // 1: identifiers of 16 bytes.
constexpr std::uint16_t kFragmentFormatVersion = 3;
constexpr std::size_t kFixedBytes = 48, kReplicaNameBytes = 4 + kBlockIdBytes;

std::uint16_t version_of(const BlockName& name) {
  return name.shard.is_fragment() ? kFragmentFormatVersion : kBlockFormatVersion;
}

int digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  return -1;
}

Error corrupt(const BlockName& name, const std::string& why) {
  return {Errc::corrupt, fmt::format("block {} of arc {}, file {}: {}", hex(name.id), name.table, name.file(), why)};
}

const Crc32cJoiner& whole_pieces() {
  static const Crc32cJoiner joiner(kPieceBytes);
  return joiner;
}

}  // namespace

std::string BlockName::file() const {
  std::string bytes;
  if (shard.is_fragment()) append_u16(bytes, shard.number());
  append_u32(bytes, table.number());
  return hex(bytes + id);
}

std::optional<BlockName> BlockName::parse(std::string_view file) {
  if (file.size() != 2 * kReplicaNameBytes && file.size() != 2 * (2 + kReplicaNameBytes)) return std::nullopt;
  std::string bytes;
  for (std::size_t i = 0; i < file.size(); i += 2) {
    int high = digit(file[i]), low = digit(file[i + 1]);
    if (high < 0 || low < 0) return std::nullopt;
    bytes.push_back(static_cast<char>(high << 4 | low));
  }
  if (bytes.size() == kReplicaNameBytes) return BlockName{TableId::from_number(read_u32(bytes)), bytes.substr(4)};
  const auto shard = Shard::from_number(read_u16(bytes));
  if (!shard || !shard->is_fragment()) return std::nullopt;
  return BlockName{TableId::from_number(read_u32(bytes.substr(2))), bytes.substr(6), *shard};
}

KnownCrc BlockHeader::crc_of(std::size_t begin, std::size_t end) const {
  if (begin == 0 && end == length) return crc;
  if (begin % kPieceBytes != 0 || end % kPieceBytes != 0) return std::nullopt;
  std::uint32_t joined = 0;
  for (auto at = begin; at < end; at += kPieceBytes) joined = whole_pieces().join(joined, piece_crcs[at / kPieceBytes]);
  return joined;
}

BlockHeader BlockHeader::of(std::string_view contents) {
  BlockHeader header{.length = static_cast<std::uint32_t>(contents.size()), .crc = 0, .piece_crcs = {}};
  for (std::size_t at = 0; at < contents.size(); at += kPieceBytes) {
    const auto piece = contents.substr(at, kPieceBytes);
    const auto crc = header.piece_crcs.emplace_back(crc32c(piece));
    header.crc = (piece.size() == kPieceBytes ? whole_pieces() : Crc32cJoiner(piece.size())).join(header.crc, crc);
  }
  header.block_length = header.length;
  header.block_crc = header.crc;
  return header;
}

Result<BlockHeader> BlockHeader::of(const BlockName& name, const BlockPart& shard) {
  if (shard.block_length > kBlockBytesMax || shard.bytes.size() != name.shard.length(shard.block_length))
    return {Errc::bad_message,
            fmt::format("block {} has an invalid size of {} bytes", hex(name.id), shard.bytes.size())};
  auto header = of(shard.bytes.view());
  if (header.crc != shard.crc)
    return {Errc::corrupt, fmt::format("contents for block {} do not match their checksum", hex(name.id))};
  header.block_length = shard.block_length;
  header.block_crc = shard.block_crc;
  return header;
}

std::string BlockHeader::encode(const BlockName& name) const {
  std::string out;
  out.reserve(block_header_bytes(length));
  append_u32(out, kBlockMagic);
  append_u16(out, version_of(name));
  append_u16(out, name.shard.number());
  append_u32(out, name.table.number());
  out += name.id;
  append_u32(out, block_length);
  append_u32(out, name.shard.is_fragment() ? block_crc : kPieceBytes);
  append_u32(out, crc);
  for (const auto piece_crc : piece_crcs) append_u32(out, piece_crc);
  append_u32(out, crc32c(out));
  return out;
}

Result<BlockHeader> BlockHeader::decode(const BlockName& name, std::string_view beginning) {
  if (beginning.size() < block_header_bytes(0)) return corrupt(name, "truncated within its header");
  if (read_u32(beginning) != kBlockMagic) return corrupt(name, "not a block file");
  if (auto version = read_u16(beginning.substr(4)); version != version_of(name))
    return corrupt(name, fmt::format("format version {}, expected {}", version, version_of(name)));
  BlockHeader header;
  header.block_length = read_u32(beginning.substr(36));
  if (header.block_length > kBlockBytesMax) return corrupt(name, "header damaged");
  header.length = name.shard.length(header.block_length);
  auto size = block_header_bytes(header.length);
  if (beginning.size() < size) return corrupt(name, "truncated within its header");
  if (read_u32(beginning.substr(size - 4)) != crc32c(beginning.substr(0, size - 4)))
    return corrupt(name, "header damaged");
  if (read_u32(beginning.substr(8)) != name.table.number() || beginning.substr(12, kBlockIdBytes) != name.id)
    return corrupt(name, fmt::format("holds the wrong block, {} of arc {}", hex(beginning.substr(12, kBlockIdBytes)),
                                     TableId::from_number(read_u32(beginning.substr(8)))));
  if (read_u16(beginning.substr(6)) != name.shard.number())
    return corrupt(name, "holds a different fragment than expected");
  if (!name.shard.is_fragment() && read_u32(beginning.substr(40)) != kPieceBytes)
    return corrupt(name, "unknown checksum chunk size");
  header.crc = read_u32(beginning.substr(44));
  header.block_crc = name.shard.is_fragment() ? read_u32(beginning.substr(40)) : header.crc;
  for (auto at = kFixedBytes; at < size - 4; at += 4) header.piece_crcs.push_back(read_u32(beginning.substr(at)));
  return header;
}

std::optional<std::uint32_t> block_length_of_file(std::uint64_t size) {
  if (size < block_header_bytes(0) || size > kBlockHeaderBytesMax + kBlockBytesMax) return std::nullopt;
  auto pieces = (size - block_header_bytes(0) + kPieceBytes + 3) / (kPieceBytes + 4);
  auto length = size - block_header_bytes(0) - pieces * 4;
  if (length > kBlockBytesMax || block_header_bytes(length) + length != size) return std::nullopt;
  return static_cast<std::uint32_t>(length);
}

PieceRange pieces_around(std::uint32_t block_length, std::uint32_t offset, std::uint32_t length) {
  std::size_t first = std::min<std::size_t>(offset, block_length);
  std::size_t last = std::min<std::size_t>(std::size_t{offset} + length, block_length);
  if (first == last) return {};
  auto end = (last + kPieceBytes - 1) / kPieceBytes * kPieceBytes;
  return {first / kPieceBytes * kPieceBytes, std::min<std::size_t>(end, block_length)};
}

Result<void> verify_pieces(const BlockName& name, const BlockHeader& header, PieceRange range, std::string_view data) {
  for (auto at = range.begin; at < range.end; at += kPieceBytes) {
    auto size = std::min(kPieceBytes, range.end - at);
    auto piece = at - range.begin < data.size() ? data.substr(at - range.begin, size) : std::string_view();
    if (piece.size() < size)
      return corrupt(name, fmt::format("truncated at byte {} of {}", at + piece.size(), header.length));
    if (crc32c(piece) != header.piece_crcs[at / kPieceBytes])
      return corrupt(name, fmt::format("bytes [{}, {}) do not match their checksum", at, at + size));
  }
  return {};
}

}  // namespace chordfs
