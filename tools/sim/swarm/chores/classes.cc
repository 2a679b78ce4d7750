#include "tools/sim/swarm/chores/classes.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "proto/client/whole_ring.h"

namespace chordfs::swarm {

namespace {
constexpr ClassNumber kSwarmClassesMax = 4;
constexpr Duration kTagTimeout = 10s;
constexpr std::array kSwarmTags{kSsdTag, kHddTag, kAllDisks};

/// The ring may lack the disks or the nodes for a change, and an ageing may close a cycle.
Result<void> unless_refused(Result<void> done) {
  const auto code = done.code();
  return code == Errc::invalid || code == Errc::not_found || code == Errc::not_permitted ? Result<void>() : done;
}

std::size_t nodes_needed(const wire::StorageClass& one) {
  return std::max<std::size_t>(one.replicas(), Layout::from_number(one.layout()).value_or(Layout()).width());
}
}  // namespace

Classes::Classes(Run& run, Administrator& administrator, BlockOracle& blocks)
    : run_(run),
      ring_(run.ring),
      administrator_(administrator),
      blocks_(blocks),
      rng_(Rng::derived(run.config.ring.seed, "swarm classes")) {}

void Classes::power_off() {
  stop();
  for (auto& command : commands_) command.power_off();
}

awaitable<Result<void>> Classes::in_command(Work work, Duration killed_after) {
  // The only address may be that of another ring for now.
  if (ring_.endpoints().empty()) co_return Result<void>();
  auto& command = commands_.emplace_back(ring_, MountOptions{.name = "class", .timeout = administrator_.timeout()});
  if (killed_after > 0s && may_kill()) ring_.world().after(killed_after, [&command] { command.power_off(); });
  const auto done = co_await command.call(
      [&](FileSystem& files, CallNumber) { return work(dynamic_cast<RingClient&>(files.client()), files); });
  if (command.has_ended()) co_return Result<void>();
  std::ignore = co_await command.unmount();
  co_return done;
}

awaitable<Result<void>> Classes::prepare() {
  if (!administrator_.has(feature::kStorageClasses)) co_return Result<void>();
  CO_TRY_VOID(co_await define(draw_change(true)));
  co_return co_await set_and_apply(run_.top);
}

void Classes::start() {
  is_running_ = run_.config.has_classes;
  if (is_running_ && !std::exchange(is_busy_, true)) ring_.world().spawn("classes", work());
}

awaitable<void> Classes::work() {
  while (is_running_) {
    const auto begun = run_.model.now();
    // A look at the ring asks each node.
    if (const auto done = co_await step(); !done && !run_.config.has_one_node_down())
      run_.model.check_command_error("chordfs class", begun, done.error());
    co_await ring_.world().runtime().sleep(rng_.between(100ms, 1s));
  }
  is_busy_ = false;
}

awaitable<Result<void>> Classes::step() {
  if (!administrator_.has(feature::kStorageClasses)) co_return Result<void>();
  const auto choice = rng_.below(10);
  const auto classes = count_classes(ring_.classes());
  if (classes == 1 || choice == 0) co_return co_await define(draw_change(classes < kSwarmClassesMax));
  if (choice <= 2) co_return co_await define(draw_change(false));
  if (choice == 3) co_return co_await tag_disk();
  if (choice == 4)
    co_return co_await apply({.dir = run_.top, .path = "/top", .scope = cli::ApplyRequest::Scope::ageing});
  const auto dir = choice == 5 ? pick(rng_, run_.model.live_directories())->ino : run_.top;
  co_return co_await set_and_apply(dir);
}

// ---- Definitions and tags ----

cli::ClassChange Classes::draw_change(bool creates) {
  const auto classes = ring_.classes();
  const auto any_class = [&](ClassNumber first) {
    return class_name(classes, first + static_cast<ClassNumber>(rng_.below(count_classes(classes) - first)));
  };
  cli::ClassChange change{.subject = creates ? fmt::format("c{}", ++names_used_) : any_class(1), .creates = creates};
  if (creates || rng_.chance(0.5)) change.disks = pick(rng_, kSwarmTags);
  if (creates || rng_.chance(0.5)) {
    // No class is less redundant than the ring has been, so the oracles hold as they are.
    const auto layout = administrator_.replicas() == 1 ? Layout() : draw_layout(rng_, ring_.members().size());
    if (layout.is_coded())
      change.layout = layout;
    else
      change.replicas = administrator_.replicas();
  }
  if (rng_.chance(0.4)) {
    change.then = any_class(0);
    change.after = std::chrono::seconds(1 + rng_.below(3));
  }
  return change;
}

awaitable<Result<void>> Classes::define(cli::ClassChange change) {
  if (ring_.comes_or_goes()) co_return Result<void>();
  ring_.world().note(fmt::format("class {} gets disks '{}', {} replicas, code {}", change.subject,
                                 change.disks.value_or(""), change.replicas.value_or(0),
                                 change.layout.value_or(Layout()).text()));
  const auto layout = change.layout.value_or(Layout());
  blocks_.expect_layout(layout);
  administrator_.expect_class(layout, change.replicas.value_or(layout.is_coded() ? 3 : 0));
  co_return unless_refused(co_await in_command([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
    const auto accept = [](const Outlook&, const Outlook&) { return Result<void>(); };
    CO_TRY_VOID(co_await cli::define_class(client, change, accept));
    co_return Result<void>();
  }));
}

awaitable<Result<void>> Classes::tag_disk() {
  const auto nodes = ring_.serving_nodes();
  if (nodes.empty()) co_return Result<void>();
  const auto node = pick(rng_, nodes);
  const auto disks = ring_.node(node)->blocks()->disks().all();
  Request request;
  auto& wanted = *request.header.mutable_disk();
  wanted.set_kind(wire::DiskRequest::TAG);
  wanted.set_path(pick(rng_, disks)->record().path());
  wanted.set_tag(std::string(rng_.chance(0.5) ? kSsdTag : kHddTag));
  ring_.world().note(fmt::format("disk {} of node {} gets the tag {}", wanted.path(), node, wanted.tag()));
  co_return unless_refused(co_await in_command([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
    CO_TRY_VOID(answered(co_await client.call(ring_.host(node).endpoint(), request, kTagTimeout)));
    co_return Result<void>();
  }));
}

awaitable<Result<void>> Classes::widen_short_classes() {
  const auto classes = ring_.classes();
  const auto is_short = [&](const wire::StorageClass& one) {
    return !one.tag().empty() && ring_.nodes_with_tag(one.tag()).size() < nodes_needed(one);
  };
  if (std::ranges::none_of(classes, is_short)) co_return Result<void>();
  ring_.world().note("classes with too few nodes get all disks");
  co_return co_await in_command([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await change_settings(client, [&](wire::RingSettings& settings) {
      for (auto& one : *settings.mutable_classes())
        if (is_short(one)) one.clear_tag();
      return Result<void>();
    }));
    co_return Result<void>();
  });
}

