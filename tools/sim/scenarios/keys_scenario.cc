// The scenario "keys": members at work, while a stranger, a reader and a member that is revoked send all that they
// should not, amid faults. The nodes have no keys here: the virtual network says who sends, as TLS does elsewhere.
#include <fmt/format.h>

#include "tools/sim/load/intruder.h"
#include "tools/sim/load/workload.h"
#include "tools/sim/scenarios/scenarios.h"
#include "tools/sim/world/chaos.h"

namespace chordfs {

namespace {
constexpr Duration kKeysSettleMax = 120s, kKeysFaults = 30s;
/// After a partition has healed, no node may serve a key that was revoked meanwhile for longer.
constexpr Duration kNewsMax = 10s;

/// Whoever revokes the key: `chordfs revoke`, typed again until it has worked.
class Administrator final : public Program {
 public:
  Administrator(RingWorld& ring, Runtime& runtime, Transport& transport, Uuid key, bool& done)
      : runtime_(runtime), client_(runtime, transport, ring.endpoints()), key_(key), done_(done) {}

  awaitable<void> run() override {
    while (!co_await client_.connect()) co_await runtime_.sleep(500ms);
    wire::KeyChange member, revocation;
    member.mutable_add()->set_key(key_.bytes());
    member.mutable_add()->set_name("thief");
    member.mutable_add()->set_role(static_cast<std::uint32_t>(Role::rw));
    revocation.set_revoke("thief");
    for (const auto& change : {member, revocation})
      for (bool made = false; !made;) {
        wire::Operation operation;
        *operation.mutable_keys() = change;
        const auto answer = co_await client_.operate(0, std::move(operation));
        // It may have happened although no answer came.
        made = answer && (answer->error() == 0 || answer->error() == static_cast<std::uint32_t>(Errc::not_found));
        if (!made) co_await runtime_.sleep(500ms);
      }
    done_ = true;
  }
  awaitable<void> stop() override { co_await client_.stop(); }

 private:
  Runtime& runtime_;
  RingClient client_;
  const Uuid key_;
  bool& done_;
};
}  // namespace

ScenarioReport run_keys(const ScenarioOptions& options) {
  auto rng = Rng::derived(options.seed, "keys scenario");
  RingWorld ring({.seed = options.seed, .arc_bits = 4, .positions = 2});
  Workload load(ring, {.members = true});
  ring.found();
  const auto nodes = options.nodes.value_or(3 + rng.below(4));
  for (std::size_t i = 1; i < nodes; ++i) ring.add_node({rng.below(i)});
  if (auto wrong = ring.settle(kKeysSettleMax); !wrong.empty()) ring.violation("does not even begin: " + wrong);
  load.prepare();

  const Uuid stolen(0x7e1ef, options.seed);
  Intruder stranger(ring, {.role = Role::none}), reader(ring, {.role = Role::ro, .key = Uuid(0x4ead, 1)}),
      thief(ring, {.role = Role::rw, .key = stolen});
  ChaosOptions faults{.duration = kKeysFaults, .lasts_max = 8s};
  faults.per_minute = {{FaultKind::partition, 8}, {FaultKind::cut, 6}, {FaultKind::crash, 6}, {FaultKind::pause, 3}};
  ChaosRules rules;
  rules.victims = [&] { return ring.members(); };
  rules.restart = [&](SimHost& host) { ring.restart(ring.index_of(host)); };
  Chaos chaos(ring.world(), faults, plan_chaos(faults, options.seed), rules);
  chaos.start();
  bool revoked = false;
  auto& administrator = ring.world().add_host({.program = [&](Runtime& runtime, Transport& transport) {
    return std::make_unique<Administrator>(ring, runtime, transport, stolen, revoked);
  }});
  ring.world().after(kKeysFaults / 2, [&] { administrator.start(); });
  ring.world().run_for(kKeysFaults);
  chaos.calm();
  if (!ring.world().run_until([&] { return revoked; }, kKeysSettleMax)) ring.violation("the key cannot be revoked");
  thief.revoked(ring.world().now() + kNewsMax);
  ring.world().run_for(2 * kNewsMax);
  for (auto* intruder : {&stranger, &reader, &thief}) intruder->end();
  if (auto wrong = ring.settle(kKeysSettleMax); !wrong.empty()) ring.violation("does not settle: " + wrong);
  load.finish();
  load.verify();
  auto report = report_of(ring);
  report.numbers["faults"] = chaos.struck();
  report.numbers["operations ok"] = load.ok();
  report.numbers["operations failed"] = load.failed();
  report.numbers["requests refused"] = stranger.refused() + reader.refused() + thief.refused();
  report.numbers["requests answered"] = stranger.answered() + reader.answered() + thief.answered();
  return report;
}

}  // namespace chordfs
