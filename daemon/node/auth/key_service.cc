#include "daemon/node/auth/key_service.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/text/printable.h"
#include "proto/keys/membership.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kTryAgainAfter = 500ms;

/// The key of this user's nodes between the steps CERTIFY and BEGIN of `chordfs secure`: they accept TLS with it, and
/// do not connect with it yet. It is on the disk, so that a node that restarts in between still understands those that
/// have begun.
Keyring certified_keys(const Guard& guard) {
  return Keyring(guard.keyring().directory() / "new");
}

Error as_error(const wire::Answer& answer) {
  return {static_cast<Errc>(answer.error()), answer.context()};
}
}  // namespace

Result<void> use_key(Guard& guard, const Uuid& ring, wire::Admission admission) {
  auto key = guard.keyring().find(ring);
  // The ring got its keys while this node was away, after it had been given its own.
  if (key.code() == Errc::not_found && admission != wire::EVERYBODY)
    if (const auto certified = certified_keys(guard).find(ring)) key = guard.keyring().keep_first(**certified);
  if (key && (*key)->says.role != Role::node)
    return {Errc::not_permitted,
            fmt::format("this needs a key of role node; yours for ring {} is {}: run \"chordfs invite node\" on a "
                        "machine of the ring, then run the command that it prints here, with --replace",
                        ring.brief(), name_of((*key)->says.role))};
  if (key) {
    guard.belong_to(*std::move(key), admission != wire::KEYS_ONLY);
    guard.speak_plain(false);
    return {};
  }
  if (key.code() != Errc::not_found) return std::move(key).error();
  if (admission != wire::EVERYBODY)
    return {Errc::not_found,
            fmt::format("{}: restore the key or join again; if all keys are lost, start one node with --new-ring-key",
                        key.error().context)};
  if (auto certified = certified_keys(guard).find(ring)) guard.belong_to(*std::move(certified), true);
  guard.speak_plain();
  return {};
}

KeyService::KeyService(Runtime& runtime, LocalTransport& transport, Disk& disk, Guard* guard, Keep keep)
    : runtime_(runtime),
      transport_(transport),
      guard_(guard),
      keep_(std::move(keep)),
      list_(runtime, disk,
            {.revoked = [this](const Uuid& key) { transport_.cut(key); },
             .counted = [this](std::uint64_t count) { transport_.tell_revoked(count); }}),
      tasks_(runtime) {
  if (guard_) guard_->judge_by([this](const Uuid& key) { return is_node(key); });
}

KeyService::~KeyService() {
  if (guard_) guard_->judge_by(nullptr);
}

bool KeyService::is_node(const Uuid& key) {
  if (!is_own(key) && list_.is_unknown(key) && asked_about_.insert(key).second)
    tasks_.spawn("look up a node's key", look_up(key));
  return counted_role(key, Role::node) == Role::node;
}

awaitable<void> KeyService::look_up(Uuid key) {
  const AtEnd asked([&] { asked_about_.erase(key); });
  std::ignore = co_await list_.look_up(key);
}

Result<void> KeyService::belong(const Uuid& ring, wire::Admission admission) {
  ring_ = ring;
  admission_ = admission;
  return guard_ ? use_key(*guard_, ring, admission) : Result<void>();
}

void KeyService::start(RingClient& client) {
  client_ = &client;

  tasks_.spawn("list the own key", join_members(client));
}

awaitable<void> KeyService::stop() {
  tasks_.stop();
  co_await tasks_.join();
  co_await list_.stop();
}

// ---- Rights ----

std::optional<Error> KeyService::refusal(const Sender& sender, const wire::Request& request) const {
  const auto role = needed(request);
  const bool revoked = list_.is_revoked(sender.key);
  const bool shut_out = guard_ && sender.plain && admission_ == wire::KEYS_ONLY;
  const auto has = shut_out ? Role::none : std::min(sender.role, counted_role(sender.key, sender.role));
  if (has >= role || planted(Defect::rights_not_asked)) return std::nullopt;
  if (revoked)
    return Error{Errc::not_permitted,
                 fmt::format("your key for ring {} was revoked: join with a new token", ring_.brief())};
  if (has == Role::none)
    return Error{Errc::not_permitted, fmt::format("you have no key for ring {}: run \"chordfs invite\" on a machine of "
                                                  "the ring, then run the command that it prints here",
                                                  ring_.brief())};
  return Error{Errc::not_permitted, fmt::format("this needs a key of role {}; yours for ring {} is {}", name_of(role),
                                                ring_.brief(), name_of(has))};
}

