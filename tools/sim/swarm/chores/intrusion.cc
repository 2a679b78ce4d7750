#include "tools/sim/swarm/chores/intrusion.h"

#include "proto/base/at_end.h"

namespace chordfs::swarm {

namespace {
/// After a partition has healed, no node may serve a key that was revoked meanwhile for longer.
constexpr Duration kNewsMax = 10s;
}  // namespace

awaitable<Result<void>> Intrusion::run(Duration faults_last) {
  auto& runtime = ring_.world().runtime();
  const auto calm = runtime.now() + faults_last;
  const Uuid stolen(0x7e1ef, ring_.options().seed);
  intruders_.emplace_back(ring_, Sender{.role = Role::none});
  intruders_.emplace_back(ring_, Sender{.role = Role::ro, .key = Uuid(0x4ead, 1)});
  auto& thief = intruders_.emplace_back(ring_, Sender{.role = Role::rw, .key = stolen});
  const AtEnd end([this] {
    for (auto& intruder : intruders_) intruder.end();
  });
  co_await runtime.sleep(faults_last / 2);
  wire::KeyChange member, revocation;
  member.mutable_add()->set_key(stolen.bytes());
  member.mutable_add()->set_name("thief");
  member.mutable_add()->set_role(static_cast<std::uint32_t>(Role::rw));
  revocation.set_revoke("thief");
  for (const auto& change : {member, revocation}) CO_TRY_VOID(co_await change_keys(change));
  const auto known = std::max(calm, runtime.now()) + kNewsMax;
  thief.revoked(known);
  co_await runtime.sleep(known + kNewsMax - runtime.now());
  co_return Result<void>();
}

/// The command is typed again until it has worked, which it may have without an answer.
awaitable<Result<void>> Intrusion::change_keys(wire::KeyChange change) {
  wire::Operation operation;
  *operation.mutable_keys() = std::move(change);
  co_return co_await administrator_.with_client([&](RingClient& client) -> awaitable<Result<void>> {
    for (;; co_await client.runtime().sleep(500ms)) {
      const auto answer = co_await client.operate(0, operation);
      if (answer && (answer->error() == 0 || static_cast<Errc>(answer->error()) == Errc::not_found))
        co_return Result<void>();
    }
  });
}

}  // namespace chordfs::swarm
