// chordfs class defines storage classes, and gives them to directories.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <memory>
#include <string_view>

#include "proto/base/text/words.h"
#include "proto/wire/settings.h"
#include "tools/cli/classes/verbs.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/times.h"
#include "tools/cli/reports/layouts.h"

namespace chordfs::cli {

namespace {

struct ClassAsked {
  std::string verb = "ls";
  std::vector<std::string> words;
  std::string disks, code, name, then, after;
  std::optional<std::int64_t> replicas;
  ClassFlags flags;
};

struct ClassVerb {
  std::string_view name, arguments, options;
};
constexpr std::array<ClassVerb, 7> kClassVerbs{{
    {"ls", "", ""},
    {"create", "NAME", "--disks --replicas --code --then --after --force"},
    {"change", "NAME", "--disks --replicas --code --then --after --force --name --no-wait"},
    {"get", "PATH", ""},
    {"set", "DIR NAME", "--new-only --dry-run --force"},
    {"unset", "DIR", "--new-only --dry-run --force"},
    {"apply", "DIR", "--ageing --dry-run --force"},
}};

std::string label_of(std::string_view typed) {
  return lower_case(trimmed(typed));
}

Result<void> check_class_usage(const ClassAsked& asked) {
  const auto& verb = *std::ranges::find(kClassVerbs, asked.verb, &ClassVerb::name);
  const auto wanted = verb.arguments.empty() ? 0 : 1 + std::ranges::count(verb.arguments, ' ');
  if (std::ssize(asked.words) != wanted)
    return {Errc::invalid, fmt::format("{} takes {}", verb.name, wanted == 0 ? "no arguments" : verb.arguments)};
  const auto& flags = asked.flags;
  for (const auto& [option, is_given] : {std::pair("--disks", !asked.disks.empty()),
                                         {"--replicas", asked.replicas.has_value()},
                                         {"--code", !asked.code.empty()},
                                         {"--then", !asked.then.empty()},
                                         {"--after", !asked.after.empty()},
                                         {"--name", !asked.name.empty()},
                                         {"--force", flags.force},
                                         {"--no-wait", flags.no_wait},
                                         {"--new-only", flags.new_only},
                                         {"--dry-run", flags.dry_run},
                                         {"--ageing", flags.ageing}})
    if (is_given && !verb.options.contains(option))
      return {Errc::invalid, fmt::format("{} does not go with {}", option, verb.name)};
  if (flags.new_only && flags.dry_run) return {Errc::invalid, "--new-only moves nothing, so it needs no --dry-run"};
  return {};
}

Result<void> read_ageing(const ClassAsked& asked, ClassChange& change) {
  if (const auto then = label_of(asked.then); !then.empty()) change.then = then == kNoClass ? "" : then;
  if (asked.after.empty()) return {};
  TRY(change.after, parse_span(asked.after));
  if (change.after == 0s) return {Errc::invalid, "--after must be at least 1s: --then none ends the ageing"};
  if (change.then == "") return {Errc::invalid, "--then none takes no --after"};
  return {};
}

Result<ClassChange> read_change(const ClassAsked& asked) {
  ClassChange change{.subject = label_of(asked.words.front()), .creates = asked.verb == "create"};
  if (change.creates) TRY_VOID(check_class_name(change.subject));
  if (!asked.name.empty()) TRY_VOID(check_class_name(change.name.emplace(label_of(asked.name))));
  if (!asked.disks.empty()) change.disks = label_of(asked.disks);
  if (asked.replicas && !asked.code.empty())
    return {Errc::invalid, "a class has either --replicas or --code: give only one"};
  if (asked.replicas)
    TRY_VOID(
        check_replica_count(change.replicas.emplace(std::clamp<std::int64_t>(*asked.replicas, 0, kReplicasMax + 1))));
  if (!asked.code.empty()) {
    TRY(change.layout, parse_layout(asked.code));
  }
  TRY_VOID(read_ageing(asked, change));
  if (!change.creates && !change.name && !change.disks && !change.replicas && !change.layout && !change.then &&
      !change.after)
    return {Errc::invalid, "say what is to change: --disks, --replicas, --code, --then, --after or --name"};
  return change;
}

/// An unset variable of a script must not pass for the default.
std::string empty_value(const std::string& typed) {
  return trimmed(typed).empty() ? "the value is empty" : "";
}

int run_class(ClassAsked asked, Shared shared) {
  if (asked.verb == "list") asked.verb = "ls";
  if (const auto usage = check_class_usage(asked); !usage) return wrong_usage(shared, usage.error().context);
  auto& flags = asked.flags;
  flags.json = shared.json;
  if (asked.verb == "ls") return with_client(shared, [&](RingClient& client) { return list_classes(client, flags); });
  if (asked.verb == "create" || asked.verb == "change") {
    const auto change = read_change(asked);
    if (!change) return wrong_usage(shared, change.error().context);
    return with_client(shared, [&](RingClient& client) { return change_class(client, *change, flags); });
  }
  const auto path = path_of(asked.words.front(), shared);
  return with_files(
      shared, asked.verb == "get" || flags.dry_run ? Opens::nothing : Opens::files, [&](FileSystem& files, Undo&) {
        if (asked.verb == "get") return get_class(files, path, flags);
        if (asked.verb == "apply") return apply_class(files, path, flags);
        return set_class(files, path, asked.verb == "set" ? std::optional(label_of(asked.words.back())) : std::nullopt,
                         flags);
      });
}

}  // namespace

void add_class(Program& program) {
  auto asked = std::make_shared<ClassAsked>();
  const auto sub = add(
      program,
      {.name = "class",
       .what = "Defines storage classes, and moves directories to them",
       .example = "chordfs class create fast --disks ssd --replicas 3",
       .json = "one object. ls, create, change: classes[name, disks, replicas, coding, has_data, nodes, full_nodes,\n"
               "bytes_total, bytes_free, stored_bytes, misplaced_bytes, unconverted_bytes, arcs_degraded, settled,\n"
               "can_lose, data_survives, then, after_seconds, shares_space_with[]], tags[tag, disks, nodes, guessed].\n"
               "get: path, class, directory_class, set_on, bytes (by class).\n"
               "set, unset, apply: path, dry_run, files, files_moved, bytes_moved, files_left, left[path, why]"},
      [asked](const Shared& shared) { return run_class(*asked, shared); });
  sub.option(
         "VERB", asked->verb,
         "ls: list the classes; create NAME, change NAME: define one; set DIR NAME: give it to a directory and move "
         "its files; unset DIR: follow the parent again; apply DIR: move what is not in its class; get PATH")
      .one_of(std::vector<std::string>{"ls", "list", "create", "change", "get", "set", "unset", "apply"});
  sub.option("ARGUMENTS", asked->words, "The name of a class, a path, or both");
  sub.option("--disks", asked->disks, "The tag of the class's disks, or all (default: all)")
      .value_name("TAG")
      .check(empty_value);
  sub.option("--replicas", asked->replicas, "1, 3, 5 or 7 (default: as many as the ring has now)").value_name("N");
  sub.option("--code", asked->code, "An erasure code instead of replicas").value_name("K+M").check(empty_value);
  sub.option("--then", asked->then, "The class that unchanged files go to, or none")
      .value_name("CLASS")
      .check(empty_value);
  sub.option("--after", asked->after, "How long a file must be unchanged for that: 12h, 30d")
      .value_name("TIME")
      .check(empty_value);
  sub.option("--name", asked->name, "With change: a new name").value_name("NAME").check(empty_value);
  sub.flag("--new-only", asked->flags.new_only, "With set and unset: leave the existing files where they are");
  sub.flag("--dry-run", asked->flags.dry_run, "With set, unset and apply: only say how much would move");
  sub.flag("--ageing,--aging", asked->flags.ageing, "With apply: move only files below classes that have --then");
  sub.flag("--no-wait", asked->flags.no_wait, "With change: do not wait until the blocks have moved");
  sub.flag("--force", asked->flags.force,
           "Accept less safety or little space without asking; move files also into a class that is degraded");
}

}  // namespace chordfs::cli
