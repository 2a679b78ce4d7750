#include <fmt/format.h>

#include <boost/asio/io_context.hpp>
#include <cstdio>
#include <filesystem>
#include <iostream>
#include <optional>

#include "proto/keys/membership.h"
#include "proto/keys/token.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/tcp/tcp_transport.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/connection.h"
#include "tools/cli/frame/known_nodes.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
constexpr Duration kAnswerTime = 10s;

struct Joining {
  std::string peers, token;
  bool replace = false;
};

/// This user's key of the ring that made the token, if he has one.
std::optional<MemberKeyPtr> known_key(Keyring& keyring, const Token& token) {
  for (const auto& ring : keyring.rings())
    if (auto key = keyring.find(ring); key && token.is_of((*key)->ring)) return *key;
  return std::nullopt;
}

/// Whether the ring says that the key was revoked. If nobody answers it counts as good.
awaitable<bool> is_refused(Transport& transport, std::vector<Endpoint> peers) {
  for (const auto& peer : peers) {
    Request request;
    request.header.mutable_ring_info();
    if (auto reply = answered(co_await transport.call(peer, std::move(request), kAnswerTime)); reply)
      co_return false;
    else if (reply.code() == Errc::not_permitted)
      co_return true;
  }
  co_return false;
}

/// Returns the peers and the further nodes that these name.
awaitable<std::vector<Endpoint>> nodes_behind(Runtime& runtime, std::vector<Endpoint> peers) {
  Connection ring(runtime, peers);
  std::ignore = co_await ring.client.connect();
  peers = ring.client.peers();
  co_await ring.stop();
  co_return peers;
}

void say(const MemberKey& key, bool is_new, bool as_json) {
  const auto& says = key.says;
  if (as_json)
    print_json({{"ring", says.ring.hex()}, {"role", name_of(says.role)}, {"name", says.name}, {"new", is_new}});
  else if (is_new)
    fmt::print("this user now has a key for ring {}: role {}, name {}\n", says.ring.brief(), name_of(says.role),
               says.name);
  else
    fmt::print("nothing to do: this user already has a key for ring {}: role {}, name {} (--replace gets a new one)\n",
               says.ring.brief(), name_of(says.role), says.name);
}

awaitable<Result<int>> join(Runtime& runtime, Keyring& keyring, std::vector<Endpoint> peers, Token token, bool replace,
                            bool as_json) {
  if (const auto known = known_key(keyring, token); known && !replace) {
    Guard guard(runtime, keyring);
    TcpTransport transport(runtime, "chordfs " CHORDFS_VERSION, &guard);
    const bool refused = co_await is_refused(transport, peers);
    co_await transport.stop();
    if (!refused) {
      say(**known, false, as_json);
      co_return kDone;
    }
  }
  CO_TRY(const auto enrolled, co_await enrol(runtime, keyring, peers, std::move(token), member_name()));
  CO_TRY_VOID(keyring.keep(enrolled.key));
  remember_nodes(keyring, enrolled.key.says.ring, co_await nodes_behind(runtime, std::move(peers)));
  say(enrolled.key, true, as_json);
  co_return kDone;
}

int run(const Joining& joining, bool as_json) {
  auto text = joining.token;
  if (text == "-") std::getline(std::cin, text);
  const auto complain = [](const std::string& what) { fmt::print(stderr, "chordfs join: {}\n", what); };
  const auto peers = parse_endpoints(joining.peers);
  const auto token = Token::parse(text);
  if (!peers || !token) {
    complain(!peers ? peers.error().context : token.error().context);
    return kWrongUsage;
  }
  asio::io_context io(1);
  AsioRuntime runtime(io);
  Keyring keyring(Keyring::usual_directory());
  const auto code = run_to_end(io, join(runtime, keyring, *peers, *token, joining.replace, as_json));
  if (code) return *code;
  complain(code.error().context);
  return code_of(code.error());
}
}  // namespace

void add_join(Program& program) {
  auto joining = std::make_shared<Joining>();
  const auto sub = add(program,
                       {.name = "join",
                        .what = "Gets this user a key for the ring, with a token from `chordfs invite`",
                        .example = "chordfs join 10.0.0.7:6000 TOKEN",
                        .json = "one object: ring, role, name, new (false: there was a valid key already)"},
                       [joining](const Shared& shared) { return run(*joining, shared.json); });
  sub.option("PEER", joining->peers, "A node of the ring: PORT or HOST:PORT[,...]").required();
  sub.option("TOKEN", joining->token, "The token that `chordfs invite` printed; - reads it from standard input")
      .required();
  sub.flag("--replace", joining->replace,
           "Replace this user's key even if it is valid, to get another role; running programs keep the old key");
}

}  // namespace chordfs::cli
