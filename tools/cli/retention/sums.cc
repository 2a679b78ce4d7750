#include "tools/cli/retention/sums.h"

#include <fmt/format.h>

#include <algorithm>

#include "fuse/fs/core/core.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/posix/amount.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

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

}  // namespace chordfs::cli
