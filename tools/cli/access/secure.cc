#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "proto/keys/membership.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/access/members.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
constexpr Duration kSecureTimeout = 10s, kReconnectTimeout = 60s;
/// What was connected without a key connects anew within a moment once there is one.
constexpr Duration kPatience = 15s, kSecurePollEvery = 200ms;
using Step = wire::SecureRequest;

struct NodeToSecure {
  Endpoint at;
  std::string version;
  wire::SecureProgress progress = {};
};

awaitable<Result<wire::SecureProgress>> ask(RingClient& client, Endpoint node, wire::SecureRequest step) {
  Request request;
  *request.header.mutable_secure() = std::move(step);
  const auto until = client.runtime().now() + kPatience;
  for (;;) {
    auto reply = answered(co_await client.call(node, request, kSecureTimeout));
    if (reply) co_return std::move(*reply->header.mutable_secure());
    if (reply.code() != Errc::busy || client.runtime().now() >= until)
      co_return Error{reply.code(), fmt::format("{}: {}", node.text(), reply.error().context)};
    co_await client.runtime().sleep(kSecurePollEvery);
  }
}

wire::SecureRequest step(Step::Step kind) {
  wire::SecureRequest request;
  request.set_step(kind);
  return request;
}

/// All nodes, and how far each is. An error if one is away or cannot take part: it would be shut out.
awaitable<Result<std::vector<NodeToSecure>>> look(RingClient& client) {
  CO_TRY(const auto statuses, co_await client.walk(false));
  if (const auto silent = silent_members(statuses); !silent.empty())
    co_return Error{
        Errc::not_permitted,
        fmt::format("{} does not answer: all nodes must be up, because they get their keys together", *silent.begin())};
  std::vector<NodeToSecure> nodes;
  for (const auto& status : statuses) {
    NodeToSecure node{.at = endpoint_of(status.peer()), .version = status.version()};
    auto progress = co_await ask(client, node.at, step(Step::LOOK));
    if (progress.code() == Errc::bad_message)
      co_return Error{Errc::wrong_version, fmt::format("{} runs chordfs-node {}: restart it with version {}",
                                                       node.at.text(), printable(node.version), CHORDFS_VERSION)};
    CO_TRY(node.progress, std::move(progress));
    nodes.push_back(std::move(node));
  }
  co_return nodes;
}

/// The keys of the ring: those of this user, if an earlier attempt got so far, else new ones.
Result<MemberKey> ring_keys(Keyring& keyring, const Uuid& ring, const std::vector<NodeToSecure>& nodes) {
  if (auto known = keyring.find(ring)) {
    if ((*known)->ring_key) return **known;
    return {Errc::not_permitted,
            fmt::format("this user's key cannot issue keys: run chordfs secure as the user who first ran it")};
  }
  for (const auto& node : nodes)
    if (node.progress.admission() != wire::EVERYBODY)
      return {Errc::not_permitted,
              fmt::format("{} already got a key when another user ran chordfs secure: run the command as that user",
                          node.at.text())};
  return make_ring_keys(ring);
}

awaitable<Result<void>> hand_out(RingClient& client, Guard& guard, const std::vector<NodeToSecure>& nodes) {
  auto& keyring = guard.keyring();
  CO_TRY(const auto key, ring_keys(keyring, client.ring(), nodes));
  std::size_t done = 0;
  const auto tell = [&](std::string_view what) {
    show_status(fmt::format("{}: {} of {} nodes", what, done++, nodes.size()));
  };
  for (const auto& node : nodes) {
    tell("certificates");
    if (node.progress.public_key().empty()) continue;
    CO_TRY(const auto certificate,
           certify_member(key.ring_key, key.ring, node.progress.public_key(), Role::node, node.progress.name()));
    auto request = step(Step::CERTIFY);
    request.set_certificate(to_der(certificate));
    request.set_ring_certificate(to_der(key.ring));
    CO_TRY_VOID(co_await ask(client, node.at, std::move(request)));
  }
  // All nodes understand keys now: from here on this command shows its own, and so do they.
  CO_TRY_VOID(keyring.keep_first(key));
  guard.speak_plain(false);
  guard.settle(client.ring());
  done = 0;
  for (const auto& node : nodes) {
    tell("encryption");
    CO_TRY_VOID(co_await ask(client, node.at, step(Step::BEGIN)));
  }
  done = 0;
  for (const auto& node : nodes) {
    tell("the ring's key");
    auto request = step(Step::SIGN);
    request.set_ring_key(to_der(key.ring_key));
    CO_TRY_VOID(co_await ask(client, node.at, std::move(request)));
  }
  // The nodes list their own keys among the members, but perhaps none of them runs as this user.
  CO_TRY(const auto own, keyring.find(client.ring()));
  wire::Operation operation;
  auto& member = *operation.mutable_keys()->mutable_add();
  member.set_key(own->says.key.bytes());
  member.set_name(own->says.name);
  member.set_role(static_cast<std::uint32_t>(own->says.role));
  CO_TRY_VOID(co_await change_members(client, std::move(operation)));
  co_return Result<void>();
}

