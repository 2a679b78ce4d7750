#include "proto/rpc/stream/guard.h"

#include <fmt/format.h>
#include <openssl/err.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <optional>
#include <utility>

#include "proto/base/check.h"

namespace chordfs {

namespace {
/// What the first byte of a TLS connection is; that of a plain Hello is 0.
constexpr char kTlsRecord = 0x16, kTlsAlert = 0x15;
constexpr Duration kShunnedFor = 1s;
constexpr std::size_t kShunnedMax = 1000;
/// Of certificates that a stranger shows.
constexpr long kChainBytesMax = 8192;

Certificate share(X509* certificate) {
  X509_up_ref(certificate);
  return {certificate, X509_free};
}

/// A plain stream of which one byte was read already.
class Begun final : public Stream {
 public:
  Begun(std::unique_ptr<Stream> below, char first) : below_(std::move(below)), first_(first) {}

  awaitable<Result<Sender>> open() override { return below_->open(); }
  awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) override {
    if (!first_) return below_->read_some(into);
    return give_first(into);
  }
  awaitable<Moved> write_some(std::span<const asio::const_buffer> from) override { return below_->write_some(from); }
  void close() override { below_->close(); }
  void move_to(asio::any_io_executor thread) override { below_->move_to(std::move(thread)); }

 private:
  awaitable<Moved> give_first(std::span<const asio::mutable_buffer> into) {
    const auto room = std::ranges::find_if(into, [](const auto& buffer) { return buffer.size() > 0; });
    CHECK(room != into.end(), "a read without room");
    *static_cast<char*>(room->data()) = *std::exchange(first_, std::nullopt);
    co_return Moved{{}, 1};
  }

  std::unique_ptr<Stream> below_;
  std::optional<char> first_;
};
}  // namespace

/// A stream over another one, which is replaced when it is opened.
class Replaced : public Stream {
 public:
  explicit Replaced(std::unique_ptr<Stream> stream) : stream_(std::move(stream)) {}

  awaitable<Moved> read_some(std::span<const asio::mutable_buffer> into) override { return stream_->read_some(into); }
  awaitable<Moved> write_some(std::span<const asio::const_buffer> from) override { return stream_->write_some(from); }
  void close() override { stream_->close(); }
  void move_to(asio::any_io_executor thread) override { stream_->move_to(std::move(thread)); }

 protected:
  std::unique_ptr<Stream> stream_;
};

/// A connection that we made: what it speaks is decided when it is opened, by the keys that there are then.
class OutgoingTls final : public Replaced {
 public:
  OutgoingTls(Guard& guard, std::unique_ptr<Stream> stream, std::string to)
      : Replaced(std::move(stream)), meeting_{.guard = guard, .peer = std::move(to)} {}

  awaitable<Result<Sender>> open() override {
    if (meeting_.guard.calls_plain()) co_return co_await stream_->open();
    if (const auto shunned = meeting_.guard.shunned_.find(meeting_.peer);
        shunned != meeting_.guard.shunned_.end() && meeting_.guard.runtime_.now() < shunned->second)
      co_return Error{Errc::unreachable, meeting_.peer + ": that node's key is not valid"};
    auto made = std::make_unique<TlsStream>(std::move(stream_), meeting_.guard.begin(meeting_, false));
    auto& tls = *made;
    stream_ = std::move(made);
    const auto opened = co_await tls.open();
    if (opened) co_return std::move(meeting_.other);
    if (!meeting_.why.context.empty()) co_return std::move(meeting_.why);
    if (tls.first_received() == '\0')
      co_return Error{
          Errc::not_permitted,
          fmt::format(
              "the ring of {} has no keys: run \"chordfs secure\" there, or connect without encryption with --plain",
              meeting_.peer)};
    const bool speaks_tls =
        !tls.first_received() || *tls.first_received() == kTlsRecord || *tls.first_received() == kTlsAlert;
    if (!speaks_tls)
      co_return Error{Errc::bad_message,
                      fmt::format("{} is not a ChordFS node: it answers in another protocol", meeting_.peer)};
    co_return Error{opened.code(), fmt::format("{}: {}", meeting_.peer, opened.error().context)};
  }

 private:
  Guard::Meeting meeting_;
};

