// The scenario "mixed" (X1 of tests/sim/INVARIANTS.md) lets features meet while nodes fail. Two mounts make files in
// directories that are delegated to them, below a quota and a snapshot schedule. Both reach each file by its inode
// number, as a file handle does. They link, unlink, restore and preallocate it, and keep it open. Whoever reads a file
// must find what was written last, and no change may be lost. Every other seed has an erasure code.
#include <fmt/format.h>

#include <deque>
#include <set>
#include <vector>

#include "fuse/fs/core/core.h"
#include "proto/wire/posix/amount.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {
namespace {

class MixedScenario {
 public:
  explicit MixedScenario(const ScenarioOptions& options) : stage_(options, "mixed") {}

  ScenarioReport run() {
    stage_.calmly([this](FileSystem& files) { return prepare(files); });
    {
      Visitor one(stage_.ring());
      Visitor other(stage_.ring());
      for (auto* visitor : {&one, &other}) visitor->begin([this](FileSystem& files) { return work(files); });
      stage_.bear_faults(25s);
      for (auto* visitor : {&one, &other}) {
        visitor->wait();
        visitor->unmount();
      }
    }
    stage_.calmly([this](FileSystem& files) { return check_all(files); });
    stage_.clear_away();
    if (reads_ == 0) stage_.ring().violation("nothing was read: the run says nothing");
    auto report = report_of(stage_.ring());
    report.numbers["reads"] = reads_;
    report.numbers["links restored"] = restored_;
    return report;
  }

 private:
  struct File {
    Ino dir = 0;
    std::string name;
    Ino ino = 0;
    std::size_t size = 0;
    char value = 0;
    std::set<char> in_doubt = {};  ///< Writes of these have failed, and may still happen.
    bool in_use = false;
  };

  awaitable<Result<void>> prepare(FileSystem& files) {
    CO_TRY(const auto top, co_await files.make(kRootIno, "top", kNewDirectory, {}));
    top_ = top.ino();
    CO_TRY_VOID(co_await change_settings(ring_client_of(files), [this](wire::RingSettings& settings) {
      settings.set_quotas(true);
      if (stage_.ring().options().seed % 2 == 0) settings.set_layout(Layout{2, 1}.number());
      settings.set_keep_deleted_seconds(3600);
      settings.clear_schedules();
      auto& schedule = *settings.add_schedules();
      schedule.set_dir(top_);
      schedule.set_every_seconds(5);
      schedule.set_keep(2);
      return Result<void>();
    }));
    wire::Step step;
    step.mutable_set_quota()->set_dir(top_);
    *step.mutable_set_quota()->mutable_limit() = wire::amount_of(100'000'000, 0);
    CO_TRY_VOID(co_await files.client().transact(fs::transaction_of(files.client(), top_, std::move(step)), 0));
    co_return Result<void>();
  }

  static awaitable<Result<void>> overwrite(FileSystem& files, Handle handle, std::size_t size, char value) {
    CO_TRY_VOID(co_await files.write(handle, 0, Bytes::take(std::string(size, value))));
    co_return co_await files.flush(handle);
  }

