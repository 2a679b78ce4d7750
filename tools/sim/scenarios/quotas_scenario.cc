// The scenario "quotas" (R5 of tests/sim/INVARIANTS.md): programs on three mounts fill a directory with a quota, in
// which another has a lower one, while nodes fail and one mount dies. The judge adds up what programs were told is
// written and have not begun to remove: that is in the ring or unsent, and must never be more than a limit.
#include <fmt/format.h>

#include <array>
#include <deque>
#include <memory>
#include <vector>

#include "fuse/fs/core/core.h"
#include "proto/wire/posix/amount.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {

namespace {
constexpr std::uint64_t kPieceBytesMax = 30'000;
constexpr std::size_t kMounts = 3;

class QuotasScenario {
 public:
  explicit QuotasScenario(const ScenarioOptions& options) : stage_(options, "quotas") {}

  ScenarioReport run() {
    stage_.calmly([this](FileSystem& files) { return set_quotas(files); });
    {
      std::vector<std::unique_ptr<Visitor>> mounts;
      for (std::size_t mount = 0; mount < kMounts; ++mount) mounts.push_back(std::make_unique<Visitor>(stage_.ring()));
      for (std::size_t i = 0; i < 2 * kMounts; ++i)
        mounts[i % kMounts]->begin([this, i](FileSystem& files) { return fill(files, i % kMounts); });
      stage_.ring().world().after(stage_.rng().between(5s, 25s), [this, &mounts] {
        std::erase_if(files_, [](const File& file) { return file.mount == 0; });
        mounts[0]->host().power_off();
      });
      stage_.bear_faults(30s);
      for (std::size_t mount = 1; mount < kMounts; ++mount) {
        mounts[mount]->wait();
        mounts[mount]->unmount();
      }
    }
    stage_.calmly([this](FileSystem& files) { return fill_to_the_brim(files); });
    stage_.clear_away();
    auto report = report_of(stage_.ring());
    report.numbers["writes"] = writes_;
    report.numbers["calls refused for a quota"] = refused_;
    return report;
  }

 private:
  struct File {
    std::size_t mount = 0;
    Ino dir = 0;
    std::string name;
    std::uint64_t bytes = 0;
  };

  awaitable<Result<void>> set_quotas(FileSystem& files) {
    CO_TRY_VOID(co_await change_settings(ring_client_of(files), [](wire::RingSettings& settings) {
      settings.set_quotas(true);
      return Result<void>();
    }));
    // What is made in the root lies in any arc, so sums have to cross arcs.
    for (std::size_t i = 0; i < dirs_.size(); ++i) {
      CO_TRY(const auto made, co_await files.make(kRootIno, std::to_string(i), kNewDirectory, {}));
      dirs_[i] = made.ino();
      if (i > 0) CO_TRY_VOID(co_await files.rename(kRootIno, std::to_string(i), dirs_[i - 1], "below", Rename::plain));
    }
    for (const auto& [dir, limit] : {std::pair(dirs_.front(), outer_), std::pair(dirs_.back(), inner_)}) {
      wire::Step step;
      step.mutable_set_quota()->set_dir(dir);
      *step.mutable_set_quota()->mutable_limit() = limit;
      CO_TRY_VOID(co_await files.client().transact(fs::transaction_of(files.client(), dir, std::move(step)), 0));
    }
    co_return co_await settle_sums(files.client());
  }

  void judge() {
    auto outer = wire::amount_of(0, dirs_.size() - 1), inner = wire::Amount();
    for (const auto& file : files_) {
      outer = outer + wire::amount_of(file.bytes, 1);
      if (file.dir == dirs_.back()) inner = inner + wire::amount_of(file.bytes, 1);
    }
    if (!fits(outer, outer_, outer_) || !fits(inner, inner_, inner_))
      stage_.ring().violation(fmt::format("R5: {} bytes in {} files, of which {} bytes below the inner quota",
                                          outer.bytes(), outer.files(), inner.bytes()));
  }

  awaitable<void> write_file(FileSystem& files, std::size_t mount) {
    auto& rng = stage_.rng();
    const auto dir = dirs_[rng.below(dirs_.size())];
    const auto name = fmt::format("f{}", ++made_);
    const auto opened = co_await files.create(dir, name, {}, {});
    refused_ += opened.code() == Errc::over_quota;
    if (!opened) co_return;
    files_.push_back({mount, dir, name, 0});
    judge();
    const auto mine = [&] { return std::ranges::find(files_, name, &File::name); };
    Result<void> done;
    for (std::uint64_t at = 0, pieces = rng.below(5); pieces > 0 && done; --pieces) {
      const auto size = 1 + rng.below(kPieceBytesMax);
      done = co_await files.write(opened->handle, at, Bytes::take(std::string(size, 'q')));
      if (!done || mine() == files_.end()) break;
      mine()->bytes = at += size;
      ++writes_;
      judge();
      co_await files.client().runtime().sleep(rng.between({}, 100ms));
    }
    refused_ += done.code() == Errc::over_quota;
    // After another error some of it may be lost.
    const auto flushed = co_await files.flush(opened->handle);
    const bool whole = flushed && (done || done.code() == Errc::over_quota);
    if (!whole && mine() != files_.end()) mine()->bytes = 0;
    co_await files.release(opened->handle);
  }

  awaitable<void> fill(FileSystem& files, std::size_t mount) {
    auto& rng = stage_.rng();
    for (; !stage_.is_over(); co_await files.client().runtime().sleep(rng.between({}, 300ms))) {
      if (files_.empty() || rng.chance(0.7)) {
        co_await write_file(files, mount);
        continue;
      }
      const auto gone = files_.front();
      files_.pop_front();
      std::ignore = co_await files.unlink(gone.dir, gone.name);
    }
  }

  /// Nobody else holds any room by now, or will not for long. So a refusal means that the directory is full.
  awaitable<Result<void>> fill_to_the_brim(FileSystem& files) {
    for (const auto& file : std::exchange(files_, {})) CO_TRY_VOID(co_await files.unlink(file.dir, file.name));
    for (int round = 0; round < 2; ++round) {
      CO_TRY(const auto opened, co_await files.create(dirs_[1], "last", {}, {}));
      Result<void> done;
      for (std::uint64_t at = 0; done && at <= bytes_of(outer_); at += kPieceBytesMax)
        done = co_await files.write(opened.handle, at, Bytes::take(std::string(kPieceBytesMax, 'l')));
      co_await files.release(opened.handle);
      CO_TRY_VOID(co_await settle_sums(files.client()));
      CO_TRY(const auto answer, co_await read_sum(files.client(), dirs_.front()));
      const auto free = outer_.bytes() - answer.sum().bytes();
      if (done.code() != Errc::over_quota || free < 0 || free >= static_cast<std::int64_t>(kPieceBytesMax))
        co_return Error{done.code(), fmt::format("R5: writing ended with {} bytes free", free)};
      CO_TRY_VOID(co_await files.unlink(dirs_[1], "last"));
    }
    co_return Result<void>();
  }

  Stage stage_;
  const wire::Amount outer_ = wire::amount_of(900'000, 40), inner_ = wire::amount_of(200'000, 0);
  std::array<Ino, 4> dirs_{};  ///< Each lies in the one before. The first and the last have the quotas.
  std::deque<File> files_;
  std::uint64_t made_ = 0, writes_ = 0, refused_ = 0;
};
}  // namespace

ScenarioReport run_quotas(const ScenarioOptions& options) {
  return QuotasScenario(options).run();
}

}  // namespace chordfs
