// The scenario "beginnings": a program works in a directory that its mount owns: it makes files and directories,
// replaces files by new ones, and removes them. Then its machine dies, perhaps together with a node, or stands still
// for a while. What another mount finds afterwards must be as it was after one of the program's calls: none before the
// last that was synced, and no later call without all earlier ones. What it has not found, no machine that wakes up may
// bring.
#include <fmt/format.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tools/sim/load/mount_program.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

namespace {
constexpr Duration kSettleMax = 120s, kReadMax = 120s, kLivesMin = 200ms, kLivesMax = 3s, kAgain = 300ms,
                   kThinkMax = 500us, kNodeFirstMax = 60ms, kAwake = 3s;
constexpr std::size_t kNodes = 4;
constexpr int kLives = 6;
constexpr std::uint64_t kSyncOneIn = 40;
constexpr Caller kCaller{1000, 1000};

/// What stands in the directory: contents by name; nothing for a directory.
using Tree = std::map<std::string, std::optional<std::string>>;

/// One call of the program, by its number: five belong together.
struct Call {
  enum class Kind { make_directory, create, close, rename, remove };
  explicit Call(std::uint64_t call) : kind(static_cast<Kind>(call % 5)), round(call / 5) {}

  std::string contents() const { return std::string(1 + round * 37 % 6000, static_cast<char>('a' + round % 26)); }
  std::string directory(std::uint64_t of) const { return fmt::format("directory{}", of); }
  void apply(Tree& tree) const {
    switch (kind) {
      case Kind::make_directory:
        tree[directory(round)] = std::nullopt;
        break;
      case Kind::create:
        tree["new"] = "";
        break;
      case Kind::close:
        tree["new"] = contents();
        break;
      case Kind::rename:
        tree["current"] = tree["new"];
        tree.erase("new");
        break;
      case Kind::remove:
        if (round >= 3) tree.erase(directory(round - 3));
        break;
    }
  }

  const Kind kind;
  const std::uint64_t round;
};

class BeginningsScenario {
 public:
  explicit BeginningsScenario(const ScenarioOptions& options)
      : rng_(Rng::derived(options.seed, "beginnings")),
        ring_({.seed = options.seed}),
        nodes_(options.nodes.value_or(kNodes)) {}

  ScenarioReport run() {
    ring_.found();
    for (std::size_t i = 1; i < nodes_; ++i) ring_.add_node({0});
    if (auto wrong = ring_.settle(kSettleMax); !wrong.empty()) ring_.violation("does not even begin: " + wrong);
    for (int life = 0; life < kLives; ++life) live_and_die(fmt::format("life{}", life));
    auto report = report_of(ring_);
    report.numbers["calls"] = all_calls_;
    report.numbers["calls lost"] = lost_;
    return report;
  }

 private:
  class Worker;
  class Reader;

  template <class Work>
  SimHost& mount(const std::string& name) {
    auto& host = ring_.world().add_host({.program = [this, name](Runtime& runtime, Transport& transport) {
      return std::make_unique<Work>(*this, name, runtime, transport);
    }});
    host.start();
    return host;
  }

  void live_and_die(const std::string& name) {
    calls_ = synced_ = 0;
    auto& world = ring_.world();
    auto& worker = mount<Worker>(name);
    world.run_until([this] { return calls_ > 0; }, kReadMax);
    world.run_for(rng_.between(kLivesMin, kLivesMax));
    if (rng_.chance(0.3))
      stand_still(name, worker);
    else
      die(name, worker);
  }

  void die(const std::string& name, SimHost& worker) {
    auto& world = ring_.world();
    const auto victim = rng_.below(nodes_);
    const bool node_too = rng_.chance(0.5);
    if (node_too) {
      // What it led takes nothing for a while, and the mount has more to send.
      ring_.host(victim).crash();
      world.run_for(rng_.between({}, kNodeFirstMax));
    }
    worker.crash();
    if (node_too) world.after(rng_.between({}, 2s), [this, victim] { ring_.restart(victim); });
    if (read(name)) judge(name);
  }

  void stand_still(const std::string& name, SimHost& worker) {
    worker.pause();
    sleeping_ = true;
    if (!read(name)) return;
    const bool whole = judge(name) >= calls_;
    const auto before = *found_;
    worker.resume();
    ring_.world().run_for(kAwake);
    worker.crash();
    sleeping_ = false;
    // The call that was under way may have ended only now.
    if (read(name) && !whole && *found_ != before)
      ring_.violation(name + ": a machine that woke up changes what another one has seen");
  }

  /// Lets another mount see what there is.
  bool read(const std::string& name) {
    found_.reset();
    auto& reader = mount<Reader>(name);
    const bool there = ring_.world().run_until([this] { return found_.has_value(); }, kReadMax);
    if (!there) ring_.violation(name + " cannot be read");
    reader.crash();
    return there;
  }