  /// Returns the directory, which is new and so is delegated to this mount.
  awaitable<Result<Ino>> make_directory(FileSystem& files, Ino parent) {
    CO_TRY(const auto dir, co_await files.make(parent, std::to_string(++names_), kNewDirectory, {}));
    File file{.dir = dir.ino(), .name = "file", .size = stage_.rng().chance(0.7) ? 100U : 70'000U, .value = 1};
    CO_TRY(const auto opened, co_await files.create(file.dir, file.name, {.mode = 0644}, {}));
    file.ino = opened.attr.ino();
    const auto written = co_await overwrite(files, opened.handle, file.size, file.value);
    co_await files.release(opened.handle);
    if (written) files_.push_back(std::move(file));
    co_return dir.ino();
  }

  void judge(const File& file, std::string_view found) {
    ++reads_;
    if (found.size() != file.size || (found[0] != file.value && !file.in_doubt.contains(found[0])))
      stage_.ring().violation(fmt::format("X1: file {:x} has {} bytes of {}, and {} of {} were written", file.ino,
                                          found.size(), found.empty() ? 0 : int{found[0]}, file.size, int{file.value}));
  }

  /// Calls may fail because nodes are down. What they may have done then is in doubt.
  awaitable<void> use(FileSystem& files, File& file, Handle handle, Ino own_dir) {
    auto& rng = stage_.rng();
    if (rng.chance(0.4)) {
      if (const auto read = co_await files.read(handle, 0, file.size + 1)) judge(file, read->view());
    } else if (rng.chance(0.5)) {
      const auto value = static_cast<char>(rng.below(100));
      if (co_await overwrite(files, handle, file.size, value))
        file.value = value;
      else
        file.in_doubt.insert(value);
    } else if (rng.chance(0.3)) {
      std::ignore = co_await files.allocate(handle, rng.below(100'000), 1 + rng.below(100'000), Allocate::keep);
    } else if (const auto name = std::to_string(++names_); co_await files.link(file.ino, own_dir, name)) {
      if (rng.chance(0.7) && co_await files.unlink(own_dir, name)) unlinked_in_.push_back(own_dir);
    }
  }

  awaitable<void> restore_link(FileSystem& files) {
    const auto dir = unlinked_in_[stage_.rng().below(unlinked_in_.size())];
    const auto removed = co_await list_removed(files.client(), dir);
    if (removed && !removed->empty() && co_await files.restore(removed->front(), dir, removed->front().what.name()))
      ++restored_;
  }

  awaitable<void> work(FileSystem& files) {
    auto& rng = stage_.rng();
    Ino own_dir = top_;
    std::map<Ino, Handle> open;
    for (; !stage_.is_over(); co_await files.client().runtime().sleep(rng.between({}, 100ms))) {
      if (files_.empty() || rng.chance(0.1)) {
        own_dir = (co_await make_directory(files, rng.chance(0.5) ? top_ : own_dir)).value_or(own_dir);
        continue;
      }
      if (!unlinked_in_.empty() && rng.chance(0.1)) co_await restore_link(files);
      auto& file = files_[files_.size() - 1 - rng.below(std::min<std::size_t>(files_.size(), 4))];
      if (std::exchange(file.in_use, true)) continue;
      if (!open.contains(file.ino))
        if (const auto opened = co_await files.open(file.ino)) open[file.ino] = opened->handle;
      if (open.contains(file.ino)) co_await use(files, file, open[file.ino], own_dir);
      if (const auto handle = open.find(file.ino); handle != open.end() && rng.chance(0.7)) {
        co_await files.release(handle->second);
        open.erase(handle);
      }
      file.in_use = false;
    }
    for (const auto& [ino, handle] : open) co_await files.release(handle);
  }

  awaitable<Result<void>> check_all(FileSystem& files) {
    for (const auto& file : files_) {
      const auto found = co_await files.lookup(file.dir, file.name);
      if (!found) co_return Error{found.code(), fmt::format("X1: file {:x} is lost", file.ino)};
      CO_TRY(const auto contents, co_await contents_of(files, found->ino()));
      judge(file, contents);
    }
    for (;; co_await files.client().runtime().sleep(500ms)) {
      CO_TRY(const auto settings, co_await change_settings(ring_client_of(files), [](wire::RingSettings& wanted) {
               wanted.clear_schedules();
               wanted.clear_snapshots();
               return Result<void>();
             }));
      if (settings.marked().empty()) co_return Result<void>();
    }
  }

  Stage stage_;
  Ino top_ = 0;
  std::deque<File> files_;
  std::vector<Ino> unlinked_in_;
  std::uint64_t names_ = 0, reads_ = 0, restored_ = 0;
};

}  // namespace

ScenarioReport run_mixed(const ScenarioOptions& options) {
  return MixedScenario(options).run();
}

}  // namespace chordfs
