// This program fills the data directory of a stopped node with blocks of one byte, so that the start time, memory and
// idle cost of a large node can be measured. With "entries" it writes only their index entries, which is much faster.
// No file names these blocks, so start the node with a long --sweep-every.
#include <cstdio>
#include <vector>

#include "daemon/store/blocks/block_store.h"
#include "daemon/store/real_disk.h"
#include "proto/base/at_once.h"
#include "proto/base/bytes.h"
#include "proto/id/id.h"
#include "proto/wire/block_id.h"
#include "tests/daemon/store/test_runtime.h"

namespace chordfs {
namespace {

constexpr int kArcBits = 8;
constexpr std::size_t kBlocksPerFile = 1000, kBatch = 4096;

BlockName name_of(std::uint32_t number) {
  auto id = block_id(mix_bits(number / kBlocksPerFile + 2), 1, number);
  return {ArcMap(kArcBits).arc_of(Id::hash(id)), std::move(id)};
}

awaitable<Result<void>> add(BlockStore& store, std::vector<BlockName> names, bool with_contents, Runtime& runtime) {
  if (!with_contents)
    co_return co_await store.annotate([names](IndexEdit& index) {
      for (const auto& name : names) index.set(name, BlockEntry{.length = 1});
    });
  CO_TRY_VOID(co_await at_once(runtime, names.size(), names.size(), [&](std::size_t i) {
    return store.put(names[i].table, names[i].id, Bytes::take("x"), crc32c("x"));
  }));
  co_return co_await store.annotate([names](IndexEdit& index) {
    for (const auto& name : names) index.set_unconfirmed(name, false);
  });
}

void fill(const std::filesystem::path& directory, std::uint32_t count, bool with_contents) {
  TestRuntime runtime;
  const auto disk = RealDisk::open(runtime, directory);
  CHECK(disk, "{}", disk.error().text());
  BlockStore store(runtime, **disk);
  CHECK(runtime.run(store.open()));
  // The blocks are added arc by arc, so that RocksDB has little to merge.
  std::vector<std::vector<std::uint32_t>> arcs(std::size_t{1} << kArcBits);
  for (std::uint32_t number = 0; number < count; ++number) arcs[name_of(number).table.arc()].push_back(number);
  for (const auto& numbers : arcs)
    for (std::size_t next = 0; next < numbers.size();) {
      std::vector<BlockName> names;
      while (next < numbers.size() && names.size() < kBatch) names.push_back(name_of(numbers[next++]));
      const auto added = runtime.run(add(store, std::move(names), with_contents, runtime));
      CHECK(added, "{}", added.error().text());
    }
  runtime.run(store.stop());
}

}  // namespace
}  // namespace chordfs

int main(int argc, char** argv) {
  try {
    const std::vector<std::string> arguments(argv + 1, argv + argc);
    chordfs::fill(arguments.at(0), static_cast<std::uint32_t>(std::stoul(arguments.at(1))), arguments.size() == 2);
    return 0;
  } catch (const std::exception&) {
    std::ignore = std::fputs("usage: index_bench DIRECTORY BLOCKS [entries]\n", stderr);
    return 2;
  }
}
