#include "proto/fsck/arc_queries.h"

#include "proto/base/reached.h"

namespace chordfs::fsck {

namespace {
constexpr int kQueryAttempts = 4;

bool is_unanswered(Errc code) {
  return code == Errc::unavailable || code == Errc::unreachable || code == Errc::timed_out || code == Errc::busy;
}
}  // namespace

awaitable<Result<wire::QueryAnswer>> ArcQueries::ask(ArcNumber arc, wire::Query query) {
  for (int attempt = 1; !failed_.contains(arc); ++attempt) {
    auto answer = co_await client_.query(arc, query);
    if (!is_unanswered(answer.code())) co_return answer;
    REACHED("verify gets no answer from an arc");
    if (attempt == kQueryAttempts) give_up(arc, answer.error());
  }
  co_return failed_.at(arc);
}

awaitable<Result<std::optional<wire::CheckPage>>> ArcQueries::check(ArcNumber arc, wire::CheckRecords request) {
  wire::Query query;
  *query.mutable_check_records() = std::move(request);
  if (too_old_.contains(arc)) co_return std::optional<wire::CheckPage>();
  auto answer = co_await ask(arc, std::move(query));
  if (answer) co_return std::optional(std::move(*answer->mutable_check()));
  if (answer.code() == Errc::cancelled) co_return answer.error();
  const auto error = co_await client_.explain_refusal(arc, feature::kRecordChecks, answer.error());
  if (error.code == Errc::not_supported)
    too_old_.insert(arc);
  else
    give_up(arc, error);
  co_return std::optional<wire::CheckPage>();
}

}  // namespace chordfs::fsck
