// The scenario "shared_file": programs on several mounts write records of one file at the same time, as fast as they
// can, and read them; one on each mount also sets an attribute of the file. Nothing ever happens to the ring: so no
// call fails, whoever wrote a record reads it as he wrote it, nobody reads an older one after a newer one, and all see
// at once what was set.
#include <fmt/format.h>

#include <array>
#include <memory>
#include <string>
#include <vector>

#include "tools/sim/load/mount_program.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

namespace {
constexpr Duration kSharingSettleMax = 120s, kPrepareMax = 60s, kFinishMax = 60s;
constexpr std::size_t kSharingNodes = 3, kSharingMounts = 2, kProgramsMax = 3;
constexpr std::size_t kRecordBytes = 100, kRecordsMax = 3000;
constexpr std::uint64_t kCalls = 400;
constexpr Duration kThinkMax = 2ms;
constexpr std::size_t kTurns = 20;

std::string contents_of(std::uint64_t version) {
  auto text = fmt::format("{:020}", version);
  text.resize(kRecordBytes, '.');
  return text;
}

class SharedFileScenario {
 public:
  explicit SharedFileScenario(const ScenarioOptions& options)
      : rng_(Rng::derived(options.seed, "shared file")),
        ring_({.seed = options.seed}),
        nodes_(options.nodes.value_or(kSharingNodes)),
        // Few share a page and a block all the time; many outgrow the inode's record, and are packed.
        programs_(1 + rng_.below(kProgramsMax)),
        written_(kSharingMounts * programs_ * (1 + rng_.below(kRecordsMax / (kSharingMounts * programs_)))) {}

  ScenarioReport run() {
    auto& world = ring_.world();
    ring_.found();
    for (std::size_t i = 1; i < nodes_; ++i) ring_.add_node({0});
    if (auto wrong = ring_.settle(kSharingSettleMax); !wrong.empty()) ring_.violation("does not even begin: " + wrong);
    for (std::size_t i = 0; i < kSharingMounts; ++i) {
      world
          .add_host({.program =
                         [this, i](Runtime& runtime, Transport& transport) {
                           return std::make_unique<Mount>(*this, i, runtime, transport);
                         }})
          .start();
      if (!world.run_until([&] { return ready_ > i; }, kPrepareMax)) ring_.violation("a mount does not begin");
    }
    if (!world.run_until([&] { return ended_ == kSharingMounts; }, kFinishMax))
      ring_.violation("some call does not end");
    auto report = report_of(ring_);
    report.numbers["calls"] = calls_;
    report.numbers["records"] = written_.size();
    return report;
  }

 private:
  class Mount final : public MountProgram {
   public:
    Mount(SharedFileScenario& scenario, std::size_t number, Runtime& runtime, Transport& transport)
        : MountProgram(scenario.ring_, runtime, transport), scenario_(scenario), number_(number), tasks_(runtime) {}

    awaitable<void> run() override {
      if (auto begun = co_await begin(); !begun) co_return scenario_.ring_.violation(begun.error().text());
      ++scenario_.ready_;
      while (scenario_.ready_ < kSharingMounts) co_await runtime_.sleep(kThinkMax);
      for (std::size_t i = 0; i < scenario_.programs_; ++i)
        tasks_.spawn("program", work_and_tell(number_ * scenario_.programs_ + i));
      co_await tasks_.join();
      if (auto taken = co_await take_turns(); !taken) scenario_.ring_.violation(taken.error().text());
      // All that was acknowledged, whoever wrote it, and perhaps has not closed it yet.
      if (auto read = co_await read_all(); !read) scenario_.ring_.violation(read.error().text());
      ++scenario_.finished_;
      while (scenario_.finished_ < kSharingMounts) co_await runtime_.sleep(kThinkMax);
      co_await stop();
      ++scenario_.ended_;
    }

   private:
    awaitable<Result<void>> begin() {
      CO_TRY_VOID(co_await mount("simulated mount"));
      if (scenario_.ino_ != 0) co_return Result<void>();
      const NewObject file{.type = wire::FILE_REGULAR, .mode = 0666, .target = {}};
      CO_TRY(auto made, co_await files_.make(kRootIno, "shared", file, Caller{}));
      scenario_.ino_ = made.ino();
      co_return Result<void>();
    }

    awaitable<void> work_and_tell(std::size_t program) {
      auto done = co_await work(program);
      if (!done)
        scenario_.ring_.violation(fmt::format("program {} of mount {}: {}", program, number_, done.error().text()));
    }

