// The scenario "existing" holds N1, N2, N3 and N5 of tests/sim/INVARIANTS.md in a tree that an earlier mount has made.
// A program changes the tree at random. A second mount reads files and changes their owners by inode number, as a file
// handle does, while leaders change. Then the program's machine dies or is cut off, and the ring must have the tree as
// it was after one of the program's calls.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "tools/sim/load/books.h"
#include "tools/sim/load/visitor.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/rng.h"

namespace chordfs {

namespace {

/// This is a tree without inode numbers, which a call learns only from its answer. Each path has a description.
using Picture = std::map<std::string, std::string>;

std::string describe(std::uint32_t mode, std::uint32_t links, std::string_view contents) {
  return fmt::format("{:o} {} {} {:x}", mode, links, contents.size(), crc32c(contents));
}

/// The Model is what the program expects of the tree.
struct Model {
  struct Node {
    Ino ino = 0;
    bool is_directory = false;
    std::uint32_t mode = 0, links = 1;
    std::string contents = {};
  };
  /// A name is the index of its directory's node, and the entry.
  using Name = std::pair<std::size_t, std::string>;

  void draw(std::size_t dir, const std::string& path, Picture& picture) const {
    for (auto one = names.lower_bound({dir, ""}); one != names.end() && one->first.first == dir; ++one) {
      const auto& node = nodes[one->second];
      picture[path + one->first.second] = describe(node.mode, node.is_directory ? 0 : node.links, node.contents);
      if (node.is_directory) draw(one->second, path + one->first.second + "/", picture);
    }
  }
  bool is_empty(std::size_t dir) const {
    const auto first = names.lower_bound({dir, ""});
    return first == names.end() || first->first.first != dir;
  }

  std::vector<Node> nodes;
  std::map<Name, std::size_t> names;
};

class Existing {
 public:
  Existing(RingWorld& ring, Rng& rng) : ring_(ring), world_(ring.world()), rng_(rng) {}

  void run() {
    {
      Visitor earlier(ring_, 1.0, "worker");
      earlier.run([this](FileSystem& files) { return plant(files); });
      earlier.unmount();
    }
    synced_ = answered_;
    Visitor worker(ring_, rng_.chance(0.5) ? 0.8 : 1.25, "worker");
    Visitor other(ring_);
    // The leases of this listing keep the files out of the grants, so that they are loaded on demand.
    if (rng_.chance(0.7)) other.run([this](FileSystem& files) { return read_tree(files); });
    worker.begin([this](FileSystem& files) { return work(files); });
    if (rng_.chance(0.7)) other.begin([this](FileSystem& files) { return watch(files); });
    world_.run_for(rng_.between(100ms, 600ms));
    if (rng_.chance(0.3)) change_leaders();
    watching_ = false;
    other.wait();
    world_.run_for(rng_.between({}, 100ms));
    strike(worker, other);
  }
  std::uint64_t calls() const { return answered_; }
  std::uint64_t lost() const { return lost_; }

 private:
  void change_leaders() {
    const auto victim = rng_.below(ring_.node_count());
    ring_.host(victim).crash();
    world_.run_for(rng_.between({}, 1500ms));
    ring_.restart(victim);
    world_.run_for(rng_.between(200ms, 1s));
  }

  void strike(Visitor& worker, Visitor& other) {
    const auto read = [&] {
      // The first pass ends the delegations, and a request that was in flight may be applied in the middle of it.
      for (int pass = 0; pass < 2; ++pass) other.run([this](FileSystem& files) { return read_tree(files); });
      return found_;
    };
    struck_ = true;
    if (rng_.chance(0.5)) {
      worker.die();
      return judge(read());
    }
    worker.cut_off();
    world_.run_for(rng_.between({}, 100ms));
    working_ = false;
    judge(read());
    world_.network().heal();
    worker.wait();
    worker.unmount();
    judge(read());
    if (lost_ > 0)
      wrong(fmt::format("N5: a machine that came back has lost {} calls, although nobody changed their files", lost_));
  }

