// The scenario "snapshots" (R6 and R7 of tests/sim/INVARIANTS.md): snapshots are taken and removed while nodes fail,
// and while programs on two mounts do three things in directories of different arcs:
// - They count, by turns, in the times of files. Each begins when the other is answered, and the ring hears nothing of
//   that order. A snapshot must show numbers that follow one another.
// - One moves a token from directory to directory. A snapshot has it once.
// - One writes files anew, removes them, and moves them out of the directory.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <vector>

#include "proto/snapshots/catalog.h"
#include "proto/wire/settings.h"
#include "tools/sim/load/books.h"
#include "tools/sim/scenarios/stage.h"

namespace chordfs {

namespace {
constexpr std::size_t kPlaces = 4, kKeptMax = 4;

class SnapshotsScenario {
 public:
  explicit SnapshotsScenario(const ScenarioOptions& options) : stage_(options, "snapshots") {}

  ScenarioReport run() {
    stage_.calmly([this](FileSystem& files) { return prepare(files); });
    {
      Visitor one(stage_.ring()), other(stage_.ring()), admin(stage_.ring());
      one.begin([this](FileSystem& files) { return count(files, 0); });
      other.begin([this](FileSystem& files) { return count(files, 1); });
      one.begin([this](FileSystem& files) { return move_token(files); });
      other.begin([this](FileSystem& files) { return rewrite(files); });
      admin.begin([this](FileSystem& files) { return take_and_remove(files); });
      stage_.bear_faults(20s);
      for (auto* visitor : {&one, &other, &admin}) {
        visitor->wait();
        visitor->unmount();
      }
    }
    stage_.ring().world().run_for(12s);  // For the arcs to be trimmed, and what was removed to be purged.
    stage_.calmly([this](FileSystem& files) { return read_again_and_remove(files); });
    stage_.clear_away();
    if (judged_ == 0) stage_.ring().violation("no snapshot was judged: the run says nothing");
    auto report = report_of(stage_.ring());
    report.numbers["snapshots judged"] = judged_;
    report.numbers["counted to"] = static_cast<std::uint64_t>(counted_);
    return report;
  }

 private:
  struct Seen {
    std::int64_t mtime = 0;
    std::string contents;
    friend bool operator==(const Seen&, const Seen&) = default;
  };
  using Picture = std::map<std::pair<std::string, std::string>, Seen>;  ///< By directory and name.

  awaitable<Result<void>> prepare(FileSystem& files) {
    CO_TRY(const auto top, co_await files.make(kRootIno, "top", kNewDirectory, {}));
    top_ = top.ino();
    // What is made in the root lies in any arc.
    for (std::size_t i = 0; i < kPlaces; ++i) {
      const auto name = std::to_string(i);
      CO_TRY(const auto dir, co_await files.make(kRootIno, name, kNewDirectory, {}));
      dirs_[i] = dir.ino();
      CO_TRY_VOID(co_await files.rename(kRootIno, name, top_, name, Rename::plain));
      CO_TRY(counters_[i], co_await make_file(files, dirs_[i], "counter", 1, 'c'));
      CO_TRY_VOID(co_await files.set_attributes(counters_[i], {.mtime = ++counted_}));
    }
    CO_TRY_VOID(co_await make_file(files, dirs_[0], "token", 1, 't'));
    co_return Result<void>();
  }

  awaitable<void> count(FileSystem& files, int whose) {
    while (!stage_.is_over()) {
      const auto next = counted_ + 1;
      if (next % 2 != whose || !taking_)
        co_await files.client().runtime().sleep(taking_ ? 1ms : 10ms);
      else if (co_await files.set_attributes(counters_[(next - 1) % kPlaces], {.mtime = next}))
        counted_ = next;
    }
  }

  awaitable<void> move_token(FileSystem& files) {
    for (std::size_t at = 0; !stage_.is_over(); at = (at + 1) % kPlaces) {
      std::ignore = co_await files.rename(dirs_[at], "token", dirs_[(at + 1) % kPlaces], "token", Rename::plain);
      do {
        co_await files.client().runtime().sleep(taking_ ? 1ms : 50ms);
      } while (is_token_paused_);
    }
  }

  awaitable<void> rewrite(FileSystem& files) {
    auto& rng = stage_.rng();
    for (char byte = 0; !stage_.is_over(); co_await files.client().runtime().sleep(rng.between({}, 400ms))) {
      const auto dir = dirs_[rng.below(kPlaces)];
      const auto name = fmt::format("data{}", rng.below(3));
      const auto size = rng.chance(0.5) ? rng.below(5000) + 1 : 30'000;
      const auto there = co_await files.lookup(dir, name);
      if (!there) {
        std::ignore = co_await make_file(files, dir, name, size, ++byte);
      } else if (rng.chance(0.2)) {
        std::ignore = co_await files.rename(dir, name, kRootIno, name, Rename::plain);
      } else if (rng.chance(0.2)) {
        std::ignore = co_await files.unlink(dir, name);
      } else if (const auto opened = co_await files.open(there->ino())) {
        if (rng.chance(0.3)) std::ignore = co_await files.set_attributes(there->ino(), {.size = 0});
        std::ignore = co_await files.write(opened->handle, 0, Bytes::take(std::string(size, ++byte)));
        co_await files.release(opened->handle);
      }
    }
  }