    awaitable<Result<void>> work(std::size_t program) {
      auto rng = Rng::derived(scenario_.ring_.options().seed, "program", program);
      const auto all = scenario_.programs_ * kSharingMounts, own = scenario_.written_.size() / all;
      std::vector<std::uint64_t> seen(scenario_.written_.size());
      CO_TRY(auto opened, co_await files_.open(scenario_.ino_));
      for (std::uint64_t call = 0; call < kCalls; ++call) {
        ++scenario_.calls_;
        if (rng.chance(0.3)) co_await runtime_.sleep(rng.between({}, kThinkMax));
        if (rng.chance(0.02)) {
          CO_TRY_VOID(co_await files_.flush(opened.handle));
        } else if (rng.chance(0.05)) {
          CO_TRY_VOID(co_await (program % scenario_.programs_ == 0 && rng.chance(0.5) ? set() : look()));
        } else if (rng.chance(0.25)) {
          const auto record = rng.below(seen.size());
          CO_TRY(auto version, co_await read(opened.handle, record));
          if (version < seen[record] || (record % all == program && version != scenario_.written_[record]))
            scenario_.ring_.violation(fmt::format("record {}: {} after {}", record, version, seen[record]));
          seen[record] = version;
        } else {
          const auto record = rng.below(own) * all + program;
          CO_TRY_VOID(co_await write(opened.handle, record));
          seen[record] = scenario_.written_[record];
        }
      }
      CO_TRY_VOID(co_await files_.close(opened.handle, program + 1));
      co_await files_.release(opened.handle);
      co_return Result<void>();
    }

    awaitable<Result<void>> write(Handle handle, std::size_t record) {
      const auto version = scenario_.written_[record] + 1;
      CO_TRY_VOID(co_await files_.write(handle, record * kRecordBytes, Bytes::take(contents_of(version))));
      scenario_.written_[record] = version;
      co_return Result<void>();
    }

    /// One after the other, each undisturbed for long enough to become the file's writer: then what it sets stays with
    /// it until the next looks.
    awaitable<Result<void>> take_turns() {
      CO_TRY(auto opened, co_await files_.open(scenario_.ino_));
      for (std::size_t turn = 0; turn < kTurns; ++turn) {
        while (scenario_.turn_ < turn) co_await runtime_.sleep(kThinkMax);
        CO_TRY_VOID(co_await look());
        if (turn % kSharingMounts != number_) continue;
        for (int i = 0; i < 3; ++i) CO_TRY_VOID(co_await write(opened.handle, number_ * scenario_.programs_));
        CO_TRY_VOID(co_await files_.flush(opened.handle));
        CO_TRY_VOID(co_await set());
        ++scenario_.turn_;
      }
      CO_TRY_VOID(co_await files_.close(opened.handle, 1));
      co_await files_.release(opened.handle);
      co_return Result<void>();
    }

    /// The owner is the one mount's, the group the other's.
    awaitable<Result<void>> set() {
      SetAttributes attributes;
      (number_ == 0 ? attributes.uid : attributes.gid) = ++scenario_.begun_[number_];
      CO_TRY_VOID(co_await files_.set_attributes(scenario_.ino_, attributes));
      scenario_.set_[number_] = scenario_.begun_[number_];
      co_return Result<void>();
    }

    awaitable<Result<void>> look() {
      const auto least = scenario_.set_;
      CO_TRY(auto attr, co_await files_.get_attributes(scenario_.ino_));
      const std::array seen{attr.uid(), attr.gid()};
      for (std::size_t i = 0; i < kSharingMounts; ++i)
        if (seen[i] < least[i] || seen[i] > scenario_.begun_[i])
          scenario_.ring_.violation(
              fmt::format("mount {} sees {} of mount {}, which has set {}", number_, seen[i], i, least[i]));
      co_return Result<void>();
    }

    awaitable<Result<std::uint64_t>> read(Handle handle, std::size_t record) {
      CO_TRY(auto bytes, co_await files_.read(handle, record * kRecordBytes, kRecordBytes));
      const auto digits = bytes.view().substr(0, bytes.view().find('.'));
      const auto version = bytes.empty() || digits[0] == '\0' ? 0 : std::stoull(std::string(digits));
      if (version != 0 && bytes.view() != contents_of(version)) co_return Error{Errc::corrupt, "a torn record"};
      co_return version;
    }

    awaitable<Result<void>> read_all() {
      const auto before = scenario_.written_;
      CO_TRY(auto opened, co_await files_.open(scenario_.ino_));
      for (std::size_t record = 0; record < before.size(); ++record) {
        CO_TRY(auto version, co_await read(opened.handle, record));
        if (version < before[record])
          scenario_.ring_.violation(fmt::format("record {}: {} read, {} written", record, version, before[record]));
      }
      co_await files_.release(opened.handle);
      co_return Result<void>();
    }

    SharedFileScenario& scenario_;
    const std::size_t number_;
    TaskGroup tasks_;
  };

  Rng rng_;
  RingWorld ring_;
  const std::size_t nodes_, programs_;
  std::vector<std::uint64_t> written_;                         ///< The last acknowledged version of each record.
  std::array<std::uint32_t, kSharingMounts> begun_{}, set_{};  ///< Of each mount's attribute.
  Ino ino_ = 0;
  std::size_t ready_ = 0, finished_ = 0, ended_ = 0, turn_ = 0;
  std::uint64_t calls_ = 0;
};
}  // namespace

ScenarioReport run_shared_file(const ScenarioOptions& options) {
  return SharedFileScenario(options).run();
}

}  // namespace chordfs
