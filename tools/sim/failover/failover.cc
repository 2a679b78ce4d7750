#include "tools/sim/failover/failover.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/settings.h"
#include "tools/sim/failover/administrator.h"
#include "tools/sim/failover/recover_program.h"
#include "tools/sim/swarm/config.h"

namespace chordfs::failover {

namespace {
using swarm::log_uniform;
using swarm::pick;

constexpr int kStepsPerSeed = 30;

RingWorldOptions ring_options(std::uint64_t seed, Rng& rng) {
  // No node is evicted while it is off, so that it comes back with old replicas.
  return {.seed = seed, .arc_bits = 1 + static_cast<int>(rng.below(2)), .evict_after = 1h};
}

class Failover {
 public:
  explicit Failover(std::uint64_t seed) : seed_(seed) {
    admin_.add_site(ring_, "A");
    admin_.add_site(ring_.add_second_ring(ring_options(seed, rng_)), "B");
  }

  void run() {
    kSessionTimeoutSeconds = std::chrono::seconds(24h).count();
    for (auto& side : sides_) set_up(side);
    if (rng_.chance(0.5))
      world_.network().options().latency = [distance = rng_.between(1ms, 30ms)](const SimHost& from,
                                                                                const SimHost& to) {
        return from.endpoint().host.starts_with("10.1.") == to.endpoint().host.starts_with("10.1.") ? Duration()
                                                                                                    : distance;
      };
    step("the first copy", converge());
    for (int i = 0; i < kStepsPerSeed && holds(); ++i) take_step();
    set_clock({});
    for (auto& side : sides_) side.site.link_rate = 0;
    if (holds()) step("M5: the last round", converge());
    for (const auto& text : sides_[1].site.ring.violations()) ring_.violation("in the second ring " + text);
  }

  RingWorld& ring() { return ring_; }
  const swarm::Counts& counts() const { return admin_.counts; }

 private:
  bool holds() const { return ring_.violations().empty(); }

  void set_up(Side& side) {
    auto& ring = side.site.ring;
    side.site.pair_with(admin_.other(side).site);
    ring.stop_watching_arcs();
    ring.found();
    for (std::size_t nodes = 3 + rng_.below(2); nodes > 1; --nodes) ring.add_node({0});
    if (const auto wrong = ring.settle(120s); !wrong.empty()) ring_.violation("does not even begin: " + wrong);
    side.site.mount();
    step("making directories", side.site.make_directories());
  }

  /// Runs the work, which must succeed, and then the checks.
  void step(std::string_view what, awaitable<Result<void>> work) {
    if (!holds()) return;
    world_.note(what);
    if (const auto done = world_.run(std::move(work), 2h); !done && holds())
      ring_.violation(fmt::format("{} fails: {}", what, done.error().text()));
  }

  void take_step() {
    auto& side = pick(rng_, sides_);
    if (const auto kind = rng_.below(100); kind < 25)
      step("M5: a round", converge());
    else if (kind < 60)
      step("a command", any_command(side));
    else if (kind < 70)
      step("M3: a switch-over", switch_over());
    else if (kind < 78)
      step("M4: a round that is watched", watched_round());
    else if (kind < 82)
      step("M2: damage", damage());
    else if (kind < 85)
      step("M4: another key", try_other_key(side));
    else if (kind < 90)
      step("M1: a burst of rounds", burst());
    else if (kind < 95)
      change_surroundings(side);
    else if (side.recoveries == 0)
      recover(side);
  }

  // ---- What happens around the mirror ----

  void set_clock(Duration error) {
    auto& ring = sides_[wrong_clock_].site.ring;
    for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.host(node).set_wall_error(error);
    clock_error_ = error;
  }

