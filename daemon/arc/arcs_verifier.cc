// Arcs: the leader's half of the write verifier (proto/client/verifier/write_verifier.h).
#include <fmt/format.h>

#include "daemon/arc/arcs.h"
#include "proto/base/reached.h"

namespace chordfs {

namespace {
void set_commit(const Raft& raft, wire::Verified& verified) {
  verified.mutable_commit()->set_term(raft.term());
  verified.mutable_commit()->set_index(raft.commit());
  verified.set_stable(raft.stable());
}
}  // namespace

awaitable<Result<wire::Verified>> Arcs::verify(ArcNumber number, wire::Verify request) {
  CO_TRY(const auto arc, co_await begin(number, runtime_.now() + kAnswerWithin));
  const auto& raft = *arc->raft;
  wire::Verified verified;
  for (const auto& seen : request.seen()) {
    if (seen.term() > raft.term()) co_return not_owner(number);
    if (seen.term() == raft.term()) continue;
    auto& end = *verified.add_term_ends();
    end.set_term(seen.term());
    end.set_index(raft.log().end_of_term(seen.term()));
    if (seen.index() > end.index()) verified.set_refused(true);
  }
  REACHED_IF(verified.refused(), "request rests on rolled-back entries");
  set_commit(raft, verified);
  co_return verified;
}

Result<void> Arcs::update_commit(ArcNumber number, wire::Verified& verified) const {
  const auto arc = find(number);
  if (!arc || !arc->serves() || arc->raft->term() != verified.commit().term())
    return Error{Errc::timed_out, fmt::format("this node lost the leadership of arc {} during the request", number)};
  set_commit(*arc->raft, verified);
  return {};
}

}  // namespace chordfs
