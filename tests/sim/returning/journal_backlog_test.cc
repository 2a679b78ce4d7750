// A machine that dies loses only the changes of its last moments, also if commits are slow.
#include <vector>

#include "fuse/fs/core/delegation/backlog.h"
#include "tests/sim/returning/two_hosts.h"

namespace chordfs {
namespace {

TEST(JournalBacklog, StaysShortWhileAProgramAlternatesBetweenSlowArcs) {
  constexpr std::size_t kFiles = 100;
  TwoHosts hosts({.disk = {.latency = {.sync = 20ms}}});
  std::vector<Ino> dirs;
  TwoHosts::run(hosts.far, [&](FileSystem& files) -> awaitable<Result<void>> {
    for (const auto* name : {"a", "b", "c", "d"}) {
      CO_TRY(const auto dir, co_await files.make(kRootIno, name, kNewDirectory, {}));
      CO_TRY_VOID(co_await files.make(dirs.emplace_back(dir.ino()), "first", {}, {}));
    }
    CO_TRY_VOID(co_await files.sync_all());
    for (std::size_t i = 0; i < kFiles; ++i)
      CO_TRY_VOID(co_await files.make(dirs[i % dirs.size()], std::to_string(i), {}, {}));
    co_return Result<void>();
  });
  hosts.wait(100ms);
  hosts.far.die();
  TwoHosts::run(hosts.near, [&](FileSystem& files) -> awaitable<Result<void>> {
    for (std::size_t i = 0; i < kFiles; ++i)
      CO_TRY_VOID(co_await files.lookup(dirs[i % dirs.size()], std::to_string(i)));
    co_return Result<void>();
  });
}

TEST(JournalBacklog, CountsBatchesThatAreFullByTheirBytes) {
  fs::Backlog backlog;
  for (std::uint64_t position = 1; position <= 3; ++position) {
    EXPECT_FALSE(backlog.is_full(0, 0));
    backlog.add(0, position, {.steps = 1, .bytes = fs::kBatchBytesMax});
  }
  EXPECT_TRUE(backlog.is_full(0, 0));
}

}  // namespace
}  // namespace chordfs
