// chordfs revoke ends the keys of a machine or of one member, or withdraws a token.
#include <fmt/format.h>

#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "proto/base/text/words.h"
#include "proto/client/whole_ring.h"
#include "proto/keys/token.h"
#include "proto/wire/rights.h"
#include "tools/cli/access/members.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/subcommand.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {
namespace {

struct RevokeAsked {
  std::string name;
  bool is_token = false, only = false, force = false;
};

/// A member is called HOST, or USER@HOST. A second key of that name gets a number behind it.
std::string_view machine_of(std::string_view member) {
  return member.substr(member.rfind('@') + 1);
}

/// "db2-2" may be a second key on db2, or be the machine that has replaced it under its host name.
bool may_be_on(std::string_view member, std::string_view machine) {
  const auto own = machine_of(member);
  const auto dash = own.rfind('-');
  const bool has_number = dash != std::string_view::npos && dash + 1 < own.size() &&
                          own.find_first_not_of("0123456789", dash + 1) == std::string_view::npos;
  const auto is_host = [&](std::string_view host) {
    return member.size() >= kMemberNameBytesMax ? machine.starts_with(host) : host == machine;
  };
  return is_host(own) || (has_number && is_host(own.substr(0, dash)));
}

/// A name of the greatest length may have lost the end of its host. It counts if no other machine begins like that.
bool is_on(const wire::Member& member, std::string_view machine, const Members& all) {
  const auto own = machine_of(member.name());
  if (own == machine) return true;
  return member.name().size() >= kMemberNameBytesMax && machine.starts_with(own) &&
         std::ranges::none_of(all.members, [&](const wire::Member& other) {
           const auto its = machine_of(other.name());
           return other.revoked() == 0 && its.starts_with(own) && !machine.starts_with(its);
         });
}

/// Returns how many nodes share the member's key across machines, or as a majority; else 0. A node always accepts its
/// own key, so these would go on accepting each other.
std::size_t nodes_sharing(const wire::Member& member, const std::vector<wire::Status>& statuses) {
  std::set<std::string> hosts;
  std::size_t nodes = 0;
  for (const auto& status : statuses) {
    if (status.key() != member.key()) continue;
    hosts.insert(status.host());
    ++nodes;
  }
  return hosts.size() <= 1 && 2 * nodes <= statuses.size() ? 0 : nodes;
}

awaitable<Result<void>> withdraw(RingClient& client, wire::Invite invite) {
  wire::Operation operation;
  operation.mutable_keys()->set_withdraw(invite.hash());
  const auto done = co_await change_members(client, std::move(operation));
  if (!done) co_return co_await client.explain_refusal(0, feature::kTokenWithdrawal, done.error());
  fmt::print("token {}, created by {}, is withdrawn\n", id_of(invite), printable(invite.invited_by()));
  co_return Result<void>();
}

awaitable<Result<int>> withdraw_token(RingClient& client, std::string typed) {
  CO_TRY(auto all, co_await list_members(client));
  const auto token = Token::parse(typed);
  std::erase_if(all.invites, [&](const wire::Invite& invite) {
    return token ? invite.hash() != sha256(token->secret()) : id_of(invite) != lower_case(trimmed(typed));
  });
  if (all.invites.empty()) co_return Error{Errc::not_found, "no such token is valid: see chordfs keys"};
  for (const auto& invite : all.invites) CO_TRY_VOID(co_await withdraw(client, invite));
  co_return kDone;
}

awaitable<Result<int>> revoke_keys(RingClient& client, RevokeAsked asked) {
  CO_TRY(const auto all, co_await list_members(client));
  std::vector<std::string> chosen, spared;
  for (const auto& member : all.members) {
    if (member.revoked() != 0) continue;
    if (member.name() == asked.name || (!asked.only && is_on(member, asked.name, all)))
      chosen.push_back(member.name());
    else if (may_be_on(member.name(), machine_of(asked.name)))
      spared.push_back(member.name());
  }
  if (chosen.empty())
    co_return Error{Errc::not_found,
                    fmt::format("no member is called {}: see \"chordfs keys\"", printable(asked.name))};
  Keyring keyring(Keyring::usual_directory());
  const auto own = keyring.find(client.ring());
  for (const auto& member : all.members)
    if (own && member.key() == (*own)->says.key.bytes() && std::ranges::count(chosen, member.name()) > 0)
      co_return Error{
          Errc::not_permitted,
          fmt::format("{} is your own key, which you cannot revoke yourself: revoke it from another machine",
                      printable(member.name()))};
  // A ring that cannot be walked must not keep a stolen key alive.
  const auto statuses = (co_await client.walk(false)).value_or(std::vector<wire::Status>());
  std::map<std::string, std::size_t> shared;
  for (const auto& member : all.members) {
    if (member.revoked() != 0 || std::ranges::count(chosen, member.name()) == 0) continue;
    const auto nodes = shared[member.name()] = nodes_sharing(member, statuses);
    if (nodes > 0 && !asked.force)
      co_return Error{Errc::not_permitted,
                      fmt::format("the key of {} is in use by {} of the ring, which would go on accepting it. Nothing "
                                  "was revoked: first let their machines join for keys of their own, and restart the "
                                  "nodes. To shut these nodes out instead, add --force",
                                  printable(member.name()), count_text(nodes, "node"))};
  }

  for (const auto& name : chosen) {
    wire::Operation operation;
    operation.mutable_keys()->set_revoke(name);
    CO_TRY_VOID(co_await change_members(client, std::move(operation)));
    fmt::print("{} is revoked: within seconds all nodes refuse its key{}\n", printable(name),
               shared[name] > 0 ? fmt::format(", except the {} that have it. Stop them", shared[name]) : "");
  }
  for (const auto& name : spared)
    fmt::print("{} is still a member. If it is on the machine that you meant to revoke, run `chordfs revoke {}`\n",
               printable(name), shell_word(name));
  // Before feature::kRevokedTokens the revocation leaves them. Expired ones go too, so that this depends on no clock.
  for (const auto& invite : all.invites) {
    if (std::ranges::count(chosen, invite.invited_by()) == 0) continue;
    if (const auto done = co_await withdraw(client, invite); !done)
      fmt::print(stderr, "chordfs revoke: could not withdraw token {}, created by {}, so it stays valid until {}: {}\n",
                 id_of(invite), printable(invite.invited_by()), date(invite.ends()), done.error().context);
  }
  co_return kDone;
}

}  // namespace

void add_revoke(Program& program) {
  auto asked = std::make_shared<RevokeAsked>();
  const auto sub = add(program,
                       {.name = "revoke",
                        .what = "Revokes the keys of a machine or of one member, or withdraws a token",
                        .example = "chordfs revoke db2",
                        .json = ""},
                       [asked](const Shared& shared) {
                         if (asked->is_token && asked->name == "-") std::getline(std::cin, asked->name);
                         return with_client(shared, [&](RingClient& client) {
                           return asked->is_token ? withdraw_token(client, asked->name) : revoke_keys(client, *asked);
                         });
                       });
  sub.option("NAME", asked->name, "A name from `chordfs keys`: HOST for all keys of that machine, USER@HOST for one")
      .required();
  const auto only = sub.flag("--only", asked->only, "With HOST: revoke only root's key on that machine");
  sub.flag("--token", asked->is_token,
           "Withdraw a token: NAME is the token, its ID in `chordfs keys`, or - to read it from standard input")
      .excludes(only);
  sub.flag("--force", asked->force, "Revoke a key even if most nodes, or nodes of several machines, have it");
}

}  // namespace chordfs::cli
