#include "tools/sim/swarm/swarm.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/overview/health.h"
#include "tools/sim/load/books.h"
#include "tools/sim/swarm/audit.h"
#include "tools/sim/swarm/chores/classes.h"
#include "tools/sim/swarm/chores/intrusion.h"
#include "tools/sim/swarm/chores/technician.h"
#include "tools/sim/swarm/faults.h"
#include "tools/sim/swarm/mirrors/mirrors.h"
#include "tools/sim/swarm/reports.h"
#include "tools/sim/swarm/tolerated_faults.h"

namespace chordfs::swarm {

namespace {
constexpr Duration kStepWithin = 120s, kRestWithin = 90s, kConditionLookEvery = 500ms;
/// After the last fault, calls that began during it may still wait for a timeout.
constexpr Duration kAftermath = 2s;
/// I29 and I30 of daemon/arc/DESIGN.md. A store that is gone for ever is evicted first.
constexpr Duration kHealWithin = 10s, kEvictedWithin = 5s;
constexpr std::uint64_t kMessagesPerSecondMax = 3000;

class Swarm {
 public:
  Swarm(const Preset& preset, std::uint64_t seed, std::optional<std::size_t> nodes) : config_(seed, preset, nodes) {
    spdlog::info("{}; thresholds:{}", config_.text(), thresholds_.text());
  }
  Swarm(const Swarm&) = delete;
  /// Coroutines of the world refer to the members, so they must end first.
  ~Swarm() {
    blocks_.suspend();
    clients_.power_off_all();
    technician_.stop();
    administrator_.power_off();
    mirrors_.power_off();
    classes_.power_off();
    ring_.world().run_until([this] { return is_idle() && steps_ == 0; }, kStepWithin);
  }

  void play() {
    constexpr std::array kPhases{&Swarm::found,        &Swarm::work_in_calm,  &Swarm::work_amid_faults,
                                 &Swarm::check_flag,   &Swarm::lose_majority, &Swarm::check_everything,
                                 &Swarm::check_safety, &Swarm::clear_away};
    for (const auto phase : kPhases)
      if (holds()) (this->*phase)();
  }
  RingWorld& ring() { return ring_; }
  Counts counts() {
    Counts counts{{"calls ok", run_.calls_ok},
                  {"calls failed", run_.calls_failed},
                  {"bytes checked", model_.bytes_checked()},
                  {"faults", faults_.struck() + tolerated_.struck() + technician_.chores_done()},
                  {"mirror commits", mirrors_.commits_checked()},
                  {"recoveries", model_.was_recovered() ? 1 : 0}};
    for (const auto& [clause, count] : model_.incidents().excuses()) counts[fmt::format("excuses: {}", clause)] = count;
    for (const auto& intruder : intrusion_.intruders()) {
      counts["requests refused"] += intruder.refused();
      counts["requests answered"] += intruder.answered();
    }
    return counts;
  }

 private:
  bool holds() const { return ring_.violations().empty(); }
  bool is_idle() const {
    return clients_.is_idle() && administrator_.is_idle() && technician_.is_idle() && mirrors_.is_idle() &&
           classes_.is_idle();
  }
  void run_for(Duration duration) {
    ring_.world().run_until([this] { return !holds(); }, duration);
  }

  /// `wrong` returns what is still to be waited for, or nothing.
  void wait_until(std::string_view rule, const std::function<std::string()>& wrong) {
    for (const auto until = ring_.world().now() + kRestWithin; holds(); run_for(kConditionLookEvery)) {
      const auto text = wrong();
      if (text.empty()) return;
      if (ring_.world().now() >= until) ring_.violation(fmt::format("{}: {}", rule, text));
    }
  }

  using Outcome = std::shared_ptr<std::optional<Result<void>>>;
  Outcome begin(awaitable<Result<void>> step) {
    auto result = std::make_shared<Outcome::element_type>();
    ++steps_;
    ring_.world().spawn("step", keep(std::move(step), result));
    return result;
  }
  Result<void> attempt(awaitable<Result<void>> step) { return finish(begin(std::move(step))); }
  Result<void> finish(const Outcome& result) {
    ring_.world().run_until([&] { return result->has_value(); }, kStepWithin);
    return result->value_or(Error{Errc::timed_out, "it hangs"});
  }
  awaitable<void> keep(awaitable<Result<void>> step, Outcome result) {
    *result = co_await std::move(step);
    --steps_;
  }
  void require(std::string_view what, awaitable<Result<void>> step) {
    if (!holds()) return;
    if (const auto done = attempt(std::move(step)); !done)
      ring_.violation(fmt::format("W4: {} fails without a fault: {}", what, done.error().text()));
  }

