#include "tools/tree/sums.h"

#include <fmt/format.h>

#include <algorithm>

#include "fuse/fs/core/ancestors.h"
#include "fuse/fs/core/core.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/posix/amount.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
constexpr Duration kWalkLookEvery = 500ms;
/// After so long every mount that is at work has heard of a new limit.
constexpr Duration kInForceAfter = fs::kAncestorsKnownFor + 300ms;

}  // namespace

awaitable<Result<void>> prepare_for_quota(RingClient& client, std::uint64_t dir) {
  bool is_first = false;
  CO_TRY_VOID(co_await change_settings(client, [&](wire::RingSettings& settings) {
    is_first = is_first || !settings.quotas();
    settings.set_quotas(true);
    return Result<void>();
  }));
  CO_TRY(const bool is_empty, co_await is_unused(client, dir));
  if (is_empty && !is_first) co_return Result<void>();
  for (;;) {
    CO_TRY(const auto left, co_await count_unwalked(client));
    show_status(left == 0
                    ? ""
                    : fmt::format("files from before the upgrade are being counted: {} arcs have not finished", left));
    if (left == 0) co_return co_await settle_sums(client);
    co_await client.runtime().sleep(kWalkLookEvery);
  }
}

std::string amount_text(const wire::Amount& amount) {
  return fmt::format("{} in {} file{}", human(bytes_of(amount)), amount.files(), amount.files() == 1 ? "" : "s");
}

awaitable<Result<std::size_t>> count_unwalked(Client& client) {
  wire::Query query;
  query.mutable_arc_usage();
  CO_TRY(const auto arcs, co_await ask_all_arcs(client, std::move(query)));
  co_return static_cast<std::size_t>(std::ranges::count(arcs, false, &wire::QueryAnswer::walked));
}

awaitable<Result<void>> set_quota(Client& client, std::uint64_t dir, wire::Amount limit) {
  wire::Step step;
  step.mutable_set_quota()->set_dir(dir);
  *step.mutable_set_quota()->mutable_limit() = std::move(limit);
  CO_TRY_VOID(co_await client.transact(fs::transaction_of(client, dir, std::move(step)), 0));
  co_return Result<void>();
}

awaitable<Result<bool>> is_unused(Client& client, Ino dir) {
  CO_TRY(const auto usage, co_await read_sum(client, dir));
  wire::Query query;
  query.mutable_get_inode()->set_ino(dir);
  CO_TRY(const auto found, co_await client.query(client.arc_of_ino(dir), std::move(query)));
  co_return is_zero(usage.sum()) && found.inode().entries() == 0 && !found.inode().partitioned();
}

awaitable<Result<void>> enforce_quota(RingClient& client, std::uint64_t dir, wire::Amount limit) {
  const bool limits = !is_zero(limit);
  if (limits) CO_TRY_VOID(co_await prepare_for_quota(client, dir));
  CO_TRY_VOID(co_await set_quota(client, dir, std::move(limit)));
  if (limits) co_await client.runtime().sleep(kInForceAfter);
  co_return Result<void>();
}

}  // namespace chordfs::cli
