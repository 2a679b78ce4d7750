#include <fmt/format.h>

#include <cstdio>

#include "proto/base/text/words.h"
#include "proto/client/introductions.h"
#include "proto/keys/membership.h"
#include "proto/keys/token.h"
#include "proto/tree/admin/members.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/access/members.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"

namespace chordfs::cli {

namespace {
struct Invitation {
  std::string whom;
  bool read_only = false;
  std::uint32_t uses = 1;
  std::uint32_t seconds = 86'400;

  Role role() const {
    if (whom == "node") return Role::node;
    if (whom == "admin") return Role::admin;
    return read_only ? Role::ro : Role::rw;
  }
};

awaitable<Result<int>> invite(RingClient& client, Invitation invitation, bool as_json) {
  const auto seconds = invitation.seconds;
  CO_TRY(const auto token, co_await issue_token(client, invitation.role(), invitation.uses, seconds));
  CO_TRY(const auto peer, co_await way_in(client));
  const auto command = fmt::format("chordfs join {} {}", shell_word(peer.text()), token.text());
  const auto setup = fmt::format("chordfs setup {} {}", shell_word(peer.text()), token.text());
  if (as_json) {
    print_json({{"command", command},
                {"setup", invitation.whom == "node" ? boost::json::value(setup) : nullptr},
                {"peer", peer.text()},
                {"token", token.text()},
                {"role", std::string(name_of(invitation.role()))},
                {"uses", invitation.uses},
                {"seconds", seconds}});
    co_return kDone;
  }
  fmt::print("{}\n", command);
  std::fflush(stdout);
  fmt::print(stderr, "(run this {}, within {}, as the user who will run {})\n",
             invitation.uses == 1 ? "once" : fmt::format("{} times", invitation.uses),
             span_text(std::chrono::seconds(seconds)),
             invitation.whom == "node"    ? "chordfs-node"
             : invitation.whom == "admin" ? "chordfs"
                                          : "chordfs-mount");
  // Scripts run what standard output has, so that stays one line.
  if (invitation.whom == "node")
    fmt::print(stderr, "Or, to run the node as a systemd service, run this as root on the new machine:\n{}\n", setup);
  co_return kDone;
}
}  // namespace

void add_invite(Program& program) {
  auto invitation = std::make_shared<Invitation>();
  const auto sub =
      add(program,
          {.name = "invite",
           .what = "Creates a token that admits another user or machine, and prints the command for it",
           .example = "chordfs invite node",
           .json = "one object: command, setup (for a node), peer, token, role (ro, rw, admin, node), uses, seconds"},
          [invitation](const Shared& shared) {
            if (invitation->read_only && invitation->whom != "mount") {
              fmt::print(stderr, "chordfs invite: --read-only applies only to the role mount\n");
              return kWrongUsage;
            }
            return with_client(shared, [&](RingClient& client) { return invite(client, *invitation, shared.json); });
          });
  sub.option("WHOM", invitation->whom,
             "mount: reads and writes files; admin: also invites and revokes members, and removes nodes; node: also "
             "stores data")
      .required()
      .one_of({"mount", "admin", "node"});
  sub.flag("--read-only", invitation->read_only, "The invited mount can only read");
  sub.option("--uses", invitation->uses, "How many users or machines may use the token (default: 1)").between(1, 10000);
  sub.option("--for", invitation->seconds, "How long the token is valid: 30min, 24h, 7d (default: 24h)")
      .value_name("TIME")
      .in_seconds(BareNumber::refused)
      .check([](const std::string& seconds) {
        return seconds == "0" || std::stoull(seconds) > tree::kInviteSecondsMax
                   ? "a token can be valid for 1 s to 366 days"
                   : "";
      });
}

}  // namespace chordfs::cli