  awaitable<Result<Picture>> read(FileSystem& files, std::string name) {
    CO_TRY(const auto list, co_await files.lookup(top_, std::string(kSnapshotsName)));
    CO_TRY(const auto top, co_await files.lookup(list.ino(), std::move(name)));
    Picture picture;
    for (std::size_t i = 0; i < kPlaces; ++i) {
      CO_TRY(const auto dir, co_await files.lookup(top.ino(), std::to_string(i)));
      for (std::uint64_t cookie = 0;;) {
        CO_TRY(const auto entries, co_await files.read_directory(dir.ino(), cookie, 3, i % 2 == 0));
        if (entries.empty()) break;
        cookie = entries.back().cookie;
        for (const auto& entry : entries) {
          CO_TRY(const auto attr, co_await files.lookup(dir.ino(), entry.name));
          CO_TRY(auto contents, co_await contents_of(files, attr.ino()));
          picture[{std::to_string(i), entry.name}] = {attr.mtime(), std::move(contents)};
        }
      }
    }
    co_return picture;
  }

  void judge(const Picture& picture, std::int64_t counted_before) {
    ++judged_;
    std::vector<std::int64_t> numbers;
    int tokens = 0;
    for (const auto& [place, seen] : picture) {
      if (place.second == "counter") numbers.push_back(seen.mtime);
      tokens += place.second == "token";
    }
    std::ranges::sort(numbers);
    if (numbers.size() != kPlaces || numbers.back() - numbers.front() >= std::ssize(numbers) ||
        numbers.back() < counted_before || tokens != 1)
      stage_.ring().violation(fmt::format("R6: a snapshot that was asked for at {} has the numbers {}, and {} tokens",
                                          counted_before, fmt::join(numbers, " "), tokens));
  }

  /// Mostly, other nodes reach one node late, so it cuts long after them: with a latency above 200 ms, after their
  /// gates have timed out. Mounts and one follower reach it in time, so programs go on counting there until it cuts.
  void choose_a_far_node() {
    auto& rng = stage_.rng();
    if (!rng.chance(0.8)) return;
    // A slow move of the token would fail the first attempt, and later ones have longer timeouts.
    is_token_paused_ = rng.chance(0.5);
    const auto late = is_token_paused_ ? rng.between(220ms, 380ms) : rng.between(20ms, 220ms);
    auto nodes = stage_.ring().members();
    const auto* far = nodes[rng.below(nodes.size())];
    std::erase(nodes, far);
    if (!nodes.empty() && rng.chance(0.8))
      nodes.erase(nodes.begin() + static_cast<std::ptrdiff_t>(rng.below(nodes.size())));
    stage_.ring().world().network().options().latency = [nodes, far, late](const SimHost& from, const SimHost& to) {
      return &to == far && std::ranges::count(nodes, &from) > 0 ? late : Duration();
    };
  }

  /// Until arc 0's leader has taken it. An error: it may be taken all the same.
  awaitable<Result<void>> take(FileSystem& files, std::string name) {
    taking_ = true;
    choose_a_far_node();
    const AtEnd taken([this] {
      taking_ = is_token_paused_ = false;
      stage_.ring().world().network().options().latency = nullptr;
    });
    CO_TRY_VOID(co_await take_snapshot(ring_client_of(files), top_, std::move(name)));
    co_return Result<void>();
  }

  /// Also removes those that are not taken yet.
  awaitable<Result<void>> remove_but_kept(FileSystem& files) {
    wire::SnapshotQuery query;
    query.mutable_list();
    do {
      CO_TRY(const auto page, co_await query_snapshots(files.client(), query));
      for (const auto& snapshot : page.snapshots())
        if (!kept_.contains(snapshot.name())) CO_TRY_VOID(co_await remove_snapshot(ring_client_of(files), snapshot));
      query.mutable_list()->set_from(page.next());
    } while (!query.list().from().empty());
    co_return Result<void>();
  }

  awaitable<void> take_and_remove(FileSystem& files) {
    auto& rng = stage_.rng();
    for (int number = 0; !stage_.is_over(); co_await files.client().runtime().sleep(rng.between({}, 300ms))) {
      const auto name = fmt::format("s{}", ++number);
      const auto counted_before = counted_;
      if (!co_await take(files, name)) continue;
      const auto picture = co_await read(files, name);
      if (removed_meanwhile(picture.code()))
        stage_.ring().violation("R6, R7: a snapshot lacks something: " + picture.error().text());
      if (!picture) continue;
      judge(*picture, counted_before);
      kept_[name] = *picture;
      if (const auto wrong = co_await check_diff(files.client(), top_, rng.next()); wrong && !wrong->empty())
        stage_.ring().violation(*wrong);
      if (kept_.size() <= kKeptMax) continue;
      kept_.erase(std::next(kept_.begin(), static_cast<std::ptrdiff_t>(rng.below(kept_.size()))));
      std::ignore = co_await remove_but_kept(files);
    }
  }

  awaitable<Result<void>> read_again_and_remove(FileSystem& files) {
    for (const auto& [name, first] : std::exchange(kept_, {})) {
      const auto again = co_await read(files, name);
      if (!again || *again != first)
        stage_.ring().violation(fmt::format("R7: snapshot {} is not as it was: {}", name, name_of(again.code())));
    }
    CO_TRY_VOID(co_await remove_but_kept(files));
    for (;; co_await files.client().runtime().sleep(100ms)) {
      CO_TRY(const auto settings, co_await read_settings(files.client()));
      if (const auto totals = snapshot_totals(settings); totals.count() + totals.to_unmark() == 0)
        co_return Result<void>();
    }
  }

  Stage stage_;
  Ino top_ = 0;
  std::array<Ino, kPlaces> dirs_{}, counters_{};
  std::int64_t counted_ = 0;  ///< The last number that was answered.
  bool taking_ = false;       ///< Programs are fastest while it matters.
  bool is_token_paused_ = false;
  std::map<std::string, Picture> kept_;
  std::uint64_t judged_ = 0;
};
}  // namespace

ScenarioReport run_snapshots(const ScenarioOptions& options) {
  return SnapshotsScenario(options).run();
}

}  // namespace chordfs