/// A node closes an unencrypted connection only when its requests there have ended.
awaitable<Result<void>> wait_for_encryption(RingClient& client, const std::vector<NodeToSecure>& nodes) {
  const auto is_node = [](const std::string& program) { return program.starts_with("chordfs-node "); };
  const auto until = client.runtime().now() + kReconnectTimeout;
  for (auto node = nodes.begin(); node != nodes.end();) {
    CO_TRY(const auto progress, co_await ask(client, node->at, step(Step::LOOK)));
    const auto plain = std::ranges::find_if(progress.plain_programs(), is_node);
    if (plain == progress.plain_programs().end())
      ++node;
    else if (client.runtime().now() < until)
      co_await client.runtime().sleep(kSecurePollEvery);
    else
      co_return Error{
          Errc::timed_out,
          fmt::format("all nodes have keys, but {} still has an unencrypted connection to {}: restart the former",
                      printable(*plain), node->at.text())};
  }
  co_return Result<void>();
}

awaitable<Result<int>> secure(RingClient& client, Guard& guard) {
  CO_TRY(const auto nodes, co_await look(client));
  auto handed_out = co_await hand_out(client, guard, nodes);
  show_status("");
  CO_TRY_VOID(std::move(handed_out));
  CO_TRY_VOID(co_await wait_for_encryption(client, nodes));
  fmt::print("the nodes of ring {} have keys, and encrypt the traffic between them\n", client.ring().brief());
  fmt::print(
      "programs without a key are still admitted; to refuse them:\n"
      "  chordfs invite mount --uses N\n"
      "  run the command that it prints on each machine that mounts\n"
      "  chordfs secure --close\n");
  co_return kDone;
}

awaitable<Result<int>> close_ring(RingClient& client, bool force) {
  CO_TRY(const auto nodes, co_await look(client));
  std::set<std::string> plain;
  for (const auto& node : nodes) {
    if (node.progress.admission() == wire::EVERYBODY)
      co_return Error{Errc::not_permitted,
                      fmt::format("{} has no key yet: run \"chordfs secure\" first", node.at.text())};
    plain.insert(node.progress.plain_programs().begin(), node.progress.plain_programs().end());
  }
  if (!plain.empty() && !force) {
    fmt::print(
        "the ring still admits programs without a key, because these programs have no key yet (--force disconnects "
        "them):\n");
    for (const auto& program : plain) fmt::print("  {}\n", printable(program));
    co_return kFailed;
  }
  for (const auto& node : nodes) CO_TRY_VOID(co_await ask(client, node.at, step(Step::CLOSE)));
  fmt::print("ring {} now admits only members with a key\n", client.ring().brief());
  co_return kDone;
}
}  // namespace

void add_secure(Program& program) {
  struct Given {
    bool close = false, force = false;
  };
  auto given = std::make_shared<Given>();
  const auto sub = add(program,
                       {.name = "secure",
                        .what = "Turns on mutual TLS in a running ring that has no keys",
                        .example = "chordfs secure",
                        .json = ""},
                       [given](const Shared& shared) {
                         return with_keys(shared, [&](RingClient& client, Guard& guard) {
                           return given->close ? close_ring(client, given->force) : secure(client, guard);
                         });
                       });
  const auto shut = sub.flag("--close", given->close,
                             "Admit only members with a key from now on; use this last, after every mount has a key");
  sub.flag("--force", given->force,
           "With --close: proceed even if programs without a key are connected, and disconnect them")
      .needs(shut);
}

}  // namespace chordfs::cli
