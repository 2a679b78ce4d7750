// The scenario "trash" (R1 of tests/sim/INVARIANTS.md): two mounts remove the names of a tree and restore them while
// nodes fail. Nothing else changes it. So whatever has happened, the tree must be as it was once all of the trash is
// restored.
#include <fmt/format.h>

#include <vector>

#include "tools/sim/load/books.h"
#include "tools/sim/load/found_tree.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {

namespace {
class TrashScenario {
 public:
  explicit TrashScenario(const ScenarioOptions& options) : stage_(options, "trash") {}

  ScenarioReport run() {
    stage_.calmly([this](FileSystem& files) { return plant_tree(files); });
    {
      Visitor one(stage_.ring()), other(stage_.ring());
      for (auto* visitor : {&one, &other}) visitor->begin([this](FileSystem& files) { return regret(files); });
      stage_.bear_faults(30s);
      for (auto* visitor : {&one, &other}) {
        visitor->wait();
        visitor->unmount();
      }
    }
    // Long enough for every orphan to be purged, or to go into the trash.
    stage_.ring().world().run_for(stage_.rng().chance(0.7) ? 16s : 0s);
    stage_.calmly([this](FileSystem& files) { return restore_all(files); });
    stage_.clear_away();
    if (restored_ == 0) stage_.ring().violation("nothing was restored: the run says nothing");
    auto report = report_of(stage_.ring());
    report.numbers["names removed"] = removed_;
    report.numbers["names restored"] = restored_;
    return report;
  }

 private:
  awaitable<Result<void>> plant_tree(FileSystem& files) {
    CO_TRY_VOID(co_await change_settings(ring_client_of(files), [](wire::RingSettings& settings) {
      settings.set_keep_deleted_seconds(3600);
      return Result<void>();
    }));
    auto& rng = stage_.rng();
    std::vector<Ino> plain;
    for (int i = 0; i < 40; ++i) {
      const auto dir = dirs_[rng.below(dirs_.size())];
      const auto name = fmt::format("n{}", i);
      if (i < 3 || rng.chance(0.2)) {
        CO_TRY(const auto made, co_await files.make(i < 3 ? kRootIno : dir, name, kNewDirectory, {}));
        dirs_.push_back(made.ino());
      } else if (!plain.empty() && rng.chance(0.3)) {
        CO_TRY_VOID(co_await files.link(plain[rng.below(plain.size())], dir, name));
      } else {
        CO_TRY(plain.emplace_back(), co_await make_file(files, dir, name, 1 + rng.below(40'000), static_cast<char>(i)));
      }
    }
    CO_TRY(planted_, co_await walk_tree(files));
    co_return Result<void>();
  }

  /// Calls may fail for any reason: a directory is not empty or not there, the other mount was faster, a node is down.
  awaitable<void> regret(FileSystem& files) {
    auto& rng = stage_.rng();
    for (; !stage_.is_over(); co_await files.client().runtime().sleep(rng.between({}, 200ms))) {
      const auto dir = dirs_[rng.below(dirs_.size())];
      if (rng.chance(0.35)) {
        const auto removed = co_await list_removed(files.client(), dir);
        if (!removed || removed->empty()) continue;
        const auto& one = (*removed)[rng.below(removed->size())];
        restored_ += (co_await files.restore(one, dir, one.what.name())).has_value();
      } else if (const auto entries = co_await files.read_directory(dir, 0, 100, false); entries && !entries->empty()) {
        const auto& one = (*entries)[rng.below(entries->size())];
        const auto gone = co_await remove_entry(files, dir, one.name, one.type);
        if (gone) ++removed_;
      }
    }
  }

  awaitable<Result<void>> restore_all(FileSystem& files) {
    for (const auto dir : dirs_) {
      auto removed = co_await list_removed(files.client(), dir);
      if (!removed) co_return Error{removed.code(), "R1: a directory is not in the trash: " + removed.error().context};
      for (const auto& one : *removed)
        if (const auto done = co_await files.restore(one, dir, one.what.name()); !done)
          co_return Error{done.code(),
                          fmt::format("R1: {} is not restored: {}", one.what.name(), done.error().context)};
    }
    CO_TRY(const auto found, co_await walk_tree(files));
    for (const auto& [ino, was] : planted_.nodes) {
      const auto is = found.nodes.find(ino);
      const bool same = is != found.nodes.end() && is->second.names == was.names &&
                        is->second.contents == was.contents && is->second.attr.mode() == was.attr.mode() &&
                        (was.attr.type() == wire::FILE_DIRECTORY ||
                         (is->second.attr.mtime() == was.attr.mtime() && is->second.attr.nlink() == was.attr.nlink()));
      if (!same) stage_.ring().violation(fmt::format("R1: inode {:x} has not come back whole", ino));
    }
    co_return Result<void>();
  }

  Stage stage_;
  std::vector<Ino> dirs_{kRootIno};  ///< Each stands after its parent.
  FoundTree planted_;
  std::uint64_t removed_ = 0, restored_ = 0;
};
}  // namespace

ScenarioReport run_trash(const ScenarioOptions& options) {
  return TrashScenario(options).run();
}

}  // namespace chordfs
