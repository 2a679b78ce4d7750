#include "daemon/store/blocks/reed_solomon.h"

#include <isa-l/erasure_code.h>

#include <algorithm>
#include <span>

#include "proto/base/check.h"

namespace chordfs {
namespace {

/// A Matrix has a column for each data fragment, and is stored by rows.
using Matrix = std::vector<unsigned char>;
constexpr std::size_t kTableBytesPerCoefficient = 32;

Matrix generator_of(Layout layout) {
  Matrix matrix(layout.width() * layout.data);
  gf_gen_cauchy1_matrix(matrix.data(), static_cast<int>(layout.width()), layout.data);
  return matrix;
}

void append_row(Matrix& to, const Matrix& from, Layout layout, std::size_t row) {
  std::ranges::copy(std::span(from).subspan(row * layout.data, layout.data), std::back_inserter(to));
}

/// Direct I/O writes such a buffer without a copy.
Buffer fragment_buffer(std::size_t length) {
  return Buffer::at_page_offset(length, block_header_bytes(length));
}

/// Returns one run of bytes for each row.
std::vector<Bytes> multiply(Matrix rows, const std::vector<Bytes>& inputs) {
  const auto length = inputs.front().size(), count = rows.size() / inputs.size();
  std::array<unsigned char*, kFragmentsMax> from{}, to{};
  // ISA-L only reads the inputs, but does not declare them as const.
  for (std::size_t i = 0; i < inputs.size(); ++i) {
    CHECK(inputs[i].size() == length, "fragments of {} and {} bytes", inputs[i].size(), length);
    from.at(i) = reinterpret_cast<unsigned char*>(const_cast<char*>(inputs[i].data()));
  }
  std::vector<Buffer> buffers;
  for (std::size_t i = 0; i < count; ++i)
    to.at(i) = reinterpret_cast<unsigned char*>(buffers.emplace_back(fragment_buffer(length)).data());
  std::vector<unsigned char> tables(rows.size() * kTableBytesPerCoefficient);
  const auto columns = static_cast<int>(inputs.size());
  ec_init_tables(columns, static_cast<int>(count), rows.data(), tables.data());
  ec_encode_data(static_cast<int>(length), columns, static_cast<int>(count), tables.data(), from.data(), to.data());
  std::vector<Bytes> outputs;
  outputs.reserve(count);
  for (auto& buffer : buffers) outputs.push_back(std::move(buffer).freeze());
  return outputs;
}

Bytes padded(const Bytes& bytes, std::size_t length) {
  if (bytes.size() == length) return bytes;
  auto buffer = fragment_buffer(length);
  std::fill(std::ranges::copy(bytes.view(), buffer.data()).out, buffer.data() + length, 0);
  return std::move(buffer).freeze();
}

}  // namespace

Result<std::vector<BlockPart>> encode_block(Layout layout, const BlockPart& block) {
  if (!layout.is_coded()) return std::vector{block};
  const std::size_t length = layout.fragment_length(block.bytes.size());
  std::vector<BlockPart> shards;
  std::vector<Bytes> data;
  std::uint32_t block_crc = 0;
  for (std::size_t slot = 0; slot < layout.data; ++slot) {
    const auto own = block.bytes.slice(slot * length, length);
    const auto& fragment = data.emplace_back(padded(own, length));
    const auto crc = crc32c(fragment.view().substr(0, own.size()));
    block_crc = Crc32cJoiner(own.size()).join(block_crc, crc);
    shards.push_back({fragment, block.block_length, block.block_crc, crc32c(fragment.view().substr(own.size()), crc)});
  }
  if (block_crc != block.block_crc || block.bytes.size() != block.block_length)
    return {Errc::corrupt, "the contents of a block do not match their checksum"};
  auto rows = generator_of(layout);
  rows.erase(rows.begin(), rows.begin() + std::ptrdiff_t{layout.data} * layout.data);
  for (const auto& parity : multiply(std::move(rows), data))
    shards.push_back({parity, block.block_length, block.block_crc, crc32c(parity.view())});
  return shards;
}

void reconstruct_data(Layout layout, std::map<std::size_t, Bytes>& known, std::size_t first, std::size_t last) {
  CHECK(known.size() >= layout.data, "{} fragments of the code {}", known.size(), layout.text());
  const auto generator = generator_of(layout);
  Matrix used, inverse(std::size_t{layout.data} * layout.data), rows;
  std::vector<Bytes> inputs;
  for (auto at = known.begin(); inputs.size() < layout.data; ++at) {
    append_row(used, generator, layout, at->first);
    inputs.push_back(at->second);
  }
  CHECK(gf_invert_matrix(used.data(), inverse.data(), layout.data) == 0, "a singular matrix of {}", layout.text());
  std::vector<std::size_t> lost;
  for (auto slot = first; slot <= last; ++slot)
    if (!known.contains(slot)) append_row(rows, inverse, layout, lost.emplace_back(slot));
  if (lost.empty()) return;
  auto outputs = multiply(std::move(rows), inputs);
  for (std::size_t i = 0; i < lost.size(); ++i) known[lost[i]] = std::move(outputs[i]);
}

}  // namespace chordfs
