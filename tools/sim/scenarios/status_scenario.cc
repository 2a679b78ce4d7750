// The scenario "status" (S1 and S2 of tests/sim/INVARIANTS.md) takes `chordfs status` at its word. Files are written
// while nodes are away. As soon as status says that all copies are there, each block must be on so many disks. As many
// nodes as it says may be lost are then destroyed, and every acknowledged byte must still be read.
#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "proto/overview/health.h"
#include "tools/sim/rings/stored_blocks.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {
namespace {

class StatusScenario {
 public:
  explicit StatusScenario(const ScenarioOptions& options)
      : rng_(Rng::derived(options.seed, "status")),
        ring_({.seed = options.seed, .arc_bits = 3, .replicas = rng_.chance(0.3) ? 5 : 3, .evict_after = 20s}) {
    found_calmly(ring_, options.nodes.value_or(static_cast<std::size_t>(ring_.options().replicas) + rng_.below(3)));
  }

  ScenarioReport run() {
    for (int round = 0; round < kRounds && ring_.violations().empty(); ++round) {
      const auto away = any_node();
      ring_.host(away).power_off();
      visit([this](FileSystem& files) { return write_files(files); });
      ring_.restart(away);
      // Only the leader knew what that node has missed.
      if (const auto other = any_node(); other != away && rng_.chance(0.5)) {
        ring_.host(other).crash();
        ring_.world().run_for(1ms);
        ring_.restart(other);
      }
      visit([this](FileSystem& files) { return wait_for_claim(files); });
      destroy();
      visit([this](FileSystem& files) { return read_files(files); });
      if (auto wrong = ring_.settle(kSettleWithin); !wrong.empty()) ring_.violation("does not settle: " + wrong);
    }
    auto report = report_of(ring_);
    report.numbers["nodes destroyed"] = destroyed_;
    return report;
  }

 private:
  static constexpr int kRounds = 3, kFilesPerRound = 8;
  static constexpr Duration kSettleWithin = 120s;

  struct File {
    Ino ino = 0;
    std::string contents;
    std::vector<std::string> blocks = {};
  };

  RingWorld::Index any_node() { return rng_.below(ring_.node_count()); }

  void visit(const Stage::Work& work) {
    Visitor visitor(ring_);
    visitor.run([&](FileSystem& files) -> awaitable<void> {
      if (const auto done = co_await work(files); !done) ring_.violation(done.error().text());
    });
  }

  awaitable<Result<void>> write_files(FileSystem& files) {
    for (int i = 0; i < kFilesPerRound; ++i) {
      File file{.contents = std::string(70'000 + rng_.below(100'000), static_cast<char>('a' + i))};
      CO_TRY(file.ino, co_await make_file(files, kRootIno, std::to_string(files_.size()), file.contents.size(),
                                          file.contents[0]));
      wire::Query query;
      query.mutable_read_map()->set_ino(file.ino);
      query.mutable_read_map()->set_length(file.contents.size());
      CO_TRY(const auto map, co_await files.client().query(files.client().arc_of_ino(file.ino), std::move(query)));
      for (const auto& extent : map.extents()) file.blocks.push_back(extent.block());
      files_.push_back(std::move(file));
    }
    co_return Result<void>();
  }

  std::size_t copies_of(const std::string& block) {
    return static_cast<std::size_t>(std::ranges::count_if(ring_.serving_nodes(), [&](RingWorld::Index index) {
      return stores(ring_.disk(index), {ring_.map().arc_of(Id::hash(block)), block});
    }));
  }

  awaitable<Result<void>> wait_for_claim(FileSystem& files) {
    const bool until_well = rng_.chance(0.6);
    for (;; co_await files.client().runtime().sleep(20ms)) {
      const auto health = co_await look_at_health(ring_client_of(files));
      if (!health || (until_well ? !health->well() : health->can_lose() == 0)) continue;
      may_lose_ = static_cast<std::size_t>(health->can_lose());
      for (const auto& file : files_)
        for (const auto& block : file.blocks)
          if (health->well() && copies_of(block) < health->wanted())
            co_return Error{Errc::corrupt, fmt::format("S1: all of {} copies are said to be there, and a block has {}",
                                                       health->wanted(), copies_of(block))};
      co_return Result<void>();
    }
  }

  void destroy() {
    std::set<RingWorld::Index> victims;
    while (victims.size() < may_lose_) victims.insert(any_node());
    auto survivor = any_node();
    while (victims.contains(survivor)) survivor = any_node();
    for (const auto victim : victims) ring_.host(victim).power_off();
    ring_.world().run_for(1ms);
    for (const auto victim : victims) ring_.wipe(victim, survivor);
    destroyed_ += victims.size();
  }

  awaitable<Result<void>> read_files(FileSystem& files) {
    for (const auto& file : files_) {
      const auto read = co_await contents_of(files, file.ino);
      if (!read || *read != file.contents)
        co_return Error{Errc::corrupt, fmt::format("S2: file {:x} is not read back: {}", file.ino,
                                                   read ? "it differs" : read.error().text())};
    }
    co_return Result<void>();
  }

  Rng rng_;
  RingWorld ring_;
  std::vector<File> files_;
  std::size_t may_lose_ = 0, destroyed_ = 0;
};

}  // namespace

ScenarioReport run_status(const ScenarioOptions& options) {
  return StatusScenario(options).run();
}

}  // namespace chordfs