  void start_work() {
    clients_.start();
    administrator_.start();
    mirrors_.start();
    classes_.start();
  }
  void stop_work() {
    clients_.stop();
    administrator_.stop();
    mirrors_.stop();
    classes_.stop();
    if (!ring_.world().run_until([this] { return !holds() || is_idle(); }, kStepWithin))
      ring_.violation("W4: a call or a command hangs" + clients_.activities() + administrator_.activities());
  }
  void come_to_rest() {
    require("resuming the rebalancing", administrator_.resume_rebalancing());
    wait_until("W10: a disk stays failed", [this] { return technician_.disk_not_recovered(); });
    wait_until("W10", [this] { return administrator_.is_upgrading() ? "the upgrade does not end" : ""; });
    wait_until("W10: the ring does not come to rest", [this] {
      if (config_.has_classes) std::ignore = attempt(classes_.widen_short_classes());
      return ring_.unsettled();
    });
  }

  // ---- The phases ----

  void found() {
    ring_.found();
    for (std::size_t i = 1; i < config_.nodes; ++i) ring_.add_node({0});
    wait_until("the ring does not form", [this] { return ring_.unsettled(); });
    require("preparing", administrator_.prepare());
    if (config_.has_mirrors) require("adding mirrors", mirrors_.prepare());
    if (config_.has_classes) require("creating a class", classes_.prepare());
  }

  void work_in_calm() {
    start_work();
    run_for(config_.faults != FaultMode::none ? rng_.between(500ms, 4s) : rng_.between(6s, 14s));
  }

  void work_amid_faults() {
    if (config_.faults == FaultMode::none) return stop_work();
    if (config_.faults == FaultMode::maintenance) {
      technician_.start();
      run_for(config_.chaos.duration);
      technician_.stop();
      return stop_work();
    }
    if (config_.faults != FaultMode::any) {
      tolerated_.start();
      run_for(config_.chaos.duration);
      // The liveness phase: nothing may wait for the repair.
      if (config_.faults == FaultMode::partial) {
        stop_work();
        require("reading everything during the fault", audit(model_, administrator_.fresh_mount(), run_.top));
      }
      tolerated_.end();
      return stop_work();
    }
    const auto intrusion = config_.has_intruders ? begin(intrusion_.run(config_.chaos.duration)) : nullptr;
    faults_.start();
    technician_.start();
    run_for(config_.chaos.duration);
    technician_.stop();
    faults_.end();
    if (config_.times_healing) time_healing();
    run_for(rng_.between({}, kAftermath));
    stop_work();
    if (intrusion && !finish(intrusion)) ring_.violation("I32: the key cannot be revoked");
    // The first command after a fault may still meet a node that is starting.
    wait_until("W10: the ring does not serve",
               [this] { return text_of(attempt(administrator_.resume_rebalancing())); });
    come_to_rest();
    // Until the last echo has arrived, a node may still hear that another one is full.
    run_for(config_.chaos.per_minute.at(FaultKind::echo) > 0 ? config_.chaos.echo_max : kAftermath);
    model_.incidents().calm();
    model_.changes().update();
    if (!holds() || config_.has_disaster) return;
    start_work();
    run_for(rng_.between(500ms, 3s));
    stop_work();
  }

  /// The programs go on meanwhile.
  void time_healing() {
    administrator_.stop();
    wait_until("I29: a node cannot join or leave", [this] { return ring_.comes_or_goes() ? ring_.unsettled() : ""; });
    if (!holds()) return;
    if (const auto wrong = ring_.settle(kHealWithin + (faults_.has_destroyed() ? kEvictedWithin : 0s)); !wrong.empty())
      ring_.violation("I29: the ring does not heal: " + wrong);
    std::uint64_t sent = 0;
    const auto nodes = ring_.members();
    for (const auto* node : nodes) sent -= node->traffic().sent;
    run_for(1s);
    for (const auto* node : nodes) sent += node->traffic().sent;
    if (sent / nodes.size() > kMessagesPerSecondMax)
      ring_.violation(fmt::format("I30: a node of a calm ring sends {} messages in a second", sent / nodes.size()));
  }