void KeyService::heard(const Sender& sender, std::uint64_t revoked) {
  if (planted(Defect::revocation_not_told)) return;
  if (sender.role == Role::node && counted_role(sender.key, Role::node) == Role::node) list_.heard(revoked);
}

Result<Reply> KeyService::vouch(const wire::VouchRequest& request) const {
  Uuid key;
  if (!Uuid::parse(request.key(), key)) return Error{Errc::bad_message, "malformed request: it names no key to check"};
  Reply reply;
  reply.header.mutable_vouch()->set_role(static_cast<std::uint32_t>(list_.vouch(key)));
  return reply;
}

// ---- Members ----

awaitable<void> KeyService::join_members(RingClient& client) {
  for (;;) {
    while (!guard_ || !guard_->own_key() || admission_ == wire::EVERYBODY) co_await got_key_.wait();
    const auto key = guard_->own_key();
    if (co_await list_own_key(client, *key))
      co_await got_key_.wait();
    else
      co_await runtime_.sleep(runtime_.jitter(kTryAgainAfter));
  }
}

awaitable<Result<void>> KeyService::list_own_key(RingClient& client, const MemberKey& key) {
  wire::Query query;
  query.mutable_find_key()->set_key(key.says.key.bytes());
  CO_TRY(const auto found, co_await client.query(0, std::move(query)));
  if (!found.members().empty()) co_return Result<void>();
  wire::Operation operation;
  auto& member = *operation.mutable_keys()->mutable_add();
  member.set_key(key.says.key.bytes());
  member.set_name(key.says.name);
  member.set_role(static_cast<std::uint32_t>(key.says.role));
  CO_TRY(const auto answer, co_await client.operate(0, std::move(operation)));
  if (answer.error() != 0) co_return as_error(answer);
  co_return Result<void>();
}

void KeyService::note(const Sender& sender, std::string what) {
  if (guard_ && guard_->own_key() && client_) tasks_.spawn("note an event", log_event(sender.name, std::move(what)));
}

awaitable<void> KeyService::log_event(std::string by, std::string what) {
  wire::Operation operation;
  operation.mutable_keys()->set_by(std::move(by));
  operation.mutable_keys()->set_event(what);
  if (auto logged = co_await client_->operate(0, std::move(operation)); !logged)
    spdlog::warn("cannot add an event to \"chordfs keys --log\": {}: {}", what, logged.error().text());
}

awaitable<Result<Reply>> KeyService::enrol(wire::EnrolRequest request) {
  const auto key = guard_ ? guard_->own_key() : nullptr;
  if (!key || !client_) co_return Error{Errc::busy, "this node is starting, or its ring has no keys"};
  if (!key->ring_key)
    co_return Error{Errc::not_supported, "this node cannot issue keys: join through another node of the ring"};
  if (request.public_key().size() != kPublicKeyBytes || !is_member_name(request.name()))
    co_return Error{Errc::invalid, "a request to join needs a 32-byte public key and a name"};
  const auto hash = sha256(request.secret());
  // Looked up first, because strangers with a false token must not add entries to the log of arc 0.
  wire::Query query;
  query.mutable_find_key()->set_hash(hash);
  CO_TRY(const auto found, co_await client_->query(0, std::move(query)));
  if (found.invites().empty())
    co_return Error{Errc::not_permitted, "this token is unknown to the ring: get a new one with \"chordfs invite\""};
  wire::Operation operation;
  auto& enrolment = *operation.mutable_keys()->mutable_enrol();
  enrolment.set_hash(hash);
  enrolment.set_key(sha256(request.public_key()).substr(0, Uuid::kBytes));
  enrolment.set_name(request.name());
  CO_TRY(const auto answer, co_await client_->operate(0, std::move(operation)));
  if (answer.error() != 0) co_return as_error(answer);
  const auto role = role_of(answer.member().role());
  CO_TRY(const auto certificate,
         certify_member(key->ring_key, key->ring, request.public_key(), role, answer.member().name()));
  Reply reply;
  reply.header.mutable_enrol()->set_certificate(to_der(certificate));
  reply.header.mutable_enrol()->set_ring_certificate(to_der(key->ring));
  reply.header.mutable_enrol()->set_mirror_of(answer.member().mirror_of());
  if (role == Role::node) reply.header.mutable_enrol()->set_ring_key(to_der(key->ring_key));
  spdlog::info("{} joined ring {} with role {}", printable(answer.member().name()), ring_.brief(), name_of(role));
  co_return reply;
}

