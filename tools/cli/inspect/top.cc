// chordfs top: which mounts and nodes have how much to do, live.
#include <fmt/format.h>
#include <unistd.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <cstdio>
#include <deque>
#include <ranges>

#include "proto/base/text/utf8.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/screen.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/activity.h"

namespace chordfs::cli {

namespace {
namespace json = boost::json;

constexpr Duration kTopRefresh = 1s;
/// Mounts tell every three seconds what they have done: over a shorter time their rates would jump.
constexpr Duration kOver = 10s;
constexpr std::size_t kRowsMax = 20;

/// The last looks, as far back as kOver.
class Looks {
 public:
  void add(Look look) {
    looks_.push_back(std::move(look));
    while (looks_.size() > 2 && looks_.back().at - looks_[1].at >= kOver) looks_.pop_front();
  }
  Duration over() const { return looks_.back().at - looks_.front().at; }
  Activity activity() const { return activity_over(looks_); }

 private:
  std::deque<Look> looks_;
};

std::string rate(double bytes) {
  return human(static_cast<std::uint64_t>(bytes));
}

std::string latency_text(Duration time) {
  return fmt::format("{:.1f} ms", milliseconds(time));
}

std::string top_text(const Activity& activity) {
  using enum Table::Align;
  constexpr std::size_t kNameWidth = 24, kNumberWidth = 10;
  const auto number = [](std::string_view title) { return Table::Column{title, right, kNumberWidth}; };
  Table mounts({{"MOUNT", left, kNameWidth},
                number("CALLS/s"),
                number("LATENCY"),
                number("READ/s"),
                number("WRITTEN/s"),
                {"TOP OPERATION"}});
  for (const auto& one : activity.mounts | std::views::take(kRowsMax))
    mounts.add({printable(one.name), fmt::format("{:.0f}", one.per_second), latency_text(one.each), rate(one.read),
                rate(one.written), printable(one.mostly)});
  Table nodes(
      {{"NODE", left, kNameWidth}, number("REQUESTS/s"), number("LATENCY"), number("DISK SYNC"), {"TOP OPERATION"}});
  for (const auto& one : activity.nodes | std::views::take(kRowsMax))
    nodes.add({printable(one.name), fmt::format("{:.0f}", one.per_second), latency_text(one.each),
               one.sync ? latency_text(*one.sync) : "-", printable(one.mostly)});
  return mounts.text() + (activity.mounts.empty() ? "(no program uses a mount)\n\n" : "\n") + nodes.text();
}

json::array to_json(const std::vector<Doing>& all) {
  json::array rows;
  for (const auto& one : all)
    rows.push_back(json::object{{"name", utf8(one.name)},
                                {"calls_per_second", one.per_second},
                                {"milliseconds", milliseconds(one.each)},
                                {"most_time", utf8(one.mostly)},
                                {"read_per_second", one.read},
                                {"written_per_second", one.written},
                                {"sync_milliseconds", one.sync ? json::value(milliseconds(*one.sync)) : nullptr}});
  return rows;
}

awaitable<Result<Look>> sample_activity(RingClient& client) {
  CO_TRY(auto statuses, co_await client.walk(false));
  co_return Look{client.runtime().now(), std::move(statuses)};
}

awaitable<Result<int>> show_on_screen(RingClient& client) {
  Screen screen;
  Looks looks;
  for (;;) {
    if (auto next = co_await sample_activity(client)) {
      looks.add(*std::move(next));
      screen.show(looks.over() == Duration() ? "measuring …\n" : top_text(looks.activity()) + "\nq: quit\n");
    } else {
      screen.show(fmt::format("no node answers: {}\n", next.error().text()));
    }
    if (co_await screen.quit_within(client.runtime(), kTopRefresh)) co_return kDone;
  }
}

awaitable<Result<int>> show_top_once(RingClient& client, bool as_json) {
  Looks looks;
  do {
    CO_TRY(auto next, co_await sample_activity(client));
    looks.add(std::move(next));
    co_await client.runtime().sleep(kTopRefresh);
  } while (looks.over() + kTopRefresh < kOver);
  const auto activity = looks.activity();
  if (as_json)
    print_json({{"mounts", to_json(activity.mounts)}, {"nodes", to_json(activity.nodes)}});
  else
    fmt::print("{}", top_text(activity));
  co_return kDone;
}
}  // namespace

void add_top(Program& program) {
  add(program,
      {.name = "top",
       .what = "Shows the load of mounts and nodes, live; on a pipe, once for ten seconds",
       .example = "chordfs top --via 6000",
       .json = "one object: mounts[], nodes[], each: name, calls_per_second, milliseconds (mean latency), most_time "
               "(top operation),\n"
               "read_per_second, written_per_second (bytes), sync_milliseconds (of the log; null: none)"},
      [](const Shared& shared) {
        return with_client(shared, [&](RingClient& client) {
          const bool screen = !shared.json && isatty(STDOUT_FILENO) == 1;
          return screen ? show_on_screen(client) : show_top_once(client, shared.json);
        });
      });
}

}  // namespace chordfs::cli
