#include "daemon/store/blocks/block_reader.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/rpc/os/io_threads.h"

namespace chordfs {
namespace {

/// A range that begins this early is read together with the header, which is cheaper than a second call.
constexpr std::size_t kReadTogetherBytesMax = 64U << 10;

Result<std::shared_ptr<const BlockHeader>> decode_header(const BlockName& name, std::uint32_t length,
                                                         const Bytes& beginning) {
  TRY(auto header, BlockHeader::decode(name, beginning.view()));
  if (header.length == length) return std::make_shared<const BlockHeader>(std::move(header));
  return {Errc::corrupt,
          fmt::format("block {} of arc {}, file {}: its header says {} bytes, but the block index says {}",
                      hex(name.id), name.table, name.file(), header.length, length)};
}

}  // namespace

awaitable<Result<BlockPart>> BlockReader::read(Volume& volume, BlockName name, std::uint32_t block_length,
                                               std::uint32_t offset, std::uint32_t length) {
  const auto range = pieces_around(block_length, offset, length);
  CO_TRY(const auto raw, co_await read_pieces(volume, name, block_length, range));
  Result<void> verified;
  co_await IoThreads::compute(raw.data.size(),
                              [&] { verified = verify_pieces(name, *raw.header, range, raw.data.view()); });
  CO_TRY_VOID(std::move(verified));
  const auto end = std::min<std::size_t>(std::size_t{offset} + length, range.end);
  auto part = range.end == 0 ? Bytes() : raw.data.slice(offset - range.begin, end - offset);
  const auto crc = raw.header->crc_of(offset, offset + part.size());
  co_return BlockPart{std::move(part), raw.header->block_length, raw.header->block_crc, crc};
}

awaitable<Result<BlockReader::Raw>> BlockReader::read_pieces(Volume& volume, BlockName name, std::uint32_t block_length,
                                                             PieceRange range) {
  const auto header_bytes = block_header_bytes(block_length);
  if (range.begin <= kReadTogetherBytesMax) {
    CO_TRY(const auto beginning, co_await volume.read_file(name.file(), 0, header_bytes + range.end));
    CO_TRY(auto header, decode_header(name, block_length, beginning));
    co_return Raw{std::move(header), beginning.slice(header_bytes + range.begin, range.end - range.begin)};
  }
  auto reading = volume.read_file(name.file(), header_bytes + range.begin, range.end - range.begin);
  const auto* known = headers_.find({name.table, name.id, name.shard.number()});
  auto header = known != nullptr ? *known : nullptr;
  if (!header) {
    const auto changes = changes_;
    CO_TRY(const auto beginning, co_await volume.read_file(name.file(), 0, header_bytes));
    CO_TRY(header, decode_header(name, block_length, beginning));
    if (changes == changes_) headers_.put({name.table, name.id, name.shard.number()}, header, header_bytes);
  }
  CO_TRY(auto data, co_await std::move(reading));
  co_return Raw{std::move(header), std::move(data)};
}

void BlockReader::forget(const BlockName& name) {
  ++changes_;
  headers_.erase({name.table, name.id, name.shard.number()});
}

}  // namespace chordfs