/// A connection that came: TLS or plain.
class IncomingAny final : public Replaced {
 public:
  IncomingAny(Guard& guard, std::unique_ptr<Stream> stream, std::string from)
      : Replaced(std::move(stream)), meeting_{.guard = guard, .peer = std::move(from), .came = true} {}

  awaitable<Result<Sender>> open() override {
    auto& guard = meeting_.guard;
    std::array<char, 1> first{};
    const std::array<asio::mutable_buffer, 1> room{asio::buffer(first)};
    if (const auto moved = co_await stream_->read_some(room); moved.error)
      co_return Error{Errc::unreachable, meeting_.peer + " closed the connection"};
    if (first[0] != kTlsRecord || !guard.own_) {
      stream_ = std::make_unique<Begun>(std::move(stream_), first[0]);
      co_return Sender{.role = guard.plain_too_ ? Role::node : Role::none, .plain = true};
    }
    if (!co_await guard.handshakes_.turn())
      co_return Error{Errc::unreachable,
                      meeting_.peer + ": handshake abandoned, because too many connections arrived at once"};
    auto made = std::make_unique<TlsStream>(std::move(stream_), guard.begin(meeting_, true),
                                            std::string_view(first.data(), first.size()));
    auto& tls = *made;
    stream_ = std::move(made);
    if (const auto opened = co_await tls.open(); !opened)
      co_return Error{opened.code(), fmt::format("{}: {}", meeting_.peer, opened.error().context)};
    co_return std::move(meeting_.other);
  }

 private:
  Guard::Meeting meeting_;
};

Guard::Guard(Runtime& runtime, Keyring& keyring)
    : runtime_(runtime),
      keyring_(keyring),
      handshakes_(runtime),
      calls_(make_context(false)),
      accepts_(make_context(true)) {}

Guard::~Guard() = default;

void Guard::belong_to(MemberKeyPtr key, bool plain_too) {
  own_ = std::move(key);
  plain_too_ = plain_too;
}

std::unique_ptr<Stream> Guard::outgoing(std::unique_ptr<Stream> stream, std::string to) {
  return std::make_unique<OutgoingTls>(*this, std::move(stream), std::move(to));
}

std::unique_ptr<Stream> Guard::incoming(std::unique_ptr<Stream> stream, std::string from) {
  return std::make_unique<IncomingAny>(*this, std::move(stream), std::move(from));
}

bool Guard::calls_plain() {
  if (token_) return false;
  if (plain_ || own_) return plain_;
  return ring_ ? keyring_.find(*ring_).code() == Errc::not_found : keyring_.empty();
}

bool Guard::outgrows_plain() {
  if (runtime_.now() < look_again_) return false;
  if (calls_plain()) look_again_ = runtime_.now() + kLookEvery;
  return runtime_.now() >= look_again_;
}

