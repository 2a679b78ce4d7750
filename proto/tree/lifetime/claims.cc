#include "proto/tree/lifetime/claims.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "proto/base/result.h"
#include "proto/tree/records/session_headers.h"

namespace chordfs::tree {

namespace {
/// Claims the part of the answer that `part_of` returns.
template <class Part>
Claim claim_part(wire::Query question, const wire::QueryAnswer& answer, Part part_of) {
  return {std::move(question),
          [part_of, part = part_of(answer)](const wire::QueryAnswer& other) { return part_of(other) == part; }};
}

std::optional<Claim> claim_unnamed(wire::Query question) {
  if (question.find_garbage().blocks().empty()) return std::nullopt;
  return Claim{std::move(question), [](const wire::QueryAnswer& other) { return other.named().empty(); }};
}

std::optional<Claim> claim_garbage(const wire::FindGarbage& asked, const wire::QueryAnswer& answer) {
  wire::Query question;
  auto& find = *question.mutable_find_garbage();
  if (asked.only_named() || asked.proposed()) {
    const std::set<std::string_view> named(answer.named().begin(), answer.named().end());
    for (const auto& block : asked.blocks())
      if (!named.contains(block)) find.add_blocks(block);
    return claim_unnamed(std::move(question));
  }
  if (answer.garbage().empty()) return std::nullopt;
  *find.mutable_blocks() = answer.garbage();
  return claim_part(std::move(question), answer, [](const auto& one) { return one.garbage_size(); });
}

/// A replica that has lost a reference to a block puts it into its outbox too early.
std::optional<Claim> claim_outbox(const wire::QueryAnswer& answer) {
  wire::Query question;
  for (const auto& entry : answer.outbox())
    if (entry.orphan() == 0 && !entry.named_again()) question.mutable_find_garbage()->add_blocks(entry.block());
  return claim_unnamed(std::move(question));
}

/// Other arcs drop the locks, delegations and uncommitted blocks of all sessions that the answer calls closed.
std::optional<Claim> claim_closed(const wire::Query& query, const wire::QueryAnswer& answer) {
  if (answer.session_open()) return std::nullopt;
  return Claim{query, [closed = answer.closed_sessions()](const wire::QueryAnswer& other) {
                 return !other.session_open() && other.closed_sessions().below() >= closed.below() &&
                        std::ranges::none_of(other.closed_sessions().open(),
                                             [&](auto session) { return is_among(closed, session); });
               }};
}

/// An old value is trimmed unless it lay below a directory with a snapshot. The question names the values, because new
/// ones keep changing the pages of a busy arc.
std::optional<Claim> claim_stays(const wire::QueryAnswer& answer) {
  if (answer.old().empty()) return std::nullopt;
  wire::Query question;
  question.mutable_list_history()->set_source(wire::ListHistory::LISTED);
  for (const auto& old : answer.old()) question.mutable_list_history()->add_keys(old.key());
  return claim_part(std::move(question), answer, [](const wire::QueryAnswer& one) {
    wire::QueryAnswer stays;
    for (const auto& old : one.old()) *stays.add_old()->mutable_stays() = old.stays();
    return stays.SerializeAsString();
  });
}

std::optional<Claim> claim_no_snapshots(const wire::Query& query, const wire::QueryAnswer& answer) {
  // Without cuts it asks only for the number of the settings, on which the trash and trimming rest.
  if (query.snapshots().has_find_cuts() && query.snapshots().find_cuts().up_to().empty())
    return claim_part(query, answer, [](const auto& one) { return one.snapshots().settings(); });
  const auto& cuts = answer.snapshots().cuts();
  if (std::ranges::equal(query.snapshots().find_cuts().up_to(), cuts, {}, &wire::DirectoryCut::cut))
    return std::nullopt;
  // Snapshots may have been removed since.
  return Claim{query, [cuts](const wire::QueryAnswer& other) {
                 return std::ranges::equal(other.snapshots().cuts(), cuts, std::less_equal());
               }};
}
}  // namespace

std::optional<Claim> claim_of(const wire::Query& query, const wire::QueryAnswer& answer) {
  // The repair of a split directory probes like this, and replaces a missing partition with an empty one.
  if (query.read_dir().entries_max() == 1 && static_cast<Errc>(answer.error()) == Errc::elsewhere)
    return Claim{query, [](const wire::QueryAnswer&) { return true; }};
  if (answer.error() != 0) return std::nullopt;
  switch (query.kind_case()) {
    case wire::Query::kFindGarbage:
      return claim_garbage(query.find_garbage(), answer);
    case wire::Query::kListOutbox:
      return claim_outbox(answer);
    case wire::Query::kSessionState:
      return claim_closed(query, answer);
    case wire::Query::kListHistory:
      return claim_stays(answer);
    case wire::Query::kSnapshots:
      return claim_no_snapshots(query, answer);
    case wire::Query::kTransactionState:
      // The prepared parts of an unknown transaction are dropped, such as the new name of a renamed file.
      if (answer.tx_state() != wire::QueryAnswer::UNKNOWN) return std::nullopt;
      [[fallthrough]];
    case wire::Query::kListParents:
      return claim_part(query, answer, [](const auto& one) { return one.SerializeAsString(); });
    default:
      return std::nullopt;
  }
}

}  // namespace chordfs::tree
