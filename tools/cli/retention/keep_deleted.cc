#include <fmt/format.h>

#include "proto/client/whole_ring.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"

namespace chordfs::cli {

namespace {
awaitable<Result<int>> keep_deleted(RingClient& client, std::optional<std::chrono::seconds> wanted, bool as_json) {
  CO_TRY(const auto settings, co_await change_settings(client, [&](wire::RingSettings& changed) {
           if (wanted) changed.set_keep_deleted_seconds(static_cast<std::uint64_t>(wanted->count()));
           return Result<void>();
         }));
  CO_TRY(const auto nodes, co_await client.walk(false));
  std::uint64_t bytes = 0;
  for (const auto& node : nodes) bytes += node.trash_bytes() + node.trash_held_bytes();
  const auto span =
      settings.has_keep_deleted_seconds() ? std::chrono::seconds(settings.keep_deleted_seconds()) : kKeepDeleted;
  if (as_json)
    print_json({{"seconds", span.count()}, {"bytes", bytes}});
  else if (span.count() == 0)
    fmt::print("removed files are not kept\n");
  else
    fmt::print("removed files are kept for {}, unless their space is needed; the trash holds {}\n", span_text(span),
               human(bytes));
  co_return kDone;
}
}  // namespace

void add_keep_deleted(Program& program) {
  auto typed = std::make_shared<std::string>();
  const auto sub =
      add(program,
          {.name = "keep-deleted",
           .what = "Shows or sets the retention time of the trash",
           .example = "chordfs keep-deleted 7d",
           .json = "one object: seconds, bytes (in the trash)"},
          [typed](const Shared& shared) {
            const auto span = parse_span(*typed);
            if (!span && !typed->empty()) return wrong_usage(shared, span.error().context);
            const auto wanted = span ? std::optional(*span) : std::nullopt;
            return with_client(shared, [&](RingClient& client) { return keep_deleted(client, wanted, shared.json); });
          });
  sub.option("TIME", *typed,
             "How long removed files stay in the trash: 30min, 24h, 7d; 0 turns the trash off. Files that have been "
             "there longer are purged immediately");
}

}  // namespace chordfs::cli