Guard::Context Guard::make_context(bool accepts) {
  Context context(SSL_CTX_new(accepts ? TLS_server_method() : TLS_client_method()), SSL_CTX_free);
  CHECK(context, "OpenSSL offers no TLS");
  auto* made = context.get();
  CHECK(SSL_CTX_set_min_proto_version(made, TLS1_3_VERSION) == 1);
  CHECK(SSL_CTX_set_ciphersuites(made, "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256") == 1);
  CHECK(SSL_CTX_set1_groups_list(made, "X25519") == 1);
  CHECK(SSL_CTX_set1_sigalgs_list(made, "ed25519") == 1);
  // A session that is taken up again would not show its key, which may have been revoked.
  SSL_CTX_set_session_cache_mode(made, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_options(made, SSL_OP_NO_TICKET);
  CHECK(SSL_CTX_set_num_tickets(made, 0) == 1);
  SSL_CTX_set_mode(made, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_max_cert_list(made, kChainBytesMax);
  SSL_CTX_set_verify(made, SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_cert_verify_callback(made, &Guard::check_certificate, nullptr);
  if (!accepts) SSL_CTX_set_cert_cb(made, &Guard::show_key, nullptr);
  return context;
}

Ssl Guard::begin(Meeting& meeting, bool accepts) {
  Ssl ssl(SSL_new(accepts ? accepts_.get() : calls_.get()), SSL_free);
  CHECK(ssl, "no memory for a TLS connection");
  SSL_set_app_data(ssl.get(), &meeting);
  if (!accepts) {
    SSL_set_connect_state(ssl.get());
    return ssl;
  }
  CHECK(SSL_use_certificate(ssl.get(), own_->certificate.get()) == 1 &&
            SSL_use_PrivateKey(ssl.get(), own_->own.get()) == 1 &&
            SSL_add1_chain_cert(ssl.get(), own_->ring.get()) == 1,
        "the node's key does not serve");
  SSL_set_accept_state(ssl.get());
  return ssl;
}

int Guard::check_certificate(X509_STORE_CTX* presented, void* /*unused*/) {
  auto* ssl = static_cast<SSL*>(X509_STORE_CTX_get_ex_data(presented, SSL_get_ex_data_X509_STORE_CTX_idx()));
  auto& meeting = *static_cast<Meeting*>(SSL_get_app_data(ssl));
  const auto certificate = share(X509_STORE_CTX_get0_cert(presented));
  int good = 1;
  if (meeting.came) {
    meeting.guard.look_at_caller(meeting, certificate);
  } else if (auto checked = meeting.guard.check_node(meeting, certificate, X509_STORE_CTX_get0_untrusted(presented));
             !checked) {
    meeting.why = std::move(checked).error();
    good = 0;
  }
  ERR_clear_error();
  X509_STORE_CTX_set_error(presented, good == 1 ? X509_V_OK : X509_V_ERR_CERT_REJECTED);
  return good;
}

Result<void> Guard::check_node(Meeting& meeting, const Certificate& certificate, STACK_OF(X509) * chain) {
  const auto& to = meeting.peer;
  auto says = read_certificate(certificate);
  if (!says)
    return {Errc::not_permitted, fmt::format("{} is not a ChordFS node: its certificate is not a ChordFS key", to)};
  Certificate ring;
  if (token_) {
    for (int i = 0; i < sk_X509_num(chain); ++i)
      if (auto one = share(sk_X509_value(chain, i)); token_->is_of(one)) ring = std::move(one);
    if (!ring)
      return {Errc::wrong_ring, fmt::format("{} is not in the ring that issued this token: check the address", to)};
  } else {
    if (own_ && own_->says.ring != says->ring)
      return {Errc::wrong_ring,
              fmt::format("{} belongs to ring {}, not to {}", to, says->ring.brief(), own_->says.ring.brief())};
    const auto shown = shown_.find(says->ring);
    auto key = own_                    ? Result<MemberKeyPtr>(own_)
               : shown != shown_.end() ? Result<MemberKeyPtr>(shown->second)
                                       : keyring_.find(says->ring);
    if (key.code() == Errc::not_found)
      return {Errc::not_permitted, fmt::format("you have no key for ring {}: run \"chordfs invite\" on a machine of "
                                               "the ring, then run the command that it prints here",
                                               says->ring.brief())};
    TRY(meeting.key, std::move(key));
    shown_.emplace(says->ring, meeting.key);
    ring = meeting.key->ring;
  }
  if (!is_signed_by(certificate, ring) || says->role != Role::node)
    return {Errc::not_permitted, fmt::format("{} cannot prove that it is a node of ring {}: another program may have "
                                             "its address, or the ring has new keys (then join again)",
                                             to, says->ring.brief())};
  meeting.other = {says->role, says->key, std::move(says->name)};
  if (counts(meeting.other)) return {};
  if (shunned_.size() >= kShunnedMax) shunned_.clear();
  shunned_[to] = runtime_.now() + kShunnedFor;
  return {Errc::unreachable,
          fmt::format(
              "{}: cannot trust {}: its key was revoked, or it has only just joined. In that case try again shortly",
              to, meeting.other.name)};
}

/// Whoever shows no good key may still ask, and is told why he gets nothing.
void Guard::look_at_caller(Meeting& meeting, const Certificate& certificate) const {
  auto says = read_certificate(certificate);
  if (says && is_signed_by(certificate, own_->ring)) meeting.other = {says->role, says->key, std::move(says->name)};
}

int Guard::show_key(SSL* ssl, void* /*unused*/) {
  const auto& key = static_cast<Meeting*>(SSL_get_app_data(ssl))->key;
  if (!key) return 1;
  return SSL_use_certificate(ssl, key->certificate.get()) == 1 && SSL_use_PrivateKey(ssl, key->own.get()) == 1 ? 1 : 0;
}

}  // namespace chordfs
