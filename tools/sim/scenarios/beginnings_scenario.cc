// The scenario "beginnings" (N1 to N5 of tests/sim/INVARIANTS.md): a program works in a directory that its mount owns:
// it makes files and directories, replaces a file by new ones, and removes directories. Then its machine dies, perhaps
// together with a node, or stands still, or is cut off. What another mount finds afterwards must be as it was after one
// of the program's calls: none before the last that was synced or seen, and no later call without all earlier ones.
// A machine that comes back brings all the rest, but undoes nothing that another mount has written meanwhile.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

namespace {
/// What stands in the directory: contents by name; nothing for a directory.
using Listed = std::map<std::string, std::optional<std::string>>;

constexpr std::string_view kTheirs = "theirs";

/// One call of the program, by its number: five make a round.
struct Call {
  enum class Kind { make_directory, create, write, rename, remove };
  static constexpr std::uint64_t kPerRound = 5;
  explicit Call(std::uint64_t call) : kind(static_cast<Kind>(call % kPerRound)), round(call / kPerRound) {}

  /// In every other round the new file is closed only after its rename.
  bool closes_late() const { return round % 2 == 1; }
  bool leaves_unsent() const { return kind == Kind::write && closes_late(); }
  /// Inline, loose, or in a block.
  std::string contents() const {
    return fmt::format("{:.<{}}", round, round % 11 == 10 ? 30'000 : 9 + round * 937 % 6000);
  }
  static std::string directory(std::uint64_t of) { return fmt::format("directory{}", of); }
  void apply(Listed& tree) const {
    switch (kind) {
      case Kind::make_directory:
        tree[directory(round)] = std::nullopt;
        break;
      case Kind::create:
        tree["new"] = "";
        break;
      case Kind::write:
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

/// One machine, from its first call to the judgement of what it has left.
class Life {
 public:
  Life(RingWorld& ring, Rng& rng, std::string name)
      : ring_(ring),
        world_(ring.world()),
        rng_(rng),
        name_(std::move(name)),
        worker_(ring, rng.chance(0.5) ? 0.8 : 1.25, name_),
        other_(ring) {}

  void run() {
    if (rng_.chance(0.5)) fill_earlier();
    worker_.begin([this](FileSystem& files) { return work(files); });
    world_.run_until([this] { return calls_ > Call::kPerRound; }, 60s);
    world_.run_for(rng_.between(10ms, 150ms));
    if (rng_.chance(0.3)) {
      other_.begin([this](FileSystem& files) { return watch(files); });
      world_.run_for(rng_.between({}, 15ms));
    }
    if (rng_.chance(0.6))
      be_away();
    else
      die();
  }
  std::uint64_t calls() const { return calls_; }
  std::uint64_t lost() const { return lost_; }

 private:
  // ---- What happens to the machine ----

  /// An earlier mount of the machine has made the directory, and has left a file that the program does not touch.
  void fill_earlier() {
    Visitor earlier(ring_, 1.0, name_);
    earlier.run([this](FileSystem& files) -> awaitable<void> {
      const auto made = co_await files.make(kRootIno, name_, kNewDirectory, {});
      if (!made || !co_await files.make(made->ino(), "old", {}, {})) co_return wrong("a directory cannot be filled");
      dir_ = made->ino();
    });
    earlier.unmount();
  }

  void die() {
    struck_ = true;
    const auto victim = rng_.below(ring_.node_count());
    const bool node_too = rng_.chance(0.5);
    if (node_too) {
      // What it led takes nothing for a while, and the mount has more to send.
      ring_.host(victim).crash();
      world_.run_for(rng_.between({}, 60ms));
    }
    worker_.die();
    if (node_too) {
      world_.run_for(rng_.between({}, 1s));
      ring_.restart(victim);
    }
    judge(read());
  }

  void be_away() {
    struck_ = true;
    if (rng_.chance(0.7)) {
      worker_.cut_off();
      world_.run_for(200ms);
    } else {
      // The hardest moment is between the close of a file and its rename, when the journal holds its contents.
      const auto renames_next = [this] {
        return Call(calls_).kind == Call::Kind::rename && !Call(calls_).closes_late();
      };
      if (rng_.chance(0.7)) world_.run_until(renames_next, 1s);
      worker_.host().pause();
    }
    away_ = true;
    judge(read());
    // A request that the machine had sent already may take effect after that listing.
    world_.run_for(200ms);
    const auto before = read();
    judge(before);
    const std::string contested = before.contains("new") ? "new" : "current";
    const bool has_conflict = before.contains(contested) && rng_.chance(0.6);
    if (has_conflict)
      other_.run([&](FileSystem& files) -> awaitable<void> {
        if (const auto done = co_await overwrite(files, contested); !done)
          wrong("another mount cannot write: " + done.error().text());
      });
    if (worker_.host().paused()) worker_.host().resume();
    world_.network().heal();
    worker_.wait();
    worker_.unmount();
    if (has_conflict) return judge_conflict(before, contested, read());
    judge(read());
    if (lost_ > (Call(calls_ - 1).leaves_unsent() ? 1 : 0))
      wrong(fmt::format("N5: a machine that came back has lost {} calls, although nobody changed their files", lost_));
  }

  // ---- Its program ----

  awaitable<void> work(FileSystem& files) {
    auto& runtime = files.client().runtime();
    const auto made =
        dir_ == 0 ? co_await files.make(kRootIno, name_, kNewDirectory, {}) : co_await files.lookup(kRootIno, name_);
    if (!made) co_return wrong("a directory cannot be made: " + made.error().text());
    dir_ = made->ino();
    // A program that was stopped between a write and its rename makes that call when it runs again.
    while (!away_ || Call(calls_).kind == Call::Kind::rename) {
      const Call next(calls_);
      const auto done = co_await call(files, next);
      if (away_ || !worker_.host().alive()) co_return;
      if (!done) co_return wrong("a call fails: " + done.error().text());
      ++calls_;
      co_await runtime.sleep(runtime.jitter(1ms, 0.9));
      if (away_ || next.leaves_unsent() || runtime.below(40) != 0) continue;
      if (co_await files.sync_directory(dir_) && !away_) synced_ = calls_;
    }
  }

  awaitable<Result<void>> call(FileSystem& files, Call call) {
    switch (call.kind) {
      case Call::Kind::make_directory:
        CO_TRY_VOID(co_await files.make(dir_, Call::directory(call.round), kNewDirectory, {}));
        break;
      case Call::Kind::create: {
        CO_TRY(auto opened, co_await files.create(dir_, "new", {}, {}));
        handle_ = opened.handle;
        break;
      }
      case Call::Kind::write:
        CO_TRY_VOID(co_await files.write(handle_, 0, Bytes::take(call.contents())));
        if (call.closes_late()) break;
        CO_TRY_VOID(co_await files.close(handle_, 0));
        co_await files.release(handle_);
        break;
      case Call::Kind::rename:
        co_return co_await files.rename(dir_, "new", dir_, "current", Rename::plain);
      case Call::Kind::remove:
        if (call.closes_late()) co_await files.release(handle_);
        if (call.round >= 3) co_return co_await files.remove_directory(dir_, Call::directory(call.round - 3));
        break;
    }
    co_return Result<void>();
  }

  // ---- The other mount ----

  /// Reads the file that is being replaced, while the program works.
  awaitable<void> watch(FileSystem& files) {
    const auto answered = calls_;
    const auto found = co_await files.lookup(dir_, "current");
    const auto contents = found ? co_await contents_of(files, found->ino()) : found.error();
    if (!contents && struck_) co_return;
    for (std::uint64_t call = 0; contents && call <= calls_; ++call)
      if (Call(call).kind == Call::Kind::rename && Call(call).contents() == *contents) seen_ = call + 1;
    if (seen_ == 0) co_return wrong("N4: another mount reads neither old contents nor new ones");
    if (!struck_ && seen_ + Call::kPerRound <= answered) wrong("N2: another mount reads a file that was replaced");
  }

  awaitable<Result<void>> overwrite(FileSystem& files, std::string name) const {
    CO_TRY(const auto found, co_await files.lookup(dir_, std::move(name)));
    CO_TRY(const auto opened, co_await files.open(found.ino()));
    CO_TRY_VOID(co_await files.write(opened.handle, 0, Bytes::copy(kTheirs)));
    CO_TRY_VOID(co_await files.sync(opened.handle, found.ino()));
    co_await files.release(opened.handle);
    co_return Result<void>();
  }

  void judge_conflict(const Listed& before, const std::string& contested, const Listed& after) {
    const auto is_theirs = [](const auto& entry) { return entry.second && entry.second->starts_with(kTheirs); };
    // The call that was under way comes after the other mount's.
    const auto pending = Call(calls_).kind;
    if (pending != Call::Kind::rename && pending != Call::Kind::write && std::ranges::none_of(after, is_theirs))
      wrong("N5: a machine that came back has undone what another one wrote");
    const bool has_lost_contents = before.at(contested) == "" && lost_ == 1 && !Call(calls_).closes_late();
    if (pending == Call::Kind::rename && has_lost_contents && before.contains("current") &&
        after.at("current") != before.at("current"))
      wrong("N4: a file that has lost its contents has replaced a whole one");
  }

  Listed read() {
    other_.wait();
    Listed found;
    other_.run([&](FileSystem& files) -> awaitable<void> {
      while (!co_await list(files, found)) co_await files.client().runtime().sleep(300ms);
    });
    return found;
  }

  awaitable<Result<void>> list(FileSystem& files, Listed& found) const {
    found.clear();
    CO_TRY(auto entries, co_await files.read_directory(dir_, 0, 100, false));
    for (const auto& entry : entries) {
      if (entry.name == "old") continue;
      found[entry.name] = std::nullopt;
      if (entry.type != wire::FILE_REGULAR) continue;
      CO_TRY(found[entry.name], co_await contents_of(files, entry.ino));
    }
    co_return Result<void>();
  }

  void judge(const Listed& found) {
    Listed tree;
    std::optional<std::uint64_t> last;
    // The call that was under way may have happened, too.
    for (std::uint64_t call = 0; call <= calls_ + 1; ++call) {
      if (tree == found) last = call;
      Call(call).apply(tree);
    }
    if (!last)
      return wrong(fmt::format("N1: {} entries are as they never were after any of {} calls", found.size(), calls_));
    if (*last < seen_) wrong(fmt::format("N2: {} calls were seen, and only {} are left", seen_, *last));
    if (*last < synced_) wrong(fmt::format("N3: {} calls were synced, and only {} are left", synced_, *last));
    seen_ = *last;
    lost_ = calls_ - std::min(*last, calls_);
  }

  void wrong(const std::string& what) { ring_.violation(name_ + ": " + what); }

  RingWorld& ring_;
  World& world_;
  Rng& rng_;
  const std::string name_;
  Ino dir_ = 0;
  Handle handle_ = 0;
  std::uint64_t calls_ = 0;  ///< That were answered. Of these:
  std::uint64_t synced_ = 0, seen_ = 0, lost_ = 0;
  bool struck_ = false;
  bool away_ = false;  ///< The program begins no further call.
  Visitor worker_, other_;
};
}  // namespace

ScenarioReport run_beginnings(const ScenarioOptions& options) {
  auto rng = Rng::derived(options.seed, "beginnings");
  RingWorld ring({.seed = options.seed, .arc_bits = 2});
  found_calmly(ring, options.nodes.value_or(3));
  std::uint64_t calls = 0, lost = 0;
  for (const auto* name : {"first", "second", "third"}) {
    Life life(ring, rng, name);
    life.run();
    calls += life.calls();
    lost += life.lost();
  }
  auto report = report_of(ring);
  report.numbers["calls"] = calls;
  report.numbers["calls lost"] = lost;
  return report;
}

}  // namespace chordfs
