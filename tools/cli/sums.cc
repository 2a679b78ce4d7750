#include "tools/cli/sums.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/client/whole_ring.h"
#include "proto/wire/amount.h"
#include "tools/cli/text.h"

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

}  // namespace chordfs::cli