  void check_flag() {
    if (const auto verdict = check_linearizable(run_.flag); verdict.outcome == Verdict::Outcome::violated)
      ring_.violation("W17: the flag is not linearizable: " + verdict.explanation);
  }

  static std::string text_of(const Result<void>& done) { return done ? "" : done.error().text(); }

  void work_in_short_sessions() {
    clients_.start();
    for (auto rounds = 3 + rng_.below(8); rounds > 0; --rounds) {
      run_for(700ms);
      for (std::size_t i = 0; i < config_.mounts; ++i)
        if (auto* client = clients_.any()) clients_.remount(*client);
    }
  }

  /// Two nodes are lost for ever. Often a third has been down before, so that what it has is out of date.
  void lose_majority() {
    if (!config_.has_disaster) return;
    come_to_rest();
    auto nodes = ring_.serving_nodes();
    if (!holds() || administrator_.replicas() != 3 || nodes.size() < 3) return;
    std::ranges::rotate(nodes, nodes.begin() + static_cast<std::ptrdiff_t>(rng_.below(nodes.size())));
    run_.stranded = {};
    model_.begin_incident(Cause::unreachable, kAnyMount, kUntilCalm);
    if (rng_.chance(0.7)) ring_.host(nodes[2]).crash();
    work_in_short_sessions();
    clients_.power_off_all();
    blocks_.suspend();
    ring_.stop_watching_arcs();
    std::set<Endpoint> lost;
    for (const auto node : {nodes[0], nodes[1]}) {
      lost.insert(ring_.host(node).endpoint());
      ring_.abandon(node);
    }
    ring_.restart(nodes[2]);
    run_for(1s);
    model_.forget_durability();
    Result<void> recovered;
    wait_until("W10: recover fails", [&] {
      recovered = attempt(administrator_.recover(lost));
      return recovered.code() == Errc::corrupt ? "" : text_of(recovered);
    });
    is_whole_ = false;
    is_readable_ = recovered.has_value();
    if (is_readable_ && holds()) go_on_after_recovery();
  }

  void go_on_after_recovery() {
    wait_until("W10: names cannot be repaired", [this] { return text_of(attempt(administrator_.reconcile())); });
    run_for(kAftermath);
    for (int added = 0; added < 2 && rng_.chance(0.7); ++added) ring_.add_node({ring_.serving_nodes().front()});
    wait_until("W10: no new node joins", [this] { return ring_.comes_or_goes() ? ring_.unsettled() : ""; });
    run_for(config_.ring.evict_after + kAftermath);
    require("reading what is left", salvage(model_, administrator_.fresh_mount(), run_.top));
    blocks_.resume();
    if (!holds()) return;
    work_in_short_sessions();
    stop_work();
    if (administrator_.has(feature::kSnapshots)) require("taking a snapshot", administrator_.take_snapshot());
  }

  void check_everything() {
    if (is_whole_) come_to_rest();
    if (!is_readable_) return;
    if (config_.has_mirrors) require("the last round of the mirrors", mirrors_.finish());
    if (config_.has_classes && is_whole_) {
      wait_until("W18: apply does not finish", [this] { return text_of(attempt(classes_.finish())); });
      come_to_rest();
    }
    require("reading everything", audit(model_, administrator_.fresh_mount(), run_.top));
    require("reading the snapshots", administrator_.audit_snapshots());
    // The first run may find replicas with a flipped bit, which the nodes then replace.
    if (is_whole_)
      wait_until("W10: verify fails",
                 [this] { return text_of(attempt(administrator_.verify(Administrator::Ring::at_rest))); });
    if (is_whole_) ring_.arcs().compare_records();
    if (holds() && run_.calls_ok == 0) ring_.violation("no call has succeeded: the run says nothing");
  }