// ---- Directories ----

awaitable<Result<void>> Classes::set_and_apply(Ino dir) {
  ClassNumber number = kDefaultClass;
  const bool is_own = dir == run_.top || rng_.chance(0.8);
  const auto done = co_await in_command([&](RingClient& client, FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto classes, co_await read_classes(client));
    number = count_classes(classes) - 1;
    if (is_running_) number = static_cast<ClassNumber>(rng_.below(number + 1));
    ring_.world().note(fmt::format("directory {:x} gets class {}", dir, number));
    co_return co_await cli::set_directory_class(files, dir, number, is_own);
  });
  // The directory may be gone, or still in the journal of the mount that has made it.
  if (dir != run_.top && removed_meanwhile(done.code())) co_return Result<void>();
  CO_TRY_VOID(done);
  co_return co_await apply({.dir = run_.top, .path = "/top", .ignores_health = rng_.chance(0.3)});
}

/// A walk waits for as long as its class is degraded, so only one that will be killed may do that.
awaitable<Result<void>> Classes::apply(cli::ApplyRequest request) {
  request.ignores_health = request.ignores_health || !may_kill();
  co_return co_await in_command(
      [&](RingClient& client, FileSystem& files) -> awaitable<Result<void>> {
        CO_TRY_VOID(co_await cli::apply_classes(client, files, request));
        co_return Result<void>();
      },
      Duration(1ms) * log_uniform(rng_, 10, 4000));
}

awaitable<Result<void>> Classes::finish() {
  if (ring_.classes().empty()) co_return Result<void>();
  co_return co_await in_command([&](RingClient& client, FileSystem& files) -> awaitable<Result<void>> {
    // Ageing would go on between the two walks.
    CO_TRY_VOID(co_await change_settings(client, [](wire::RingSettings& settings) {
      for (auto& one : *settings.mutable_classes()) one.clear_after_seconds();
      return Result<void>();
    }));
    cli::ApplyRequest request{.dir = run_.top, .path = "/top", .ignores_health = true};
    CO_TRY(const auto first, co_await cli::apply_classes(client, files, request));
    if (!first.left.empty()) co_return Error{Errc::busy, first.left.front().path + ": " + first.left.front().why};
    request.is_dry_run = true;
    CO_TRY(const auto second, co_await cli::apply_classes(client, files, request));
    if (second.bytes_moved > 0)
      co_return Error{Errc::busy, fmt::format("a finished walk has left {} bytes", second.bytes_moved)};
    co_return Result<void>();
  });
}

}  // namespace chordfs::swarm
