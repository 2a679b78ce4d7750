// The scenario "neighbours" (N6 and N7 of tests/sim/INVARIANTS.md): two machines in one directory. They take turns by a
// lock file until one of them fails; and one changes a file of which the other's kernel believes what it was told.
#include <fmt/format.h>

#include <optional>
#include <string>

#include "fuse/fs/core/delegation/delegations.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

namespace {
class Neighbours {
 public:
  Neighbours(RingWorld& ring, Rng& rng)
      : ring_(ring), rng_(rng), one_(ring, rng.chance(0.5) ? 0.8 : 1.25), other_(ring) {}

  void change_what_is_believed() {
    make_directory(rng_.chance(0.5) ? one_ : other_);
    if (rng_.chance(0.3)) take_over();
    done_ = false;
    acknowledged_ = Stage::made;
    one_.begin([this](FileSystem& files) { return look_as_a_kernel(files); });
    ring_.world().run_for(rng_.between(5ms, 30ms));
    // A name in another directory: the mount gives up this one by itself.
    if (rng_.chance(0.3))
      one_.begin([this](FileSystem& files) -> awaitable<void> {
        std::ignore = co_await files.link(file_, kRootIno, fmt::format("link{}", directories_));
      });
    ring_.world().run_for(rng_.between({}, 5ms));
    if (rng_.chance(0.1)) one_.cut_off();
    other_.run([this](FileSystem& files) { return change(files); });
    done_ = true;
    ring_.world().network().heal();
    one_.wait();
  }

  void race_for_a_lock() {
    // A name that does not look like a lock is safe once both machines have changed the directory.
    const bool is_shared = rng_.chance(0.5);
    lock_ = is_shared ? "turn" : "lock";
    make_directory(is_shared ? other_ : one_);
    if (rng_.chance(0.5)) ring_.world().run_for(fs::kReturnAfter + 2s);
    done_ = false;
    one_.begin([this](FileSystem& files) { return take_turns(files); });
    const auto join_in = [this] { other_.begin([this](FileSystem& files) { return take_turns(files); }); };
    const bool from_the_start = rng_.chance(0.3);
    if (from_the_start) join_in();
    ring_.world().run_for(rng_.between(30ms, 150ms));
    if (rng_.chance(0.5)) {
      // A lock file that the mount makes while it is cut off never reaches the arc.
      one_.cut_off();
      ring_.world().run_until([this, before = turns_] { return turns_ > before; }, 20ms);
    }
    if (rng_.chance(0.3))
      one_.die();
    else if (rng_.chance(0.5))
      one_.cut_off();
    else
      one_.host().pause();
    if (!from_the_start) join_in();
    ring_.world().run_for(100ms);
    done_ = true;
    other_.wait();
  }

  std::uint64_t turns() const { return turns_; }
  std::uint64_t believed() const { return believed_; }

 private:
  /// What becomes of the file, in this order.
  enum class Stage { made, changed, removed };

  void make_directory(Visitor& maker) {
    maker.run([this](FileSystem& files) -> awaitable<void> {
      const auto dir = co_await files.make(kRootIno, std::to_string(++directories_), kNewDirectory, {});
      const auto file = dir ? co_await files.make(dir->ino(), "file", {}, {}) : dir;
      if (!file || !co_await files.sync_directory(dir->ino())) co_return ring_.violation("a file cannot be made");
      dir_ = dir->ino();
      file_ = file->ino();
    });
  }

  /// The first machine gets the directory's delegation anew, and loads the file under it.
  void take_over() {
    other_.run([this](FileSystem& files) -> awaitable<void> { std::ignore = co_await files.lookup(dir_, "file"); });
    one_.run([this](FileSystem& files) -> awaitable<void> {
      for (std::uint32_t mode = 0; mode < 8; ++mode) {
        const auto found = co_await files.lookup(dir_, "file");
        if (!found || !co_await files.set_attributes(file_, {.mode = mode}))
          ring_.violation("a file cannot be changed");
      }
    });
  }

  awaitable<void> change(FileSystem& files) {
    auto& runtime = files.client().runtime();
    if (!co_await files.lookup(dir_, "file")) co_return ring_.violation("a file is not found");
    if (rng_.chance(0.7)) {
      if (!co_await files.set_attributes(file_, {.uid = 1})) co_return ring_.violation("a file cannot be changed");
      acknowledged_ = Stage::changed;
      co_await runtime.sleep(rng_.between({}, 10ms));
    }
    if (!co_await files.unlink(dir_, "file")) co_return ring_.violation("a file cannot be removed");
    acknowledged_ = Stage::removed;
    co_await runtime.sleep(5ms);
  }

  awaitable<Result<wire::Attr>> find(FileSystem& files) {
    if (rng_.chance(0.5)) {
      CO_TRY(const auto entries, co_await files.read_directory(dir_, 0, 10, true));
      if (!entries.empty() && entries.front().attr) co_return *entries.front().attr;
    }
    co_return co_await files.lookup(dir_, "file");
  }

  /// A kernel counts in ticks of up to 10 ms, and may be two of them late.
  awaitable<void> look_as_a_kernel(FileSystem& files) {
    auto& runtime = files.client().runtime();
    auto shown = Stage::made;
    for (Time until{}; !done_; co_await runtime.sleep(1ms)) {
      const auto at_least = acknowledged_;
      if (runtime.now() < until) {
        ++believed_;
      } else {
        const auto attr = co_await find(files);
        if (!attr && attr.code() != Errc::not_found) continue;
        shown = !attr ? Stage::removed : attr->uid() == 1 ? Stage::changed : Stage::made;
        const auto believable = attr ? files.entry_timeout(*attr, dir_, "file") : Duration();
        if (believable > Duration()) until = runtime.now() + believable + rng_.between({}, 20ms);
      }
      if (shown < at_least) co_return ring_.violation("N7: a kernel shows a file as it was before a change");
    }
  }

  /// A mount that makes and removes the lock file again and again asks for the directory's delegation.
  awaitable<void> take_turns(FileSystem& files) {
    auto& runtime = files.client().runtime();
    for (; !done_; co_await runtime.sleep(rng_.between({}, 5ms))) {
      if (!co_await files.make(dir_, lock_, {}, {})) continue;
      if (std::exchange(held_, true)) co_return ring_.violation("N6: two machines have made the same lock file");
      ++turns_;
      co_await runtime.sleep(rng_.between({}, 10ms));
      held_ = false;
      if (!co_await files.unlink(dir_, lock_)) co_return;
    }
  }

  RingWorld& ring_;
  Rng& rng_;
  Ino dir_ = 0, file_ = 0;
  std::string lock_;
  Stage acknowledged_ = Stage::made;
  bool done_ = false, held_ = false;
  std::uint64_t directories_ = 0, turns_ = 0, believed_ = 0;
  Visitor one_, other_;
};
}  // namespace

ScenarioReport run_neighbours(const ScenarioOptions& options) {
  auto rng = Rng::derived(options.seed, "neighbours");
  RingWorld ring({.seed = options.seed, .arc_bits = 2});
  found_calmly(ring, options.nodes.value_or(3));
  Neighbours neighbours(ring, rng);
  for (int round = 0; round < 6; ++round) neighbours.change_what_is_believed();
  neighbours.race_for_a_lock();
  auto report = report_of(ring);
  report.numbers["locks taken"] = neighbours.turns();
  report.numbers["looks answered by a kernel"] = neighbours.believed();
  return report;
}

}  // namespace chordfs
