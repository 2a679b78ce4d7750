// chordfs coding shows and changes the erasure code of a ring, and follows the conversion.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "proto/client/whole_ring.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/layouts.h"

namespace chordfs::cli {

namespace {
constexpr Duration kConversionLookEvery = 1s;

struct CodingAsked {
  std::vector<std::string> words;
  std::optional<Layout> layout;
  bool no_wait = false, force = false;
};

/// Returns the number of the settings that have the layout.
awaitable<Result<std::uint64_t>> set_layout(RingClient& client, const RingLook& look, Layout layout, bool force) {
  const auto before = outlook_with(look, look.health.map), after = outlook_with(look, layout);
  CO_TRY(const auto settings, co_await change_settings(client, [&](wire::RingSettings& wanted) -> Result<void> {
           if (wanted.layout() == layout.number()) return {};
           wanted.set_layout(layout.number());
           const auto allowed = check_layout(before, after);
           return force && allowed.code() == Errc::not_permitted ? Result<void>() : allowed;
         }));
  auto map = look.health.map;
  map.layout = layout;
  warn_of_change(look, look.health.map, map);
  co_return settings.number();
}

/// Fails if the conversion cannot end without an administrator.
Result<void> check_progress(const Health& health) {
  const auto& transfers = health.transfers;
  if (transfers.unconverted_bytes == 0) return {};
  if (transfers.is_paused)
    return {
        Errc::not_permitted,
        "the erasure code is set, but rebalancing is paused: to convert existing data, run chordfs rebalance resume"};
  if (transfers.lost_blocks > 0)
    return {Errc::corrupt,
            "the conversion continues, but some blocks cannot be read: chordfs verify lists the affected files"};
  return {};
}

awaitable<Result<RingLook>> follow_conversion(RingClient& client, Layout layout, std::uint64_t settings, bool no_wait) {
  for (bool was_stalled = false;; co_await client.runtime().sleep(kConversionLookEvery)) {
    auto look = co_await look_at_ring(client);
    if (look.code() == Errc::not_permitted || look.code() == Errc::cancelled || (!look && no_wait)) co_return look;
    if (!look) show_status("no node answers");
    if (!look || std::ranges::none_of(look->statuses, [&](const auto& node) { return node.settings() >= settings; }))
      continue;
    const auto& health = look->health;
    if (health.layout != layout)
      co_return Error{Errc::stale, fmt::format("another command has changed the erasure code to {} in the meantime",
                                               health.layout.text())};
    if (no_wait || health.is_converted()) co_return look;
    CO_TRY_VOID(check_progress(health));
    // The status line may be too short for the cause, and a script has none.
    const bool is_stalled = health.transfers.bytes_per_second == 0 && !health.transfers.stalls.empty();
    if (is_stalled && !was_stalled) {
      show_status("");
      fmt::print(stderr, "{}. The conversion is stalled: see chordfs status.\n", conversion_text(health));
    }
    was_stalled = is_stalled;
    show_status(conversion_text(health).substr(0, terminal_width() - 1));
  }
}

awaitable<Result<int>> coding(RingClient& client, CodingAsked asked, bool as_json) {
  CO_TRY_VOID(co_await require_feature(client, feature::kErasureCoding));
  CO_TRY(auto look, co_await look_at_ring(client));
  if (const auto layout = asked.layout) {
    CO_TRY(const auto settings, co_await set_layout(client, look, *layout, asked.force));
    if (!asked.no_wait && stderr_is_terminal())
      fmt::print(stderr, "The nodes convert existing blocks in the background; Ctrl-C stops only this command.\n");
    auto last = co_await follow_conversion(client, *layout, settings, asked.no_wait);
    show_status("");
    CO_TRY(look, std::move(last));
  }
  if (as_json)
    print_json(coding_json(look));
  else
    fmt::print("{}\n{}", conversion_text(look.health), asked.layout ? "" : layouts_text(look));
  co_return kDone;
}
}  // namespace

void add_coding(Program& program) {
  auto asked = std::make_shared<CodingAsked>();
  const auto sub =
      add(program,
          {.name = "coding",
           .what = "Shows or changes the erasure code of large blocks",
           .example = "chordfs coding 4+2",
           .json = "one object: coding (off, or K+M), done (bool), paused (bool), stored_bytes, unconverted_bytes (a "
                   "part of it),\n"
                   "convert_bytes (of files, to go), bytes_per_second, seconds_left (or null),\n"
                   "choices[coding, overhead, stored_bytes, capacity_bytes, data_survives_nodes, data_survives_hosts,\n"
                   "data_survives_zones, service_survives_nodes, service_survives_hosts, service_survives_zones, "
                   "needs_force (bool)]"},
          [asked](const Shared& shared) {
            if (!asked->words.empty()) {
              const auto layout = parse_layout(fmt::format("{}", fmt::join(asked->words, " ")));
              if (!layout) return wrong_usage(shared, "CODE: " + layout.error().context);
              asked->layout = *layout;
            }
            return with_client(shared, [&](RingClient& client) { return coding(client, *asked, shared.json); });
          });
  sub.option("CODE", asked->words,
             "K+M for K data and M parity fragments, or off for replicas (default: compare the choices)");
  sub.flag("--no-wait", asked->no_wait, "Do not wait for the conversion; chordfs coding shows its progress");
  sub.flag("--force", asked->force,
           "Proceed even if the loss of one host or zone would lose data, or free space is short");
}

}  // namespace chordfs::cli
