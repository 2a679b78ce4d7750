#include <fmt/format.h>

#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <string>

#include "proto/client/whole_ring.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"

namespace chordfs::cli {

namespace {
struct Timeouts {
  std::optional<std::chrono::seconds> lock, session;
};

awaitable<Result<int>> show_or_set_timeouts(RingClient& client, Timeouts wanted, bool as_json) {
  if (wanted.lock || wanted.session) CO_TRY_VOID(co_await require_feature(client, feature::kCourtesy));
  CO_TRY(const auto settings, co_await change_settings(client, [&](wire::RingSettings& changed) {
           if (wanted.lock) changed.set_lock_timeout_seconds(static_cast<std::uint64_t>(wanted.lock->count()));
           if (wanted.session) changed.set_session_timeout_seconds(static_cast<std::uint64_t>(wanted.session->count()));
           return Result<void>();
         }));
  if (as_json)
    print_json(
        {{"lock_seconds", lock_timeout(settings).count()}, {"session_seconds", session_timeout(settings).count()}});
  else
    fmt::print("a silent mount loses a lock that another mount wants after {}, and its session after {}\n",
               span_text(lock_timeout(settings)), span_text(session_timeout(settings)));
  co_return kDone;
}

Result<std::optional<std::chrono::seconds>> parse_timeout(const std::string& typed) {
  if (typed.empty()) return std::optional<std::chrono::seconds>();
  TRY(const auto span, parse_span(typed));
  if (span < kLockTimeout)
    return Error{Errc::invalid, fmt::format("a timeout must be at least {}", span_text(kLockTimeout))};
  return std::optional<std::chrono::seconds>(span);
}
}  // namespace

void add_timeouts(Program& program) {
  const auto typed = std::make_shared<std::array<std::string, 2>>();
  const auto sub = add(program,
                       {.name = "timeouts",
                        .what = "Shows or sets how long a silent mount keeps its locks and its session",
                        .example = "chordfs timeouts --lock 90s",
                        .json = "one object: lock_seconds, session_seconds"},
                       [typed](const Shared& shared) {
                         const auto lock = parse_timeout(typed->front());
                         const auto session = parse_timeout(typed->back());
                         if (!lock || !session) return wrong_usage(shared, (lock ? session : lock).error().context);
                         return with_client(shared, [&](RingClient& client) {
                           return show_or_set_timeouts(client, {*lock, *session}, shared.json);
                         });
                       });
  sub.option("--lock", typed->front(),
             "After this silence another mount may take a lock, and the holder's descriptors of that file fail: 12s "
             "(the default and the least), 90s, 10min");
  sub.option("--session", typed->back(),
             "After this silence a mount loses all its locks and its cached directory changes, and the space of its "
             "temporary files is freed: 24h (the default), 7d");
}

}  // namespace chordfs::cli
