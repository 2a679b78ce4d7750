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
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/mirror/record.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
struct Invitation {
  std::string whom, dir;
  bool read_only = false;
  std::uint32_t uses = 1;
  std::uint32_t seconds = 86'400;

  Role role() const {
    if (whom == "node") return Role::node;
    if (whom == "admin") return Role::admin;
    return read_only || whom == "mirror" ? Role::ro : Role::rw;
  }
};

awaitable<Result<Ino>> directory_to_mirror(FileSystem& files, std::string path) {
  CO_TRY_VOID(co_await require_feature(files.client(), feature::kMirrors));
  CO_TRY(const auto dir, co_await resolve_directory(files, path));
  CO_TRY(const auto settings, co_await read_settings(files.client()));
  auto fit = co_await check_snapshots_visible(files, dir.ino());
  if (fit) fit = co_await mirror::check_source(files.client(), settings, dir.ino());
  if (!fit) co_return Error{fit.code(), fmt::format("{}: {}", printable(path), fit.error().context)};
  co_return dir.ino();
}

awaitable<Result<int>> invite(RingClient& client, FileSystem& files, Invitation invitation, bool as_json) {
  const auto seconds = invitation.seconds;
  Ino mirrored = 0;
  if (invitation.whom == "mirror") {
    CO_TRY(mirrored, co_await directory_to_mirror(files, invitation.dir));
  }
  CO_TRY(const auto token, co_await issue_token(client, invitation.role(), invitation.uses, seconds, mirrored));
  CO_TRY(const auto peer, co_await way_in(client));
  const auto command = fmt::format(
      "chordfs {} {} {}", mirrored != 0 ? fmt::format("mirror add {} --from", shell_word(invitation.dir)) : "join",
      shell_word(peer.text()), token.text());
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
             : mirrored != 0              ? "the mirror on a machine of the second ring"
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
          [invitation](Shared shared) {
            if (invitation->read_only && invitation->whom != "mount") {
              fmt::print(stderr, "chordfs invite: --read-only applies only to the role mount\n");
              return kWrongUsage;
            }
            if ((invitation->whom == "mirror") == invitation->dir.empty())
              return wrong_usage(shared, "the role mirror needs a directory, and no other role takes one");
            if (!invitation->dir.empty()) invitation->dir = path_of(invitation->dir, shared);
            return with_client_and_files(shared, [&](RingClient& client, FileSystem& files) {
              return invite(client, files, *invitation, shared.json);
            });
          });
  sub.option("WHOM", invitation->whom,
             "mount: reads and writes files; admin: also invites and revokes members, and removes nodes; node: also "
             "stores data; mirror: another ring, which reads all files and takes snapshots of DIR")
      .required()
      .one_of({"mount", "admin", "node", "mirror"});
  sub.option("DIR", invitation->dir, "With mirror: the directory to be mirrored");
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
