#include "tools/sim/scenarios/stage.h"

#include <fmt/format.h>

#include "tools/sim/load/books.h"
#include "tools/sim/world/chaos.h"

namespace chordfs {

namespace {
constexpr Duration kWholeWithin = 120s;
/// Sessions expire, orphans wait for their purge, and arcs are trimmed.
constexpr Duration kClearWithin = 60s;
}  // namespace

Stage::Stage(const ScenarioOptions& options, std::string_view name)
    : seed_(options.seed),
      rng_(Rng::derived(options.seed, name)),
      ring_({.seed = options.seed, .arc_bits = 3, .entries_max = entries_max(options.seed)}) {
  found_calmly(ring_, options.nodes.value_or(3 + rng_.below(2)));
}

void Stage::bear_faults(Duration duration) {
  using enum FaultKind;
  ChaosOptions options{.duration = duration, .lasts_max = 3s, .pause_max = 3s};
  options.per_minute = {{crash, 6},   {power_off, 3}, {power_loss, 0.5}, {pause, 4},
                        {isolate, 4}, {weather, 6},   {echo, 2}};
  ChaosRules rules;
  rules.victims = [this] { return ring_.members(); };
  rules.restart = [this](SimHost& host) { ring_.restart(ring_.index_of(host)); };
  Chaos chaos(ring_.world(), options, plan_chaos(options, seed_), std::move(rules));
  chaos.start();
  ring_.world().run_for(duration);
  chaos.calm();
  over_ = true;
  if (auto wrong = ring_.settle(kWholeWithin); !wrong.empty()) ring_.violation("does not settle: " + wrong);
}

void Stage::calmly(Work work) {
  Visitor visitor(ring_);
  visitor.run([&](FileSystem& files) -> awaitable<void> {
    if (const auto done = co_await work(files); !done) ring_.violation("on a calm ring: " + done.error().text());
  });
  visitor.unmount();
}

awaitable<Result<std::string>> Stage::left_over(Client& client) {
  wire::Query query;
  query.mutable_arc_usage();
  CO_TRY(const auto arcs, co_await ask_all_arcs(client, std::move(query)));
  std::string left;
  for (ArcNumber arc = 0; arc < arcs.size(); ++arc) {
    left += still_kept(arcs[arc]);
    if (arcs[arc].inodes() != (arc == 0 ? 1 : 0)) left += fmt::format(" R2: {} inodes", arcs[arc].inodes());
  }
  CO_TRY(const auto removed, co_await list_removed(client, kRootIno));
  if (!removed.empty()) left += " R2: removed names";
  for (const auto index : ring_.serving_nodes())
    for (const auto* blocks = ring_.node(index)->blocks(); const auto table : blocks->tables())
      if (!blocks->usage(table).is_empty()) left += fmt::format(" R2, R8: blocks on node {}", index);
  co_return left;
}

void Stage::clear_away() {
  calmly([this](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto tree, co_await walk_tree(files));
    CO_TRY(auto sums, co_await wrong_sums(files.client(), tree));
    for (auto& wrong : sums) ring_.violation(std::move(wrong));
    CO_TRY_VOID(co_await remove_below(files, kRootIno));
    CO_TRY_VOID(co_await empty_trash(ring_client_of(files)));
    auto& runtime = files.client().runtime();
    for (const auto until = runtime.now() + kClearWithin;; co_await runtime.sleep(2s)) {
      CO_TRY(const auto left, co_await left_over(files.client()));
      if (left.empty()) co_return Result<void>();
      if (runtime.now() >= until) co_return Error{Errc::busy, "left after everything was removed:" + left};
    }
  });
}

RingClient& ring_client_of(FileSystem& files) {
  return dynamic_cast<RingClient&>(files.client());
}

awaitable<Result<Ino>> make_file(FileSystem& files, Ino dir, std::string name, std::size_t size, char byte) {
  CO_TRY(const auto opened, co_await files.create(dir, std::move(name), {.mode = 0644}, {}));
  auto done = co_await files.write(opened.handle, 0, Bytes::take(std::string(size, byte)));
  if (done) done = co_await files.sync(opened.handle, opened.attr.ino());
  co_await files.release(opened.handle);
  CO_TRY_VOID(std::move(done));
  co_return opened.attr.ino();
}

}  // namespace chordfs
