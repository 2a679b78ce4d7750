#include <fmt/format.h>

#include <algorithm>

#include "proto/base/text/utf8.h"
#include "proto/snapshots/ring_time.h"
#include "proto/wire/rights.h"
#include "tools/cli/access/members.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/table.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
namespace json = boost::json;

std::string_view role_name(std::uint32_t role) {
  return name_of(role_of(role));
}

json::object to_json(const wire::Member& member) {
  json::object row{{"name", utf8(member.name())},
                   {"role", role_name(member.role())},
                   {"key", hex(member.key())},
                   {"since", member.since() / 1'000'000'000},
                   {"invited_by", utf8(member.invited_by())}};
  row["revoked"] = member.revoked() == 0 ? json::value(nullptr) : json::value(member.revoked() / 1'000'000'000);
  return row;
}

awaitable<Result<int>> show_members(RingClient& client, bool as_json) {
  CO_TRY(auto all, co_await list_members(client));
  std::ranges::sort(all.members, {}, [](const auto& one) { return std::pair(one.revoked() != 0, one.since()); });
  CO_TRY(const auto now, co_await ring_time(client));
  std::erase_if(all.invites, [&](const auto& one) { return one.ends() <= now.earliest; });
  std::ranges::sort(all.invites, {}, &wire::Invite::ends);
  if (as_json) {
    json::array members, invites;
    for (const auto& member : all.members) members.push_back(to_json(member));
    for (const auto& invite : all.invites)
      invites.push_back({{"id", id_of(invite)},
                         {"role", role_name(invite.role())},
                         {"uses", invite.uses()},
                         {"ends", invite.ends() / 1'000'000'000},
                         {"invited_by", utf8(invite.invited_by())}});
    print_json(json::object{{"members", std::move(members)}, {"invites", std::move(invites)}});
    co_return kDone;
  }
  Table table({{"NAME"}, {"ROLE"}, {"SINCE"}, {"INVITED BY"}, {"REVOKED"}});
  for (const auto& member : all.members)
    table.add(
        {printable(member.name()), std::string(role_name(member.role())), date(member.since()),
         member.invited_by().empty() ? "-" : printable(member.invited_by()),
         member.revoked() == 0 ? "" : fmt::format("{} by {}", date(member.revoked()), printable(member.revoked_by()))});
  fmt::print("{}", table.text());
  for (const auto& invite : all.invites)
    fmt::print(
        "a token from {} admits {} more machines, with role {}, until {}; to withdraw it: chordfs revoke --token {}\n",
        printable(invite.invited_by()), invite.uses(), role_name(invite.role()), date(invite.ends()), id_of(invite));
  co_return kDone;
}

awaitable<Result<int>> show_events(RingClient& client, bool as_json) {
  json::array all;
  for (std::uint64_t after = 0;;) {
    wire::Query query;
    query.mutable_list_key_events()->set_after(after);
    CO_TRY(const auto page, co_await client.query(0, std::move(query)));
    for (const auto& event : page.key_events()) {
      after = event.number();
      if (as_json)
        all.push_back({{"at", event.at() / 1'000'000'000}, {"by", utf8(event.by())}, {"what", utf8(event.what())}});
      else
        fmt::print("{}  {}: {}\n", date(event.at()), printable(event.by()), printable(event.what()));
    }
    if (page.end() || page.key_events().empty()) break;
  }
  if (as_json) print_json(all);
  co_return kDone;
}

}  // namespace

void add_keys(Program& program) {
  auto log = std::make_shared<bool>(false);
  const auto sub =
      add(program,
          {.name = "keys",
           .what = "Lists the members of the ring, and the open tokens",
           .example = "chordfs keys --log",
           .json = "one object: members[] (name, role, key, since, invited_by, revoked or null), invites[] (id, role,  "
                   "uses, ends, invited_by);\nwith --log an array: at, by, what. Times are seconds since 1970"},
          [log](const Shared& shared) {
            return with_client(shared, [&](RingClient& client) {
              return *log ? show_events(client, shared.json) : show_members(client, shared.json);
            });
          });
  sub.flag("--log", *log, "Show the audit log: who invited, joined, revoked, or removed a node, and when");
}

}  // namespace chordfs::cli
