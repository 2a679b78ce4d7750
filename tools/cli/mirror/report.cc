// `chordfs mirror status` shows the ring's secondaries, its demoted directories, and the snapshots held for other
// rings.
#include <fmt/format.h>

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "proto/base/text/utf8.h"
#include "proto/snapshots/ring_time.h"
#include "proto/wire/epochs.h"
#include "proto/wire/mirrors.h"
#include "tools/cli/mirror/sites.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"

namespace chordfs::cli {

namespace {
struct MirrorReport {
  std::int64_t now = 0;
  boost::json::array mirrors = {}, holds = {};
  std::string text = {};
  bool is_well = true;
};

std::string_view state_of(const wire::Mirror& mirror, bool is_working) {
  if (mirror.paused()) return "paused";
  if (is_working) return "syncing";
  return !mirror.error().empty() ? "failed" : mirror.dirty() ? "interrupted" : "idle";
}

/// This is what the record alone does not tell.
struct SecondaryFacts {
  bool is_working = false, is_recovered = false;
  std::vector<std::string> kept = {};
};

awaitable<Result<std::vector<std::string>>> kept_snapshots(RingClient& client, const wire::Mirror& mirror) {
  std::vector<std::string> names;
  for (const auto& one : mirror.kept()) {
    CO_TRY(const bool exists, co_await mirror::still_exists(client, one));
    if (exists) names.push_back(one.name());
  }
  co_return names;
}

std::string kept_text(const std::string& name) {
  return fmt::format("keeps {}, which may have files that the primary has lost, until chordfs snapshot rm\n",
                     printable(name));
}

awaitable<Result<SecondaryFacts>> facts_of(RingClient& client, const wire::Mirror& mirror, std::uint64_t epoch) {
  SecondaryFacts facts;
  CO_TRY(facts.is_working, co_await mirror::is_session_alive(client, mirror.worker()));
  facts.is_recovered = mirror.is_recovered() || epoch_of_cut(mirror.base().cut()) < epoch;
  CO_TRY(facts.kept, co_await kept_snapshots(client, mirror));
  co_return facts;
}

boost::json::array json_of(const std::vector<std::string>& names) {
  boost::json::array list;
  for (const auto& name : names) list.emplace_back(utf8(name));
  return list;
}

void add_secondary(MirrorReport& report, const std::string& path, const wire::Mirror& mirror,
                   const SecondaryFacts& facts) {
  const bool is_working = facts.is_working;
  const auto differences = mirror.verdict().differences();
  const auto lag = lag_of(mirror, report.now);
  const bool is_late = lag > lag_allowed(mirror), has_copy = has_commit(mirror);
  const auto or_null = [](bool has, boost::json::value value) { return has ? std::move(value) : boost::json::value(); };
  report.is_well =
      report.is_well && has_copy && !is_late && mirror.error().empty() && differences == 0 && !facts.is_recovered;
  report.mirrors.push_back(
      boost::json::object{{"dir", utf8(path)},
                          {"state", state_of(mirror, is_working)},
                          {"from", utf8(mirror.source().via())},
                          {"source", utf8(mirror.source().path())},
                          {"every_seconds", mirror.every_seconds()},
                          {"keep", mirror.keep()},
                          {"rate", mirror.rate()},
                          {"snapshot", or_null(has_copy, boost::json::value(utf8(mirror.base().name())))},
                          {"recovery_point", or_null(has_copy, seconds_of(mirror.committed().at()))},
                          {"lag_seconds", lag.count()},
                          {"late", is_late},
                          {"worker", or_null(is_working, boost::json::value(utf8(mirror.worker_name())))},
                          {"names", mirror.progress().inodes()},
                          {"bytes", mirror.progress().bytes()},
                          {"error", or_null(!mirror.error().empty(), boost::json::value(utf8(mirror.error())))},
                          {"differences", differences},
                          {"recovered", facts.is_recovered},
                          {"kept", json_of(facts.kept)}});
  auto& text = report.text;
  text += fmt::format("{}: {}{}, mirrors {} of {} every {}\n", printable(path), is_late ? "LATE, " : "",
                      state_of(mirror, is_working), printable(mirror.source().path()), printable(mirror.source().via()),
                      span_text(std::chrono::seconds(mirror.every_seconds())));
  text += has_copy ? fmt::format("  recovery point: {} ({} ago)\n", moment_text(mirror.committed().at()),
                                 human(Duration(lag)))
                   : "  the first copy is not complete\n";
  if (differences > 0)
    text += fmt::format("  DIFFERS from the primary in {} place{}: repair it with chordfs mirror sync --full\n",
                        differences, differences == 1 ? "" : "s");
  if (facts.is_recovered)
    text += "  this ring was recovered, so the copy may lack files until a round has copied everything\n";
  if (mirror::has_broken_source(mirror) && mirror.committed().at() >= mirror.added())
    text +=
        "  rounds list the whole tree, because a recovery has broken names at the primary: run chordfs verify there\n";
  for (const auto& name : facts.kept) text += "  " + kept_text(name);
  if (is_working)
    text += fmt::format("  this round: {} so far, on {}\n", progress_text(mirror.progress()),
                        printable(mirror.worker_name()));
  else if (mirror.has_progress() && mirror.error().empty())
    text += fmt::format("  last round: {}\n", progress_text(mirror.progress()));
  if (!mirror.error().empty())
    text += fmt::format("  last error: {}\n", printable(mirror.error()));
  else if ((is_late || !has_copy) && !is_working && !mirror.paused())
    text += "  no worker is running: start the service chordfs-mirror, or run chordfs mirror sync\n";
}

void add_read_only(MirrorReport& report, const std::string& path, const wire::Mirror& mirror, mirror::State role) {
  const bool is_demoted = role == mirror::State::demoted;
  const auto state = mirror::kStateNames.at(std::to_underlying(role));
  report.is_well = report.is_well && is_demoted;
  const std::vector<std::string> unflushed(mirror.unflushed().begin(), mirror.unflushed().end());
  report.mirrors.push_back(
      boost::json::object{{"dir", utf8(path)}, {"state", state}, {"unflushed", json_of(unflushed)}});
  report.text += fmt::format("{}: {}, {}\n", printable(path), state,
                             is_demoted ? "read-only" : "unfinished: repeat the command if it was interrupted");
  if (is_demoted && !unflushed.empty())
    report.text += fmt::format("  these mounts had not written back: {}\n", mirror::names_text(unflushed));
}

void add_hold(MirrorReport& report, const std::string& path, const wire::Hold& hold, std::chrono::seconds late) {
  const bool is_late = late.count() > 0;
  report.is_well = report.is_well && !is_late;
  report.holds.push_back(boost::json::object{{"dir", utf8(path)},
                                             {"snapshot", utf8(hold.snapshot().name())},
                                             {"failback", hold.owner() == 0},
                                             {"late", is_late}});
  report.text += fmt::format("{}: primary, holds {} for {}\n", printable(path), printable(hold.snapshot().name()),
                             hold.owner() == 0 ? "the failback of its former primary" : "a secondary");
  if (is_late)
    report.text += fmt::format(
        "  that is LATE by {}, and the snapshot pins space. If it is gone for good, see chordfs mirror release\n",
        human(Duration(late)));
}
}  // namespace

std::string progress_text(const wire::Mirror::Progress& progress) {
  return fmt::format("{} name{}, {} read", progress.inodes(), progress.inodes() == 1 ? "" : "s",
                     human(progress.bytes()));
}

awaitable<Result<int>> show_mirrors(RingClient& client, Ino dir, bool as_json) {
  CO_TRY(const auto settings, co_await read_settings(client));
  CO_TRY(const auto now, co_await ring_time(client));
  MirrorReport report{.now = now.latest};
  std::optional<Result<std::uint64_t>> epoch;
  for (const auto& mirror : settings.mirrors()) {
    if (dir != 0 && dir != mirror.dir()) continue;
    const auto path = (co_await known_path(client, mirror.dir())).value_or(mirror.path());
    if (mirror.state() != wire::Mirror::SECONDARY) {
      add_read_only(report, path, mirror, mirror::state_of(settings, mirror.dir()));
      continue;
    }
    if (!epoch) epoch = co_await recovery_epoch(client);
    CO_TRY(const auto facts, co_await facts_of(client, mirror, epoch->value_or(epoch_of_cut(settings.last_cut()))));
    add_secondary(report, path, mirror, facts);
  }
  // The recovery point matters most when the ring is in trouble, so it is shown all the same.
  if (epoch && !*epoch) {
    report.is_well = false;
    report.text += fmt::format("Some arcs of this ring do not answer: see chordfs status ({})\n",
                               printable(epoch->error().context));
  }
  for (const auto& hold : settings.holds()) {
    const auto held = hold.snapshot().dir();
    if (dir != 0 && dir != held) continue;
    const auto path = (co_await known_path(client, held)).value_or(fmt::format("inode {:x}", held));
    add_hold(report, path, hold, late_by(settings, hold, report.now));
  }
  for (const auto& former : settings.former_mirrors()) {
    if (dir != 0 && dir != former.dir()) continue;
    CO_TRY(const auto kept, co_await kept_snapshots(client, former));
    const auto path = kept.empty() ? "" : (co_await known_path(client, former.dir())).value_or(former.path());
    for (const auto& name : kept) report.text += fmt::format("{}: {}", printable(path), kept_text(name));
  }
  if (dir != 0 && report.text.empty()) co_return Error{Errc::not_found, "it is neither a mirror nor mirrored"};
  if (as_json)
    print_json({{"mirrors", std::move(report.mirrors)}, {"holds", std::move(report.holds)}});
  else
    fmt::print("{}", report.text.empty() ? "there is no mirror\n" : report.text);
  co_return report.is_well ? kDone : kFailed;
}

}  // namespace chordfs::cli
