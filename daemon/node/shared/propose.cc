#include "daemon/node/shared/propose.h"

#include <algorithm>

#include "proto/base/check.h"
#include "proto/tree/lifetime/claims.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
/// For how long a part waits for what somebody else holds.
constexpr Duration kLockPatience = 100ms;
constexpr int kCrossChecksMax = 3;

/// New inodes and names, attributes, what was written. A rename takes a name and gives one back.
bool grows(const wire::Step& step) {
  return step.has_create() || step.has_link() || step.has_set_xattr() || step.commit().pieces_size() > 0 ||
         step.commit().extents_size() > 0 || (step.has_allocate() && !step.allocate().hole());
}

Room purpose_of(const wire::Operation& operation) {
  const auto& steps = operation.has_prepare()  ? operation.prepare().steps()
                      : operation.has_decide() ? operation.decide().steps()
                                               : operation.execute().steps();
  // Programs were told of it already. Mounts hear in time that there is no room for more (Answer.no_room).
  if (operation.decide().has_refusal() || !operation.execute().owned().empty()) return Room::upkeep;
  return std::ranges::any_of(steps, grows) ? Room::growth : Room::upkeep;
}

/// No call of a program waits for it: sessions, the trash, sums, splits.
bool is_chore(const wire::Operation& operation) {
  return !operation.has_identity() && !operation.has_prepare() && !operation.has_decide() && !operation.has_finish() &&
         !operation.has_forget();
}
}  // namespace

awaitable<Result<wire::Answer>> propose(Runtime& runtime, Arcs& arcs, ArcNumber arc, wire::Operation operation,
                                        Duration within, Time expires) {
  if (operation.now() == 0) operation.set_now(runtime.wall_now());
  if (is_chore(operation)) ++runtime.counts().of("entries for chores");
  // What others rest upon (steps of transactions, sessions, what may be deleted, locks) is never late.
  const bool locks = std::ranges::any_of(operation.execute().steps(), &wire::Step::has_set_lock);
  const auto kind = operation.has_execute() && !locks ? EntryKind::operation : EntryKind::synced;
  std::optional<std::uint64_t> term;
  if (operation.has_decide()) term = operation.decide().number() >> kTransactionBits;
  if (operation.has_revoke_locks()) term = operation.revoke_locks().term();
  CO_TRY(auto bytes,
         co_await arcs.propose(arc, operation.SerializeAsString(), kind, term, within, purpose_of(operation), expires));
  wire::Answer answer;
  CHECK(answer.ParseFromString(bytes), "the tree's answer does not parse");
  co_return answer;
}

awaitable<Result<wire::QueryAnswer>> ask(Arcs& arcs, ArcNumber arc, wire::Query query, Duration within,
                                         Arcs::Confirmed confirmed) {
  std::optional<std::string> contradicted;
  for (int attempt = 0; attempt < kCrossChecksMax; ++attempt) {
    CO_TRY(auto bytes, co_await arcs.query(arc, query.SerializeAsString(), within, confirmed));
    // If the followers had only been ahead, the answer would have changed.
    if (bytes == contradicted) {
      arcs.report_divergence(arc);
      break;
    }
    wire::QueryAnswer answer;
    CHECK(answer.ParseFromString(bytes), "the tree's answer does not parse");
    auto claim = tree::claim_of(query, answer);
    if (!claim || !arcs.can_cross_check()) co_return answer;
    const auto confirms = [check = std::move(claim->is_confirmed_by), error = answer.error()](const auto& other) {
      return other.error() == error && check(other);
    };
    CO_TRY(const bool is_confirmed, co_await arcs.cross_check(arc, std::move(claim->question), confirms, within));
    if (is_confirmed) co_return answer;
    contradicted = std::move(bytes);
  }
  co_return Error{Errc::busy, fmt::format("arc {}: its replicas do not confirm the leader's answer", arc)};
}

awaitable<Result<wire::Answer>> while_locked(Runtime& runtime, Arcs& arcs, ArcNumber number,
                                             std::function<awaitable<Result<wire::Answer>>()> attempt) {
  const auto until = runtime.now() + runtime.jitter(kLockPatience);
  for (;;) {
    auto answer = co_await attempt();
    const auto arc = arcs.find(number);
    if (!answer || tree::error_of(*answer) != Errc::locked || !arc || runtime.now() >= until) co_return answer;
    co_await arc->changed.wait_for(runtime, until - runtime.now());
  }
}

}  // namespace chordfs