  void judge(const Picture& found) {
    const auto last = std::find(history_.rbegin(), history_.rend(), found);
    if (last == history_.rend())
      return wrong(fmt::format("N1: {} names are as they never were after any of {} calls", found.size(), answered_));
    const auto kept = static_cast<std::uint64_t>(history_.rend() - last);
    if (kept < synced_) wrong(fmt::format("N3: {} calls were synced or seen, and only {} are left", synced_, kept));
    synced_ = kept;
    lost_ = answered_ - std::min(kept, answered_);
  }

  // ---- The program ----

  /// Records the model as the result of the call that is about to be made.
  void expect() { model_.draw(0, "", history_.emplace_back()); }
  void note_answer() { answered_ = history_.size(); }
  std::string new_contents() {
    // These sizes are inline, inline in a record of their own, loose, and in a block.
    constexpr std::array kSizes{40, 2'000, 9'000, 30'000};
    return fmt::format("{:.<{}}", history_.size(), kSizes.at(rng_.below(kSizes.size())));
  }

  awaitable<void> plant(FileSystem& files) {
    const auto top = co_await files.make(kRootIno, "top", kNewDirectory, {});
    if (!top) co_return wrong("the tree cannot be made");
    model_.nodes.push_back({top->ino(), true});
    for (int i = 0; i < 40; ++i) {
      const auto made = i < 3 || i % 10 == 0 ? co_await make_directory(files) : co_await create(files);
      if (!made) wrong("the tree cannot be made");
    }
  }

  awaitable<void> work(FileSystem& files) {
    auto& runtime = files.client().runtime();
    while (working_) {
      auto done = co_await change(files);
      if (done && rng_.chance(0.02)) {
        const auto calls = answered_;
        done = co_await files.sync_directory(model_.nodes[0].ino);
        if (done && !struck_) synced_ = std::max(synced_, calls);
      }
      if (!done && !struck_) wrong("a call fails: " + done.error().text());
      if (!done) co_return;
      co_await runtime.sleep(rng_.between({}, 1ms));
    }
  }

  /// Most changes are in the first few directories, so that delegations last.
  Model::Name new_name() {
    std::vector<std::size_t> dirs{0};
    for (const auto& [name, node] : model_.names)
      if (model_.nodes[node].is_directory) dirs.push_back(node);
    std::ranges::sort(dirs);
    const auto among = rng_.chance(0.9) ? std::min<std::size_t>(dirs.size(), 3) : dirs.size();
    return {dirs[rng_.below(among)], fmt::format("name{}", history_.size())};
  }
  std::pair<Model::Name, std::size_t> any_name() {
    return *std::next(model_.names.begin(), static_cast<std::ptrdiff_t>(rng_.below(model_.names.size())));
  }
  Ino dir_of(const Model::Name& name) const { return model_.nodes[name.first].ino; }

  awaitable<Result<void>> change(FileSystem& files) {
    const auto [name, index] = any_name();
    CO_TRY(const auto found, co_await files.lookup(dir_of(name), name.second));
    const auto& node = model_.nodes[index];
    if (!struck_ && (found.ino() != node.ino || found.mode() != node.mode ||
                     found.size() * !node.is_directory != node.contents.size()))
      wrong(fmt::format("N2: the mount shows inode {:x} without a change of its own", node.ino));
    const auto kind = rng_.below(20);
    if (kind < 3 || model_.names.size() < 10) co_return co_await create(files);
    if (kind < 4) co_return co_await make_directory(files);
    if (kind < 8 && model_.is_empty(index)) co_return co_await remove(files, name, index);
    if (kind < 12) co_return co_await change_mode(files, index);
    if (node.is_directory) co_return co_await list(files, index);
    if (kind < 15) co_return co_await rename(files, name, index);
    if (kind < 18) co_return co_await rewrite(files, index, kind < 17);
    if (kind == 18 && rng_.chance(0.3)) co_return co_await link(files, index);
    co_return co_await check(files, index);
  }

  /// A listing amid changes makes the mount acquire delegations ahead of the program.
  awaitable<Result<void>> list(FileSystem& files, std::size_t index) {
    std::map<std::string, Ino> found, expected;
    for (std::uint64_t cookie = 0;;) {
      CO_TRY(const auto page, co_await files.read_directory(model_.nodes[index].ino, cookie, 25, true));
      if (page.empty()) break;
      for (const auto& entry : page) found[entry.name] = entry.ino;
      cookie = page.back().cookie;
    }
    for (const auto& [name, node] : model_.names)
      if (name.first == index) expected[name.second] = model_.nodes[node].ino;
    if (!struck_ && found != expected)
      wrong(fmt::format("N2: the listing of inode {:x} lacks a change of its own mount", model_.nodes[index].ino));
    co_return Result<void>();
  }

  awaitable<Result<void>> make_directory(FileSystem& files) {
    const auto name = new_name();
    model_.names[name] = model_.nodes.size();
    model_.nodes.push_back({.is_directory = true});
    expect();
    CO_TRY(const auto made, co_await files.make(dir_of(name), name.second, {.type = wire::FILE_DIRECTORY}, {}));
    model_.nodes.back().ino = made.ino();
    note_answer();
    co_return Result<void>();
  }

  awaitable<Result<void>> create(FileSystem& files) {
    const auto name = new_name();
    const auto index = model_.names[name] = model_.nodes.size();
    model_.nodes.emplace_back();
    expect();
    CO_TRY(const auto opened, co_await files.create(dir_of(name), name.second, {}, {}));
    model_.nodes[index].ino = opened.attr.ino();
    note_answer();
    co_return co_await write(files, opened.handle, index);
  }

  awaitable<Result<void>> write(FileSystem& files, Handle handle, std::size_t index) {
    const auto bytes = new_contents();
    model_.nodes[index].contents.replace(0, bytes.size(), bytes);
    expect();
    CO_TRY_VOID(co_await write_and_close(files, handle, bytes));
    note_answer();
    co_return Result<void>();
  }

  awaitable<Result<void>> rewrite(FileSystem& files, std::size_t index, bool truncates) {
    const auto ino = model_.nodes[index].ino;
    CO_TRY(const auto opened, co_await files.open(ino));
    if (truncates) {
      model_.nodes[index].contents.clear();
      expect();
      CO_TRY_VOID(co_await files.set_attributes(ino, {.size = 0, .goes_on = true}));
      note_answer();
    }
    co_return co_await write(files, opened.handle, index);
  }

  /// Modes only grow, so that the other mount can tell an old one.
  awaitable<Result<void>> change_mode(FileSystem& files, std::size_t index) {
    auto& node = model_.nodes[index];
    const auto ino = node.ino;
    const auto mode = ++node.mode;
    expect();
    CO_TRY_VOID(co_await files.set_attributes(ino, {.mode = mode}));
    note_answer();
    modes_[ino] = {mode, answered_};
    last_chmod_ = ino;
    co_return Result<void>();
  }

  awaitable<Result<void>> remove(FileSystem& files, Model::Name name, std::size_t index) {
    const auto type = model_.nodes[index].is_directory ? wire::FILE_DIRECTORY : wire::FILE_REGULAR;
    --model_.nodes[index].links;
    model_.names.erase(name);
    expect();
    CO_TRY_VOID(co_await remove_entry(files, dir_of(name), name.second, type));
    note_answer();
    co_return Result<void>();
  }

  awaitable<Result<void>> rename(FileSystem& files, Model::Name from, std::size_t index) {
    auto [to, replaced] = any_name();
    if (rng_.chance(0.7) || replaced == index || model_.nodes[replaced].is_directory)
      to = new_name();
    else
      --model_.nodes[replaced].links;
    model_.names.erase(from);
    model_.names[to] = index;
    expect();
    CO_TRY_VOID(co_await files.rename(dir_of(from), from.second, dir_of(to), to.second, Rename::plain));
    note_answer();
    co_return Result<void>();
  }

  awaitable<Result<void>> link(FileSystem& files, std::size_t index) {
    const auto name = new_name();
    model_.names[name] = index;
    ++model_.nodes[index].links;
    expect();
    CO_TRY_VOID(co_await files.link(model_.nodes[index].ino, dir_of(name), name.second));
    note_answer();
    co_return Result<void>();
  }

  awaitable<Result<void>> check(FileSystem& files, std::size_t index) {
    const auto ino = model_.nodes[index].ino;
    const auto owner = owners_[ino];
    CO_TRY(const auto attr, co_await files.get_attributes(ino));
    CO_TRY(const auto contents, co_await contents_of(files, ino));
    if (struck_) co_return Result<void>();
    if (attr.uid() < owner) wrong(fmt::format("N2: the holder shows inode {:x} with its former owner", ino));
    if (contents != model_.nodes[index].contents) wrong(fmt::format("N2: inode {:x} reads back otherwise", ino));
    co_return Result<void>();
  }

  // ---- The other mount ----

  awaitable<void> watch(FileSystem& files) {
    // A mount that looks often and reads only what the program has just changed relies on its leases alone.
    const bool follows = rng_.chance(0.3);
    const auto pause_max = follows ? 1ms : rng_.chance(0.5) ? 10ms : 100ms;
    for (; watching_; co_await files.client().runtime().sleep(rng_.between({}, pause_max))) {
      auto node = model_.nodes[any_name().second];
      if (follows) node.ino = std::exchange(last_chmod_, 0);
      if (node.ino == 0) continue;
      const auto [mode, calls] = modes_[node.ino];
      const bool changes = !follows && !node.is_directory && rng_.chance(0.3);
      const auto owner = owners_[node.ino] + 1;
      const auto attr =
          changes ? co_await files.set_attributes(node.ino, {.uid = owner}) : co_await files.get_attributes(node.ino);
      if (!attr) continue;
      if (changes) owners_[node.ino] = owner;
      if (attr->mode() < mode) wrong(fmt::format("N2: another mount shows inode {:x} with its former mode", node.ino));
      synced_ = std::max(synced_, calls);
    }
  }

  awaitable<void> read_tree(FileSystem& files) {
    for (int attempt = 0;; ++attempt) {
      found_.clear();
      const auto done = co_await read_directory(files, model_.nodes[0].ino, "");
      if (done) co_return;
      if (attempt == 20) co_return wrong("N1: the tree cannot be read: " + done.error().text());
      co_await files.client().runtime().sleep(300ms);
    }
  }

  awaitable<Result<void>> read_directory(FileSystem& files, Ino dir, std::string path) {
    for (std::uint64_t cookie = 0;;) {
      CO_TRY(const auto entries, co_await files.read_directory(dir, cookie, 1000, true));
      if (entries.empty()) co_return Result<void>();
      cookie = entries.back().cookie;
      for (const auto& entry : entries) {
        CO_TRY(const auto attr, co_await files.get_attributes(entry.ino));
        if (entry.type == wire::FILE_DIRECTORY) {
          found_[path + entry.name] = describe(attr.mode(), 0, "");
          CO_TRY_VOID(co_await read_directory(files, entry.ino, path + entry.name + "/"));
          continue;
        }
        CO_TRY(const auto contents, co_await contents_of(files, entry.ino));
        found_[path + entry.name] = describe(attr.mode(), attr.nlink(), contents);
      }
    }
  }

  void wrong(const std::string& what) { ring_.violation(what); }

  RingWorld& ring_;
  World& world_;
  Rng& rng_;
  Model model_;
  std::vector<Picture> history_;  ///< This has the tree after each call, including the one that is under way.
  Picture found_;
  /// Each inode has its last acknowledged mode here, and the number of the call that set it.
  std::map<Ino, std::pair<std::uint32_t, std::uint64_t>> modes_;
  std::map<Ino, std::uint32_t> owners_;
  Ino last_chmod_ = 0;
  std::uint64_t answered_ = 0, synced_ = 0, lost_ = 0;
  bool working_ = true, watching_ = true, struck_ = false;
};

}  // namespace

ScenarioReport run_existing(const ScenarioOptions& options) {
  auto rng = Rng::derived(options.seed, "existing");
  RingWorld ring({.seed = options.seed, .arc_bits = 2});
  found_calmly(ring, options.nodes.value_or(3));
  Existing existing(ring, rng);
  existing.run();
  auto report = report_of(ring);
  report.numbers["calls"] = existing.calls();
  report.numbers["calls lost"] = existing.lost();
  return report;
}

}  // namespace chordfs
