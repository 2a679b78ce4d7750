// chordfs class ls, create and change.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <boost/json/array.hpp>
#include <map>
#include <set>

#include "proto/base/at_end.h"
#include "proto/base/text/words.h"
#include "proto/client/whole_ring.h"
#include "tools/cli/classes/verbs.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/cli/reports/layouts.h"

namespace chordfs::cli {

namespace {

constexpr Duration kLookAtClassEvery = 500ms, kNewClassWaitMax = 10s;

struct TagCount {
  std::size_t disks = 0, guessed = 0;
  std::set<std::string> nodes;
};

std::map<std::string, TagCount> count_tags(const std::vector<wire::Status>& statuses) {
  std::map<std::string, TagCount> tags;
  for (const auto& status : statuses)
    for (const auto& disk : status.blocks().disks()) {
      if (disk.tag().name().empty()) continue;
      auto& count = tags[printable(disk.tag().name())];
      ++count.disks;
      count.guessed += disk.tag().is_guess() ? 1 : 0;
      count.nodes.insert(status.peer().node());
    }
  return tags;
}

std::string ageing_text(const StorageClasses& classes, ClassNumber number) {
  const auto& one = listed_class(classes, number);
  if (one.after_seconds() == 0) return "-";
  return class_name(classes, one.then()) + " after " + span_text(std::chrono::seconds(one.after_seconds()));
}

std::vector<std::string> sharers_of(const StorageClasses& classes, ClassNumber number) {
  std::vector<std::string> names;
  for (ClassNumber other = 0; other < count_classes(classes); ++other)
    if (other != number && (covers_disks(classes, number, other) || covers_disks(classes, other, number)))
      names.push_back(class_name(classes, other));
  return names;
}

void print_classes_json(const std::vector<ClassHealth>& rows, const StorageClasses& classes, const RingLook& look) {
  boost::json::array listed, tags;
  for (ClassNumber number = 0; number < rows.size(); ++number) {
    const auto& one = listed_class(classes, number);
    const auto sharers = sharers_of(classes, number);
    auto row = to_json(rows[number]);
    row["then"] = one.after_seconds() == 0 ? boost::json::value() : boost::json::value(class_name(classes, one.then()));
    row["after_seconds"] = one.after_seconds();
    row["shares_space_with"] = boost::json::array(sharers.begin(), sharers.end());
    listed.push_back(std::move(row));
  }
  for (const auto& [tag, count] : count_tags(look.statuses))
    tags.push_back(boost::json::object{
        {"tag", tag}, {"disks", count.disks}, {"nodes", count.nodes.size()}, {"guessed", count.guessed}});
  print_json({{"classes", std::move(listed)}, {"tags", std::move(tags)}});
}

void print_classes(const std::vector<ClassHealth>& rows, const StorageClasses& classes, const RingLook& look) {
  using enum Table::Align;
  Table table({{"CLASS"},
               {"DISKS"},
               {"REDUNDANCY"},
               {"NODES", right},
               {"STORED", right},
               {"FREE", right},
               {"THEN"},
               {"SHARES SPACE WITH"}});
  for (ClassNumber number = 0; number < rows.size(); ++number) {
    const auto& one = rows[number];
    const auto sharers = sharers_of(classes, number);
    table.add({one.name, one.tag, one.redundancy_text(), std::to_string(one.nodes), human(one.stored_bytes),
               human(one.space.bytes_free), ageing_text(classes, number),
               sharers.empty() ? "-" : fmt::format("{}", fmt::join(sharers, ", "))});
  }
  fmt::print("{}", table.text());
  for (const auto& [tag, count] : count_tags(look.statuses))
    fmt::print("tag {}: {} on {}{}\n", tag, count_text(count.disks, "disk"), count_text(count.nodes.size(), "node"),
               count.guessed == 0 ? ""
                                  : fmt::format("; guessed for {}, as virtual or unknown devices: confirm it with "
                                                "chordfs disk tag",
                                                count.guessed));
  for (const auto& line : notes_on(rows)) fmt::print("{}\n", line);
}

Result<void> judge_class(const Outlook& before, const Outlook& after, bool is_new, bool force) {
  auto fits = check_layout(before, after);
  if (fits.code() == Errc::invalid) return fits;
  if (force) return {};
  auto lost = given_up(before.safety, after.safety);
  if (lost.empty() && after.replicas == 1 && before.replicas > 1) lost.emplace_back("losing any node would lose files");
  // A lack of space or of hosts is more than a matter of taste.
  if (!fits && (lost.empty() || !check_layout(after, after) || after.stored_bytes > before.stored_bytes)) return fits;
  if (lost.empty()) return {};
  const auto what = fmt::format("in class {}, {}", after.class_name, fmt::join(lost, ", and "));
  // A new class takes nothing from existing files, so only a dangerous one needs a yes.
  if (is_new && fits && after.safety.data.nodes > 0) {
    fmt::print(stderr, "Note: {}.\n", what);
    return {};
  }
  const auto answer = ask_yes_or_no("Less safety: " + what + ".\nGo on?");
  if (answer.value_or(false)) return {};
  return {Errc::not_permitted, answer ? "nothing was changed" : what + ": add --force if you accept that"};
}

/// Fails if the blocks cannot get there without an administrator.
Result<void> check_class_progress(const Health& health, const ClassHealth& one) {
  if (health.transfers.is_paused && one.has_data)
    return {Errc::not_permitted,
            "the class is changed, but rebalancing is paused: to move its blocks, run chordfs rebalance resume"};
  if (health.transfers.lost_blocks > 0)
    return {Errc::corrupt, "the class is changed, but some blocks cannot be read: chordfs verify lists their files"};
  return {};
}

std::string class_progress_text(const Health& health, const ClassHealth& one) {
  const auto& stalls = health.transfers.stalls;
  const auto left = std::max(health.bytes_left(), one.misplaced_bytes + one.unconverted_bytes);
  if (!stalls.empty())
    return fmt::format("{} to go; {}: {}", human(left), printable(stalls[0].node), printable(stalls[0].why));
  return fmt::format("{} to go{}; Ctrl-C stops only this command", human(left),
                     health.count(NodeHealth::State::down) > 0 ? ", waiting for a node" : "");
}

/// Returns true once all blocks are as the class wants them.
awaitable<Result<bool>> follow_class(RingClient& client, DefinedClass defined, bool waits_for_blocks) {
  const AtEnd clear([] { show_status(""); });
  for (const auto until = client.runtime().now() + kNewClassWaitMax;;
       co_await client.runtime().sleep(kLookAtClassEvery)) {
    CO_TRY(const auto health, co_await look_at_health(client));
    const bool is_late = client.runtime().now() >= until;
    if (!is_in_force(health, defined)) {
      if (!is_late) continue;
      CO_TRY(const auto classes, co_await read_classes(client));
      if (listed_class(classes, defined.number).SerializeAsString() != defined.definition.SerializeAsString())
        co_return Error{Errc::stale, "another command has changed the class in the meantime: see chordfs class ls"};
      continue;
    }
    const auto& one = health.classes[defined.number];
    if (one.is_settled() || (!waits_for_blocks && (one.has_data || one.arcs_moving == 0 || is_late)))
      co_return one.is_settled();
    if (is_late) CO_TRY_VOID(check_class_progress(health, one));
    show_status(class_progress_text(health, one).substr(0, terminal_width() - 1));
  }
}

}  // namespace

awaitable<Result<int>> list_classes(RingClient& client, ClassFlags flags) {
  CO_TRY_VOID(co_await require_feature(client, feature::kStorageClasses));
  CO_TRY(auto look, co_await look_at_ring(client));
  auto& classes = look.health.map.classes;
  extend_classes(classes, 1);
  (flags.json ? print_classes_json : print_classes)(classes_of(look.health, look.statuses), classes, look);
  co_return kDone;
}

awaitable<Result<int>> change_class(RingClient& client, ClassChange change, ClassFlags flags) {
  const auto judge = [&](const Outlook& before, const Outlook& after) {
    return judge_class(before, after, change.creates, flags.force);
  };
  CO_TRY(const auto defined, co_await define_class(client, change, judge));
  const bool moves_blocks = !change.creates && (change.disks || change.replicas || change.layout);
  CO_TRY(const bool is_settled, co_await follow_class(client, defined, moves_blocks && !flags.no_wait));
  if (change.then && !change.then->empty())
    fmt::print(stderr,
               "Note: files age only while one machine runs the timer: systemctl enable --now chordfs-ageing.timer\n");
  if (flags.json) co_return co_await list_classes(client, flags);
  fmt::print("class {} is {}{}\n", defined.definition.name(), change.creates ? "created" : "changed",
             moves_blocks && !is_settled ? "; the nodes move its blocks in the background: see chordfs status" : "");
  co_return kDone;
}

}  // namespace chordfs::cli