  /// Sometimes all that the report says may be lost is then destroyed.
  void check_safety() {
    if (!is_whole_) return;
    wait_until("W14: forget fails", [this] { return text_of(attempt(administrator_.forget_after_replacements())); });
    Safety safety;
    const auto look = [&](RingClient& client) -> awaitable<Result<void>> {
      CO_TRY(const auto seen, co_await look_at_ring(client));
      safety = seen.health.safety();
      co_return check_reports(ring_, blocks_, seen);
    };
    wait_until("W14: the reports disagree", [&] { return text_of(attempt(administrator_.with_client(look))); });
    if (!holds() || !config_.chore_rng.chance(0.2)) return;
    clients_.power_off_all();
    ring_.stop_watching_arcs();
    for (const auto node : choose_losses(ring_, config_.chore_rng, safety)) ring_.abandon(node);
    is_whole_ = false;
    require("reading everything after the losses", audit(model_, administrator_.fresh_mount(), run_.top));
    require("reading the snapshots after the losses", administrator_.audit_snapshots());
  }

  /// The mounts stay, because space must not wait for an unmount.
  void clear_away() {
    if (!is_whole_) return;
    require("removing the snapshots", administrator_.drop_history());
    auto& mount = administrator_.fresh_mount();
    const bool removes_all = rng_.chance(0.5);
    if (removes_all)
      require("removing everything",
              mount.call([this](FileSystem& files, CallNumber) { return remove_below(files, run_.top); }));
    if (removes_all && config_.has_mirrors)
      require("removing the copies",
              mount.call([this](FileSystem& files, CallNumber) { return mirrors_.remove_files(files); }));
    // Older feature levels keep the blocks of an open session.
    if (!supports(config_.ring.level, feature::kFinalBlockDeath)) clients_.power_off_all();
    wait_until("W11: space is not back", [&] {
      return blocks_.find_garbage(removes_all ? BlockOracle::Keeps::nothing : BlockOracle::Keeps::needed).value_or("");
    });
    const Expected expected{.no_other_sessions = config_.times_healing,
                            .names_known = administrator_.has(feature::kAccounting)};
    if (expected.no_other_sessions) clients_.power_off_all();
    wait_until("W11: the records are wrong", [&] {
      return text_of(
          attempt(mount.call([&](FileSystem& files, CallNumber) { return check_records(files, expected); })));
    });
  }

  /// Returns the first thing that the arcs keep or count wrongly.
  static awaitable<Result<void>> check_records(FileSystem& files, Expected expected) {
    CO_TRY(const auto tree, co_await walk_tree(files));
    if (!tree.violations.empty()) co_return Error{Errc::corrupt, tree.violations.front()};
    CO_TRY(const auto left, co_await left_over(files.client(), tree, expected));
    if (!left.empty()) co_return Error{Errc::corrupt, left};
    if (!expected.names_known) co_return Result<void>();
    CO_TRY(const auto sums, co_await wrong_sums(files.client(), tree));
    co_return sums.empty() ? Result<void>() : Error{Errc::corrupt, sums.front()};
  }

  Config config_;
  Thresholds thresholds_{config_};
  Rng& rng_ = config_.rng;
  RingWorld ring_{config_.ring};
  Model model_{ring_, config_.names_per_directory};
  BlockOracle blocks_{ring_, model_};
  Run run_{config_, ring_, model_};
  Clients clients_{run_};
  Administrator administrator_{run_, clients_, blocks_};
  Faults faults_{run_, clients_, blocks_, administrator_};
  ToleratedFaults tolerated_{run_, clients_};
  Technician technician_{run_, administrator_, blocks_};
  Mirrors mirrors_{run_};
  Classes classes_{run_, administrator_, blocks_};
  Intrusion intrusion_{ring_, administrator_};
  std::size_t steps_ = 0;
  bool is_whole_ = true, is_readable_ = true;
};
}  // namespace

void play(const Preset& preset, std::uint64_t seed, std::optional<std::size_t> nodes,
          const std::function<void(RingWorld&, const Counts&)>& report) {
  Swarm swarm(preset, seed, nodes);
  swarm.play();
  report(swarm.ring(), swarm.counts());
}

}  // namespace chordfs::swarm
