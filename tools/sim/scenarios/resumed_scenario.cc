// The scenario "resumed": the process of a mount dies again and again, just before or after one of its memos counts, or
// while it waits. Each time another goes on from the memos, and gets the calls that had no answer. No call may fail,
// and another mount must find all that the programs were told.
#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <memory>
#include <vector>

#include "fuse/fs/handoff/memos.h"
#include "tools/sim/load/mount_program.h"
#include "tools/sim/load/script.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

namespace {
constexpr Duration kWaitMax = 120s, kAgain = 300ms, kLivesMax = 1500ms, kDeadMax = 30ms, kThink = 300us;
constexpr std::size_t kResumedNodes = 4, kPrograms = 3, kMemoryBytes = 16 * fs::kSlabBytes;
constexpr std::uint64_t kDeaths = 40, kChangesMax = 1000;
/// Then a program makes way for another, whose directory is new: a process owns only what it has made itself.
constexpr std::uint64_t kRounds = 3;

class ResumedScenario {
 public:
  explicit ResumedScenario(const ScenarioOptions& options)
      : rng_(Rng::derived(options.seed, "resumed")),
        ring_({.seed = options.seed}),
        nodes_(options.nodes.value_or(kResumedNodes)) {}

  ScenarioReport run();

 private:
  class Server;
  class Visitor;
  struct Running {
    Script* script = nullptr;
    CallNumber waits_for = 0;
  };

  template <class Kind>
  SimHost& add_host() {
    return ring_.world().add_host({.program = [this](Runtime& runtime, Transport& transport) {
      return std::make_unique<Kind>(*this, runtime, transport);
    }});
  }
  Script* new_script() { return &scripts_.emplace_back(fmt::format("program{}", scripts_.size())); }
  void live_and_die();
  /// What the dying process still does to its memory, the next one does not see.
  void die() {
    left_ = memory_;
    dead_ = true;
    server_->crash();
  }
  void wait_until(const std::function<bool()>& done, const std::string& what) {
    if (!ring_.world().run_until(done, kWaitMax)) ring_.violation(what + " does not end");
  }

  Rng rng_;
  std::vector<char> memory_ = std::vector<char>(kMemoryBytes), left_;
  std::deque<Script> scripts_;
  std::deque<Running> programs_;
  std::unique_ptr<fs::Memos> memos_;
  const bool owns_ = rng_.chance(0.75), visited_ = rng_.chance(0.5);
  SimHost* server_ = nullptr;
  std::uint64_t changes_left_ = 0, calls_ = 0, repeated_ = 0, visits_ = 0;
  bool dead_ = false, buried_ = true, ending_ = false;
  RingWorld ring_;
  const std::size_t nodes_;
};

class ResumedScenario::Server final : public MountProgram {
 public:
  Server(ResumedScenario& scenario, Runtime& runtime, Transport& transport)
      : MountProgram(scenario.ring_, runtime, transport, scenario.memos_.get()), scenario_(scenario), calls_(runtime) {
    scenario_.dead_ = scenario_.buried_ = false;
    if (scenario_.owns_) files_.own_directories();
  }
  ~Server() override { scenario_.buried_ = true; }

  awaitable<void> run() override {
    std::set<CallNumber> waiting;
    for (const auto& program : scenario_.programs_)
      if (program.waits_for != 0) waiting.insert(program.waits_for);
    scenario_.repeated_ += waiting.size();
    if (scenario_.memos_->generation() == 0)
      co_await mount_at_last("resumed", kAgain);
    else
      co_await resume("resumed", std::move(waiting));
    for (auto& program : scenario_.programs_) calls_.spawn("program", serve(program));
  }
  awaitable<void> stop() override {
    calls_.stop();
    co_await calls_.join();
    co_await MountProgram::stop();
  }

 private:
  awaitable<void> serve(Running& program) {
    while (!scenario_.dead_ && (program.waits_for != 0 || !scenario_.ending_)) {
      if (program.script->rounds() == kRounds) program.script = scenario_.new_script();
      if (program.waits_for == 0) program.waits_for = ++scenario_.calls_;
      const auto answer = co_await program.script->call(files_, program.waits_for);
      if (scenario_.dead_) co_return;
      if (!answer)
        co_return ring_.violation(fmt::format("{} fails: {}", program.script->next(), answer.error().text()));
      program.script->answered(*answer);
      files_.answered(std::exchange(program.waits_for, 0));
      co_await runtime_.sleep(runtime_.jitter(kThink, 0.9));
    }
  }

  ResumedScenario& scenario_;
  TaskGroup calls_;
};

class ResumedScenario::Visitor final : public MountProgram {
 public:
  Visitor(ResumedScenario& scenario, Runtime& runtime, Transport& transport)
      : MountProgram(scenario.ring_, runtime, transport), scenario_(scenario) {}

  awaitable<void> run() override {
    co_await mount_at_last("visitor", kAgain);
    for (bool last = false; !last; ++scenario_.visits_) {
      co_await runtime_.sleep(kAgain);
      last = scenario_.ending_;
      const auto& scripts = scenario_.scripts_;
      for (std::size_t end = scripts.size(), i = last ? 0 : end - kPrograms; i < end; ++i)
        if (const auto found = co_await scripts[i].check(files_); !found)
          ring_.violation(fmt::format("a visit to {} fails: {}", scripts[i].next(), found.error().text()));
    }
    done = true;
  }

  bool done = false;

 private:
  ResumedScenario& scenario_;
};

void ResumedScenario::live_and_die() {
  auto& world = ring_.world();
  // Some die while they resume.
  changes_left_ = 1 + rng_.below(rng_.chance(0.2) ? kChangesMax / 30 : kChangesMax);
  memos_->watch([this] {
    if (!dead_ && --changes_left_ == 0) die();
  });
  if (!world.run_until([this] { return dead_; }, rng_.between({}, rng_.chance(0.2) ? kDeadMax : kLivesMax))) die();
  wait_until([this] { return buried_; }, "a dead process");
  world.run_for(rng_.between({}, kDeadMax));
  memos_.reset();
  memory_.swap(left_);
  memos_ = std::make_unique<fs::Memos>(memory_);
  CHECK(memos_->complete());
  server_->start();
}

ScenarioReport ResumedScenario::run() {
  ring_.found();
  for (std::size_t i = 1; i < nodes_; ++i) ring_.add_node({0});
  if (auto wrong = ring_.settle(kWaitMax); !wrong.empty()) ring_.violation("does not even begin: " + wrong);
  for (std::size_t i = 0; i < kPrograms; ++i) programs_.push_back({new_script()});
  memos_ = std::make_unique<fs::Memos>(memory_);
  server_ = &add_host<Server>();
  server_->start();
  auto& visitor = add_host<Visitor>();
  if (visited_) visitor.start();
  wait_until([this] { return calls_ > 0; }, "mounting");
  for (std::uint64_t death = 0; death < kDeaths && ring_.violations().empty(); ++death) live_and_die();
  ending_ = true;
  if (ring_.violations().empty())
    wait_until([this] { return std::ranges::none_of(programs_, &Running::waits_for); }, "a call");
  if (!visited_) visitor.start();
  wait_until([&] { return visitor.program_as<Visitor>().done; }, "the last visit");
  auto report = report_of(ring_);
  report.numbers["calls"] = calls_;
  report.numbers["calls repeated"] = repeated_;
  report.numbers["visits"] = visits_;
  return report;
}
}  // namespace

ScenarioReport run_resumed(const ScenarioOptions& options) {
  return ResumedScenario(options).run();
}

}  // namespace chordfs