  void jump_clock() {
    admin_.count("clock jumps");
    const auto size = std::chrono::seconds(log_uniform(rng_, 1, 400'000));
    set_clock(rng_.chance(0.5) ? size : -size);
  }

  void change_surroundings(Side& side) {
    if (rng_.chance(0.4)) jump_clock();
    side.site.link_rate = rng_.chance(0.5) ? log_uniform(rng_, 50'000, 2'000'000) : 0;
    world_.run_for(rng_.between({}, 2 * admin_.every));
  }

  awaitable<Result<void>> change_tree(Side& side, std::size_t calls_max = 40) {
    co_return co_await side.site.user().call([&](FileSystem& files, CallNumber) {
      return swarm::change_randomly(files, rng_, {side.site.dir, side.site.beside}, log_uniform(rng_, 2, calls_max),
                                    side.site.damage);
    });
  }

  /// One node misses some rounds. Two others are then lost for ever, perhaps during a round.
  void recover(Side& side) {
    auto& ring = side.site.ring;
    // Two of an arc's three replicas are lost. The node that is behind has the third, or is another.
    auto nodes = ring.holders(static_cast<ArcNumber>(rng_.below(ring.map().count())));
    std::ranges::rotate(nodes, nodes.begin() + static_cast<std::ptrdiff_t>(rng_.below(nodes.size())));
    for (const auto node : ring.serving_nodes())
      if (std::ranges::count(nodes, node) == 0 && rng_.chance(0.5)) nodes[2] = node;
    step("M5: a round", converge());
    ring.host(nodes[2]).crash();
    world_.run_for(3s);
    for (auto steps = rng_.below(3); steps > 0; --steps)
      step("work without one node", rng_.chance(0.8) ? converge() : switch_over());
    if (!holds()) return;

    const auto began = world_.now();
    const auto follower = world_.run(find_secondary());
    bool is_running = follower && *follower != nullptr && rng_.chance(0.4);
    if (is_running) {
      step("changes", change_tree(admin_.other(**follower)));
      world_.spawn("round during a disaster", sync_regardless(**follower, is_running));
      world_.run_for(rng_.between({}, 300ms));
    }
    side.site.power_off_mounts();
    std::set<Endpoint> lost;
    for (const auto node : {nodes[0], nodes[1]}) {
      lost.insert(ring.host(node).endpoint());
      ring.abandon(node);
    }
    ring.restart(nodes[2]);
    world_.run_for(1s);
    step("recover", run_recover(side, lost));
    for (int added = 0; added < 2; ++added) ring.add_node({nodes[2]});
    world_.run_until([&] { return !is_running && !ring.comes_or_goes(); }, 10min);
    set_clock(clock_error_);
    side.site.mount();
    // Replicas are rebuilt meanwhile. Blocks that are lost would keep the ring from settling.
    std::ignore = ring.settle(20s);

    admin_.count("recoveries");
    ++side.recoveries;
    side.site.damage = swarm::Damage::expected;
    side.has_lost_snapshots = side.was_recovered = side.awaits_full_copy = true;
    side.keep.reset();
    for (auto& one : sides_) one.keys = one.former_keys = {};
    step("the checks after a recovery", check_after_recovery(side, began, follower.value_or(nullptr)));
  }

  awaitable<void> sync_regardless(Side& side, bool& is_running) {
    Call call{.command = Command::sync};
    co_await admin_.execute(side, call);
    is_running = false;
  }

  awaitable<Result<void>> run_recover(Side& side, std::set<Endpoint> lost) {
    // A mount would need a session, and so an arc with a majority.
    auto& runtime = world_.runtime();
    std::optional<Result<void>> outcome;
    auto& host = world_.add_host({.program = [&](Runtime& own, Transport& transport) {
      return std::make_unique<RecoverProgram>(own, transport, side.site.ring.endpoints(), lost, outcome);
    }});
    host.start();
    while (!outcome) co_await runtime.sleep(100ms);
    host.power_off();
    co_return *outcome;
  }

  awaitable<Result<void>> check_after_recovery(Side& side, Time began, Side* follower) {
    CO_TRY(const auto settings, co_await side.site.settings());
    const auto* record = find_mirror(settings, side.site.dir);
    side.differs = record != nullptr && record->verdict().differences() > 0;
    for (auto& one : sides_) CO_TRY_VOID(co_await admin_.check_history(one, began));
    if (follower != nullptr && follower != &side) follower->history.pin_since(began);
    for (auto& one : sides_) {
      CO_TRY(const auto now, co_await one.site.settings());
      // Commits from before the recovery cannot be compared with their source any more.
      const auto* mirror = find_mirror(now, one.site.dir);
      if (mirror != nullptr) one.checked_base = mirror->base().id();
      const bool is_secondary = mirror != nullptr && mirror->state() == wire::Mirror::SECONDARY;
      one.first_base = is_secondary ? std::optional(one.checked_base) : std::nullopt;
    }
    co_return Result<void>();
  }

  // ---- Commands ----

  Duration random_kill() { return std::chrono::microseconds(log_uniform(rng_, 300, 3'000'000)); }

  awaitable<Result<void>> any_command(Side& side) {
    for (auto commands = 1 + rng_.below(3); commands > 0 && holds(); --commands) {
      auto& where = rng_.chance(0.7) ? side : admin_.other(side);
      if (rng_.chance(0.5)) std::ignore = co_await change_tree(pick(rng_, sides_));
      Call call{.command = static_cast<Command>(rng_.below(mirror::kCommandNames.size()))};
      if (call.command == Command::rm && rng_.chance(0.5)) call.rm_force = mirror::Force::yes;
      call.sync = {.restart = rng_.chance(0.2), .full = rng_.chance(0.2)};
      if (rng_.chance(call.command == Command::set ? 0.7 : 0.2)) call.options.keep = admin_.random_keep();
      if (rng_.chance(0.2)) call.options.rate = rng_.chance(0.5) ? 0 : log_uniform(rng_, 100'000, 10'000'000);
      if (rng_.chance(0.35)) call.kill_after = random_kill();
      CO_TRY_VOID(co_await admin_.run_command(where, call));
    }
    co_return Result<void>();
  }

  // ---- The manual's procedures ----

  awaitable<Result<State>> state_of(Side& side) {
    CO_TRY(const auto settings, co_await side.site.settings());
    co_return mirror::state_of(settings, side.site.dir);
  }

  /// Returns null if neither side is one.
  awaitable<Result<Side*>> find_secondary() {
    Side* found = nullptr;
    for (auto& side : sides_) {
      CO_TRY(const auto state, co_await state_of(side));
      if (state == State::secondary) found = &side;
    }
    co_return found;
  }

  /// Leads from any state to a writable primary and a secondary that is not paused, and returns that.
  awaitable<Result<Side*>> make_pair() {
    CO_TRY(auto* secondary, co_await find_secondary());
    const bool is_new = secondary == nullptr;
    if (is_new) secondary = &pick(rng_, sides_);
    auto& primary = admin_.other(*secondary);
    CO_TRY(const auto state, co_await state_of(primary));
    // A recovery may have taken a ring back to the time when it was the secondary.
    if (state == State::secondary)
      CO_TRY_VOID(co_await admin_.must(primary, {.command = Command::rm, .rm_force = mirror::Force::yes}));
    if (state != State::secondary && !is_writable(state))
      CO_TRY_VOID(co_await admin_.must(primary, {.command = Command::promote_force}));
    CO_TRY_VOID(co_await repair_after_recovery(primary));
    if (is_new) CO_TRY_VOID(co_await admin_.must(*secondary, {.command = Command::demote_force}));
    if (is_new || secondary->keys.empty() || !secondary->site.key) CO_TRY_VOID(co_await add_or_begin_anew(*secondary));
    CO_TRY_VOID(co_await admin_.must(*secondary, {.command = Command::resume}));
    co_return secondary;
  }

  awaitable<Result<void>> add_or_begin_anew(Side& side) {
    auto added = co_await admin_.must(side, {.command = Command::add});
    // Only a recovery lets both rings forget that the directories belong together.
    if (added.code() != Errc::not_empty || (is_paired_ && admin_.recoveries() == 0)) {
      is_paired_ = is_paired_ || added;
      co_return added;
    }
    admin_.count("new directories");
    CO_TRY_VOID(co_await admin_.must(side, {.command = Command::promote_force}));
    CO_TRY_VOID(co_await side.site.make_directories());
    side.history = {};
    side.keep.reset();
    co_return co_await admin_.must(side, {.command = Command::add, .options = {.keep = admin_.random_keep()}});
  }

  /// The administrator removes the files that the recovery has damaged.
  awaitable<Result<void>> repair_after_recovery(Side& side) {
    if (!std::exchange(side.was_recovered, false)) co_return Result<void>();
    co_return co_await side.site.command([&](mirror::Site& site) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await mirror::set_read_only(site, side.site.dir, false));
      for (const auto top : {side.site.dir, side.site.beside})
        CO_TRY_VOID(co_await swarm::remove_unreadable(site.files, top));
      co_return co_await site.files.sync_all();
    });
  }

  awaitable<Result<void>> sync_and_compare(Side& secondary) {
    auto done = co_await admin_.must(secondary, {.command = Command::sync});
    // These errors name the option that helps.
    if (!done && done.error().context.contains("--restart"))
      done = co_await admin_.must(secondary, {.command = Command::sync, .sync = {.restart = true}});
    if (!done && done.error().context.contains("--full"))
      done = co_await admin_.must(secondary, {.command = Command::sync, .sync = {.full = true}});
    CO_TRY_VOID(done);
    if (secondary.differs) co_return Result<void>();
    CO_TRY(const auto original, co_await admin_.other(secondary).site.image());
    CO_TRY(const auto settings, co_await secondary.site.settings());
    const auto& record = *find_mirror(settings, secondary.site.dir);
    CO_TRY(const auto copy, co_await secondary.site.image(record.base().name()));
    if (const auto wrong = swarm::first_difference(original, copy, links_of(record)); !wrong.empty())
      ring_.violation("M2: after a round " + wrong);
    admin_.count("rounds compared");
    co_return Result<void>();
  }

  awaitable<Result<void>> converge() {
    CO_TRY(auto* secondary, co_await make_pair());
    CO_TRY_VOID(co_await change_tree(admin_.other(*secondary)));
    if (rng_.chance(0.15)) CO_TRY_VOID(co_await snapshot_inner_directory(*secondary));
    if (rng_.chance(0.3)) {
      Call killed{.command = Command::sync, .kill_after = random_kill()};
      CO_TRY_VOID(co_await admin_.run_command(*secondary, killed));
    }
    co_return co_await sync_and_compare(*secondary);
  }

  /// The primary may then remove a directory that cannot be removed here.
  awaitable<Result<void>> snapshot_inner_directory(Side& side) {
    const auto image = co_await side.site.image();
    if (!image) co_return Result<void>();
    const auto& entry = std::next(image->begin(), static_cast<std::ptrdiff_t>(rng_.below(image->size())))->second;
    if (entry.attr.type() != wire::FILE_DIRECTORY || entry.origin == side.site.dir) co_return Result<void>();
    co_return co_await side.site.audit([&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await take_snapshot(client, entry.origin, fmt::format("inner-{:x}", rng_.next())));
      co_return Result<void>();
    });
  }

  awaitable<Result<void>> burst() {
    CO_TRY(auto* secondary, co_await make_pair());
    const bool do_clocks_jump = rng_.chance(0.6), is_timely = rng_.chance(0.3);
    for (auto rounds = 2 + rng_.below(6); rounds > 0 && holds(); --rounds) {
      if (do_clocks_jump) jump_clock();
      if (is_timely) co_await world_.runtime().sleep(admin_.every);
      CO_TRY_VOID(co_await sync_and_compare(*secondary));
    }
    co_return Result<void>();
  }

  /// Programs write throughout the demotion, on a mount whose link may be slow or cut.
  awaitable<Result<void>> switch_over() {
    CO_TRY(auto* secondary, co_await make_pair());
    CO_TRY_VOID(co_await sync_and_compare(*secondary));
    if (secondary->differs)
      CO_TRY_VOID(co_await admin_.must(*secondary, {.command = Command::sync, .sync = {.full = true}}));
    auto& primary = admin_.other(*secondary);
    auto& network = world_.network();
    auto& host = primary.site.user().host();
    if (rng_.chance(0.6)) network.limit_uplink(host, log_uniform(rng_, 20'000, 500'000));
    const bool is_cut = rng_.chance(0.2);
    bool is_over = false;
    const auto write = [&]() -> awaitable<Result<void>> {
      for (int batch = 0; batch < 12 && !is_over; ++batch) {
        std::ignore = co_await change_tree(primary, 8);
        co_await world_.runtime().sleep(rng_.between({}, 500ms));
      }
      co_return Result<void>();
    };
    const auto administer = [&]() -> awaitable<Result<void>> {
      const AtEnd end([&] {
        is_over = true;
        network.heal();
        network.limit_uplink(host, 0);
      });
      co_await world_.runtime().sleep(rng_.between(100ms, 2s));
      if (is_cut) network.partition({{&host}});
      Call demote{.command = Command::demote_force};
      if (is_cut && co_await admin_.must(primary, {.command = Command::demote}))
        ring_.violation("M3: a demotion succeeds without a mount that is cut off");
      CO_TRY_VOID(co_await admin_.run_command(primary, demote));
      CO_TRY_VOID(demote.result);
      if (is_cut && std::ranges::count(demote.unflushed, primary.site.user().options().name) == 0)
        ring_.violation("M3: a demotion does not name the mount that is cut off");
      co_return co_await admin_.must(*secondary, {.command = Command::promote});
    };
    CO_TRY_VOID(
        co_await at_once(world_.runtime(), 2, 2, [&](std::size_t task) { return task == 0 ? write() : administer(); }));
    admin_.count("switch-overs");
    CO_TRY_VOID(co_await admin_.must(primary, {.command = Command::add}));
    co_return co_await sync_and_compare(primary);
  }

  // ---- Steps for single rules ----

  /// Snapshots of the copy show it at moments in the middle of a round.
  awaitable<Result<void>> watched_round() {
    CO_TRY(auto* secondary, co_await make_pair());
    CO_TRY_VOID(co_await sync_and_compare(*secondary));
    auto& site = secondary->site;
    CO_TRY(const auto before, co_await site.image());
    CO_TRY_VOID(co_await change_tree(admin_.other(*secondary), 80));
    std::vector<wire::Snapshot> moments;
    bool is_over = false;
    const auto watch = [&](RingClient& client, FileSystem&) -> awaitable<Result<void>> {
      constexpr std::size_t kMomentsMax = 12;
      while (!is_over && moments.size() < kMomentsMax) {
        CO_TRY(const auto settings, co_await read_settings(client));
        if (!find_mirror(settings, site.dir)->dirty()) {
          co_await client.runtime().sleep(5ms);
          continue;
        }
        CO_TRY(moments.emplace_back(),
               co_await take_snapshot(client, site.dir, fmt::format("moment-{:x}", rng_.next())));
      }
      co_return Result<void>();
    };
    const auto sync = [&]() -> awaitable<Result<void>> {
      const AtEnd end([&] { is_over = true; });
      Call killed{.command = Command::sync, .sync = {.full = rng_.chance(0.15)}, .kill_after = random_kill()};
      CO_TRY_VOID(co_await admin_.run_command(*secondary, killed));
      co_return co_await admin_.must(*secondary, {.command = Command::sync});
    };
    CO_TRY_VOID(co_await at_once(world_.runtime(), 2, 2,
                                 [&](std::size_t task) { return task == 0 ? site.audit(watch) : sync(); }));
    CO_TRY(const auto after, co_await site.image());
    for (const auto& moment : moments) {
      CO_TRY(const auto during, co_await site.image(moment.name()));
      if (const auto wrong = find_exposure(before, during, after); !wrong.empty())
        ring_.violation("M4: during a round, " + wrong);
      CO_TRY_VOID(
          co_await site.audit([&](RingClient& client, FileSystem&) { return remove_snapshot(client, moment); }));
      admin_.count("moments of rounds examined");
    }
    co_return Result<void>();
  }

  /// The last commit gets a file that the primary lacks, as a fault of the mirror would leave one.
  awaitable<Result<void>> damage() {
    CO_TRY(auto* secondary, co_await make_pair());
    CO_TRY_VOID(co_await sync_and_compare(*secondary));
    if (secondary->differs) co_return Result<void>();
    const auto dir = secondary->site.dir;
    CO_TRY_VOID(co_await secondary->site.command([&](mirror::Site& site) -> awaitable<Result<void>> {
      CO_TRY(const auto record, co_await mirror::read_mirror(site.client, dir));
      CO_TRY_VOID(co_await site.files.set_attributes(dir, {.flags = 0}));
      CO_TRY_VOID(
          co_await site.files.make(dir, fmt::format("damage-{:x}", rng_.next()), {.type = wire::FILE_FIFO}, {}));
      CO_TRY_VOID(co_await site.files.sync_all());
      CO_TRY(const auto base, co_await mirror::take_named(site.client, dir, mirror::stem_of(record.base())));
      CO_TRY_VOID(co_await mirror::change_mirror(site.client, dir, Command::set, [&](wire::Mirror& mirror) {
        *mirror.mutable_base() = base;
        return Result<void>();
      }));
      co_return co_await remove_snapshot(site.client, record.base());
    }));
    secondary->differs = true;
    Call verify{.command = Command::verify};
    CO_TRY_VOID(co_await admin_.run_command(*secondary, verify));
    if (verify.differences == 0) ring_.violation("M2: verify does not find the damage");
    admin_.count("damaged copies");
    co_return verify.result;
  }

  /// The key of a third site's mirror tries to release each hold, with what the ring's settings show it.
  awaitable<Result<void>> try_other_key(Side& side) {
    auto& intruder = admin_.other(side).site;
    CO_TRY(const auto before, co_await side.site.settings());
    CO_TRY(auto key, co_await side.site.issue_key());
    const auto own = std::exchange(intruder.key, std::move(key));
    const auto done = co_await intruder.command([&](mirror::Site& site) {
      return site.primaries.connect({}, [&](RingClient& source) -> awaitable<Result<void>> {
        CO_TRY(const auto settings, co_await read_settings(source));
        const auto* former = mirror::find_former(settings, side.site.dir);
        for (const auto& hold : settings.holds()) {
          wire::ChangeSnapshots::Holder holder;
          if (rng_.chance(0.5)) holder.set_secret(former != nullptr ? former->secret() : "guess");
          holder.set_former_owner(former != nullptr && !former->secret().empty() ? owner_of_holds(former->secret())
                                                                                 : hold.former_owner());
          std::ignore = co_await remove_snapshot(source, hold.snapshot(), holder);
        }
        co_return Result<void>();
      });
    });
    intruder.key = own;
    CO_TRY(const auto after, co_await side.site.settings());
    if (after.holds_size() != before.holds_size()) ring_.violation("M4: a key has released a hold that is not its own");
    co_return done;
  }

  const std::uint64_t seed_;
  Rng rng_ = Rng::derived(seed_, "failover");
  Administrator admin_{rng_};  ///< The programs in the world use its sites until that ends.
  std::deque<Side>& sides_ = admin_.sides;
  const std::size_t wrong_clock_ = rng_.below(2);  ///< With both clocks wrong, nobody could tell the time.
  Duration clock_error_{};
  bool is_paired_ = false;
  RingWorld ring_{ring_options(seed_, rng_)};
  World& world_ = ring_.world();
};
}  // namespace

void play(std::uint64_t seed, const std::function<void(RingWorld&, const swarm::Counts&)>& report) {
  const swarm::Thresholds thresholds(seed, [](std::string_view name) {
    return name.starts_with("kMirror") || name == "kChangesPerPage" || name == "kDirectoriesPerPageMax" ||
           name == "kPageAttemptsMax" || name == "kComparedBytesMax";
  });
  Failover failover(seed);
  failover.run();
  report(failover.ring(), failover.counts());
}

}  // namespace chordfs::failover