// ---- An older ring gets its keys ----

awaitable<Result<Reply>> KeyService::secure(wire::SecureRequest request, Sender sender) {
  if (!guard_ || !client_) co_return Error{Errc::busy, "this node is starting"};
  switch (request.step()) {
    case wire::SecureRequest::CERTIFY:
      CO_TRY_VOID(certify(request));
      break;
    case wire::SecureRequest::BEGIN:
      CO_TRY_VOID(co_await begin());
      break;
    case wire::SecureRequest::SIGN:
      CO_TRY_VOID(keep_ring_key(request, sender));
      break;
    case wire::SecureRequest::CLOSE:
      if (admission_ == wire::EVERYBODY)
        co_return Error{Errc::invalid, "this node has no key yet: run \"chordfs secure\" first"};
      CO_TRY_VOID(co_await keep_(wire::KEYS_ONLY));
      CO_TRY_VOID(belong(ring_, wire::KEYS_ONLY));
      break;
    default:
      break;
  }
  Reply reply;
  auto& progress = *reply.header.mutable_secure();
  progress.set_admission(admission_);
  progress.set_name(member_name());
  progress.set_signs(guard_->own_key() && guard_->own_key()->ring_key);
  if (admission_ == wire::EVERYBODY) {
    if (!asked_for_) asked_for_ = make_private_key();
    progress.set_public_key(public_part(asked_for_));
  }
  for (auto& program : transport_.plain_programs()) progress.add_plain_programs(std::move(program));
  co_return reply;
}

/// From here on the node understands who calls with a key. It does not call with its own yet: others may lack theirs.
Result<void> KeyService::certify(const wire::SecureRequest& request) {
  if (admission_ != wire::EVERYBODY) return {};
  TRY(auto certificate, certificate_from_der(request.certificate()));
  TRY(auto ring, certificate_from_der(request.ring_certificate()));
  TRY(auto key, MemberKey::of(asked_for_, std::move(certificate), std::move(ring), nullptr));
  if (key.says.ring != ring_ || key.says.role != Role::node)
    return {Errc::invalid, "this certificate is not for a node of this ring"};
  if (const auto known = guard_->keyring().find(ring_); known && to_der((*known)->ring) != request.ring_certificate())
    return {Errc::not_permitted,
            "another user started \"chordfs secure\": run it again as that user, on the same machine"};
  TRY_VOID(certified_keys(*guard_).keep(key));
  return use_key(*guard_, ring_, admission_);
}

awaitable<Result<void>> KeyService::begin() {
  if (admission_ != wire::EVERYBODY) co_return Result<void>();
  auto certified = certified_keys(*guard_);
  // Another node of this user on this machine, or his command, may have a key already: then all use that one.
  if (!guard_->keyring().find(ring_)) {
    CO_TRY(const auto key, certified.find(ring_));
    CO_TRY_VOID(guard_->keyring().keep_first(*key));
  }
  CO_TRY_VOID(co_await keep_(wire::PLAIN_TOO));
  CO_TRY_VOID(belong(ring_, wire::PLAIN_TOO));
  certified.remove(ring_);
  asked_for_.reset();
  got_key_.notify_all();
  co_return Result<void>();
}

Result<void> KeyService::keep_ring_key(const wire::SecureRequest& request, const Sender& sender) {
  if (sender.plain) return {Errc::busy, "the ring's signing key is not accepted over an unencrypted connection"};
  const auto own = guard_->own_key();
  if (!own) return {Errc::invalid, "this node has no key yet"};
  if (own->ring_key) return {};
  TRY(auto ring_key, private_key_from_der(request.ring_key()));
  TRY(const auto key, MemberKey::of(own->own, own->certificate, own->ring, std::move(ring_key)));
  TRY_VOID(guard_->keyring().keep(key));
  return belong(ring_, admission_);
}

}  // namespace chordfs
