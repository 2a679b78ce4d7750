// chordfs repair-rate and chordfs rebalance show and change how the nodes copy blocks in the background.
#include <fmt/core.h>

#include "proto/base/text/quantities.h"
#include "proto/base/text/words.h"
#include "proto/client/whole_ring.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
using SettingsChange = std::function<void(wire::RingSettings&)>;

/// An empty `change` only reads the settings.
awaitable<Result<int>> set_background(RingClient& client, SettingsChange change, bool as_json) {
  CO_TRY_VOID(co_await require_feature(client, feature::kPlacement));
  CO_TRY(const auto settings, co_await change_settings(client, [&](wire::RingSettings& wanted) {
           if (change) change(wanted);
           return Result<void>();
         }));
  const auto rate = settings.repair_rate();
  if (as_json)
    print_json({{"bytes_per_second", rate == 0 ? boost::json::value() : rate},
                {"rebalance_paused", settings.rebalance_paused()}});
  else
    fmt::print("each node repairs and moves blocks {}; rebalancing is {}\n",
               rate == 0 ? "as fast as the load allows" : fmt::format("at up to {}/s", human(rate)),
               settings.rebalance_paused() ? "paused" : "on");
  co_return kDone;
}

Result<std::uint64_t> parse_rate(std::string_view typed) {
  constexpr std::uint64_t kRateMin = 1U << 20;
  auto text = trimmed(typed);
  if (const auto word = lower_case(text); word == "auto" || word == "off" || word == "unlimited") return 0;
  if (text.ends_with("/s")) text.remove_suffix(2);
  TRY(const auto rate, parse_size(text));
  if (rate < kRateMin)
    return {Errc::invalid,
            "the rate must be at least 1M a second, or auto; to stop rebalancing, run chordfs rebalance pause"};
  return rate;
}

constexpr auto kBackgroundJson = "one object: bytes_per_second (null: auto), rebalance_paused";
}  // namespace

void add_repair_rate(Program& program) {
  auto typed = std::make_shared<std::string>();
  const auto sub =
      add(program,
          {.name = "repair-rate",
           .what = "Shows or caps the bandwidth of repair and rebalancing",
           .example = "chordfs repair-rate 200M",
           .json = kBackgroundJson},
          [typed](const Shared& shared) {
            SettingsChange change;
            if (!typed->empty()) {
              const auto rate = parse_rate(*typed);
              if (!rate) return wrong_usage(shared, "RATE: " + rate.error().context);
              change = [rate = *rate](wire::RingSettings& settings) { settings.set_repair_rate(rate); };
            }
            return with_client(shared, [&](RingClient& client) { return set_background(client, change, shared.json); });
          });
  sub.option(
      "RATE", *typed,
      "Bytes a second that each node may read and write for repair and rebalancing, such as 200M; auto lifts the cap");
}

void add_rebalance(Program& program) {
  auto verb = std::make_shared<std::string>();
  const auto sub =
      add(program,
          {.name = "rebalance",
           .what = "Pauses or resumes rebalancing and erasure code conversion",
           .example = "chordfs rebalance pause",
           .json = kBackgroundJson},
          [verb](const Shared& shared) {
            SettingsChange change;
            if (!verb->empty())
              change = [verb](wire::RingSettings& settings) { settings.set_rebalance_paused(*verb == "pause"); };
            return with_client(shared, [&](RingClient& client) { return set_background(client, change, shared.json); });
          });
  sub.option("VERB", *verb, "A pause does not stop repair, `chordfs disk drain` or `chordfs leave`")
      .one_of(std::vector<std::string>{"pause", "resume"});
}

}  // namespace chordfs::cli
