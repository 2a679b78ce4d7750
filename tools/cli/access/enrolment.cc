#include "tools/cli/access/enrolment.h"

#include "proto/rpc/stream/guard.h"
#include "proto/rpc/tcp/tcp_transport.h"
#include "tools/cli/access/members.h"

namespace chordfs::cli {

namespace {
constexpr Duration kEnrolTimeout = 10s;

awaitable<Result<Enrolled>> ask_for_key(Transport& transport, std::vector<Endpoint> peers, Token token,
                                        std::string name) {
  const auto own = make_private_key();
  Error last{Errc::unreachable, "no node address was given"};
  for (const auto& peer : peers) {
    Request request;
    auto& enrolment = *request.header.mutable_enrol();
    enrolment.set_secret(token.secret());
    enrolment.set_public_key(public_part(own));
    enrolment.set_name(name);
    auto reply = answered(co_await transport.call(peer, std::move(request), kEnrolTimeout));
    if (!reply) {
      last = std::move(reply).error();
      if (last.code == Errc::not_permitted) break;
      continue;
    }
    const auto& enrolled = reply->header.enrol();
    CO_TRY(auto certificate, certificate_from_der(enrolled.certificate()));
    CO_TRY(auto ring, certificate_from_der(enrolled.ring_certificate()));
    if (!token.is_of(ring)) co_return Error{Errc::bad_message, peer.text() + " returned a certificate of another ring"};
    PrivateKey ring_key;
    if (!enrolled.ring_key().empty()) {
      CO_TRY(ring_key, private_key_from_der(enrolled.ring_key()));
    }
    CO_TRY(auto key, MemberKey::of(own, std::move(certificate), std::move(ring), std::move(ring_key)));
    co_return Enrolled{std::move(key), enrolled.mirror_of()};
  }
  co_return last;
}
}  // namespace

awaitable<Result<Token>> issue_token(RingClient& client, Role role, std::uint32_t uses, std::uint32_t seconds,
                                     std::uint64_t mirror_of) {
  Keyring keyring(Keyring::usual_directory());
  CO_TRY(const auto key, keyring.find(client.ring()));
  auto token = Token::make(key->ring);
  wire::Operation operation;
  auto& asked = *operation.mutable_keys()->mutable_invite();
  asked.set_hash(sha256(token.secret()));
  asked.set_role(static_cast<std::uint32_t>(role));
  asked.set_uses(uses);
  asked.set_seconds(seconds);
  asked.set_mirror_of(mirror_of);
  CO_TRY_VOID(co_await change_members(client, std::move(operation)));
  co_return token;
}

awaitable<Result<Enrolled>> enrol(Runtime& runtime, Keyring& keyring, std::vector<Endpoint> peers, Token token,
                                  std::string name) {
  Guard guard(runtime, keyring);
  guard.trust(token);
  TcpTransport transport(runtime, "chordfs " CHORDFS_VERSION, &guard);
  // The transport has to be stopped also after Ctrl-C, and each call has a timeout.
  co_await asio::this_coro::reset_cancellation_state(asio::disable_cancellation());
  auto key = co_await ask_for_key(transport, std::move(peers), std::move(token), std::move(name));
  co_await transport.stop();
  co_return key;
}

}  // namespace chordfs::cli