  /// Returns after how many calls it was so.
  std::uint64_t judge(const std::string& name) {
    all_calls_ += calls_;
    Tree tree;
    std::optional<std::uint64_t> last;
    // The call that was under way may have happened, too.
    for (std::uint64_t call = 0; call <= calls_; ++call) {
      if (tree == *found_) last = call;
      Call(call).apply(tree);
    }
    if (tree == *found_) last = calls_ + 1;
    if (!last)
      ring_.violation(
          fmt::format("{}: {} entries are as they never were after any of {} calls", name, found_->size(), calls_));
    else if (*last < synced_)
      ring_.violation(fmt::format("{}: {} calls were synced, and only {} are left", name, synced_, *last));
    if (last && *last < calls_) lost_ += calls_ - *last;
    return last.value_or(0);
  }

  Rng rng_;
  RingWorld ring_;
  const std::size_t nodes_;
  std::uint64_t calls_ = 0, synced_ = 0;  ///< Of the present life: answered; before the last fsync.
  std::uint64_t all_calls_ = 0, lost_ = 0;
  bool sleeping_ = false;  ///< The program's machine stands still, or has done so.
  std::optional<Tree> found_;
};

class BeginningsScenario::Worker final : public MountProgram {
 public:
  Worker(BeginningsScenario& scenario, std::string name, Runtime& runtime, Transport& transport)
      : MountProgram(scenario.ring_, runtime, transport), scenario_(scenario), name_(std::move(name)) {
    files_.own_directories();
  }

  awaitable<void> run() override {
    co_await mount_at_last("a program that dies", kAgain);
    auto made =
        co_await files_.make(kRootIno, name_, {.type = wire::FILE_DIRECTORY, .mode = 0755, .target = {}}, kCaller);
    if (!made) co_return scenario_.ring_.violation("a directory cannot be made: " + made.error().text());
    dir_ = made->ino();
    for (;;) {
      co_await rest();
      auto done = co_await call(Call(scenario_.calls_));
      co_await rest();
      if (done.code() == Errc::cancelled) co_return;  // Its machine dies.
      if (!done) co_return scenario_.ring_.violation("a call fails: " + done.error().text());
      ++scenario_.calls_;
      co_await runtime_.sleep(runtime_.jitter(kThinkMax, 0.9));
      if (runtime_.below(kSyncOneIn) != 0) continue;
      const auto calls = scenario_.calls_;
      if (co_await files_.sync_directory(dir_)) scenario_.synced_ = calls;
    }
  }

 private:
  /// Once its machine has stood still, the program does nothing more.
  awaitable<void> rest() {
    while (scenario_.sleeping_) co_await runtime_.sleep(kAgain);
  }
  awaitable<Result<void>> call(Call call) {
    switch (call.kind) {
      case Call::Kind::make_directory: {
        CO_TRY_VOID(co_await files_.make(dir_, call.directory(call.round),
                                         {.type = wire::FILE_DIRECTORY, .mode = 0755, .target = {}}, kCaller));
        break;
      }
      case Call::Kind::create: {
        CO_TRY(auto opened,
               co_await files_.create(dir_, "new", {.type = wire::FILE_REGULAR, .mode = 0644, .target = {}}, kCaller));
        handle_ = opened.handle;
        break;
      }
      case Call::Kind::close:
        CO_TRY_VOID(co_await files_.write(handle_, 0, Bytes::take(call.contents())));
        CO_TRY_VOID(co_await files_.flush(handle_));
        co_await files_.release(handle_);
        break;
      case Call::Kind::rename:
        co_return co_await files_.rename(dir_, "new", dir_, "current", Rename::plain);
      case Call::Kind::remove:
        if (call.round >= 3) co_return co_await files_.remove_directory(dir_, call.directory(call.round - 3));
        break;
    }
    co_return Result<void>();
  }

  BeginningsScenario& scenario_;
  const std::string name_;
  Ino dir_ = 0;
  Handle handle_ = 0;
};

class BeginningsScenario::Reader final : public MountProgram {
 public:
  Reader(BeginningsScenario& scenario, std::string name, Runtime& runtime, Transport& transport)
      : MountProgram(scenario.ring_, runtime, transport), scenario_(scenario), name_(std::move(name)) {}

  awaitable<void> run() override {
    co_await mount_at_last("reader", kAgain);
    auto tree = co_await read();
    while (!tree) {
      co_await runtime_.sleep(kAgain);
      tree = co_await read();
    }
    scenario_.found_ = *std::move(tree);
  }

 private:
  awaitable<Result<Tree>> read() {
    CO_TRY(auto dir, co_await files_.lookup(kRootIno, name_));
    Tree tree;
    std::uint64_t cookie = 0;
    for (;;) {
      CO_TRY(auto page, co_await files_.read_directory(dir.ino(), cookie, 100, false));
      if (page.empty()) co_return tree;
      cookie = page.back().cookie;
      for (const auto& entry : page) {
        tree[entry.name] = std::nullopt;
        if (entry.type != wire::FILE_REGULAR) continue;
        CO_TRY(auto opened, co_await files_.open(entry.ino));
        CO_TRY(auto bytes, co_await files_.read(opened.handle, 0, 1 << 20));
        co_await files_.release(opened.handle);
        tree[entry.name] = std::string(bytes.view());
      }
    }
  }

  BeginningsScenario& scenario_;
  const std::string name_;
};
}  // namespace

ScenarioReport run_beginnings(const ScenarioOptions& options) {
  return BeginningsScenario(options).run();
}

}  // namespace chordfs
