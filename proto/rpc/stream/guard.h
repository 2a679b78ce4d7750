#pragma once
// Guard: which key this program shows on its connections, whom it takes the other side for, and whom it lets in.
//
// The side that connects uses TLS if its user has a key of any ring, else a plain connection. The certificate of a node
// names its ring, and then the side that connects shows its key of that ring. The side that accepts knows by the first
// byte whether TLS or a plain Hello comes, and decides whom it lets in.
//
// Owner: a program; outlives its transport. Thread: the Runtime's.
// Errors of the streams: unreachable; wrong_ring (a node of another ring has that address); not_permitted (no key, or
// no good one); each says what to do. Limits: handshakes.h.

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "proto/keys/keyring.h"
#include "proto/keys/token.h"
#include "proto/rpc/stream/handshakes.h"
#include "proto/rpc/stream/tls_stream.h"

namespace chordfs {

class Guard {
 public:
  Guard(Runtime& runtime, Keyring& keyring);
  ~Guard();
  Guard(const Guard&) = delete;

  /// Connects without TLS, although the user has keys.
  void speak_plain(bool plain = true) { plain_ = plain; }
  /// Calls nodes of whatever ring made this token, without a key.
  void trust(const Token& token) { token_ = token; }
  /// This node is one of the key's ring: it calls only nodes of that ring, and lets in whom the ring's key has signed
  /// for; if `plain_too`, also who has no key, with all rights.
  void belong_to(MemberKeyPtr key, bool plain_too);
  /// Connects only to nodes for whose key `counts` returns true; without this, to all that the ring's key has signed
  /// for.
  void judge_by(std::function<bool(const Uuid&)> counts) { counts_ = std::move(counts); }
  /// Whether this node's key still counts, as judge_by() says.
  bool counts(const Sender& node) const { return !counts_ || node.key.empty() || counts_(node.key); }
  const MemberKeyPtr& own_key() const { return own_; }
  Keyring& keyring() const { return keyring_; }
  /// The program is connected to this ring. From now on its connections are plain unless the user has a key of this
  /// one: keys of other rings do not matter any more.
  void settle(const Uuid& ring) { ring_ = ring; }
  /// Whether the next connection to another program will be plain.
  bool calls_plain();
  /// The same for a connection that is plain already: whether it had better be made anew, because there is a key by
  /// now. Looks every kLookEvery.
  bool outgrows_plain();
  static constexpr Duration kLookEvery = 1s;

  /// Of a connection that we made to `to`, or that came from `from`: as logs and errors name them.
  std::unique_ptr<Stream> outgoing(std::unique_ptr<Stream> stream, std::string to);
  std::unique_ptr<Stream> incoming(std::unique_ptr<Stream> stream, std::string from);

 private:
  friend class OutgoingTls;
  friend class IncomingAny;
  /// What a handshake finds out.
  struct Meeting {
    Guard& guard;
    std::string peer;
    bool came = false;  ///< They call us.
    Sender other = {};
    MemberKeyPtr key = nullptr;                      ///< Which we show.
    Error why = {Errc::bad_message, std::string()};  ///< If it fails and we know why.
  };
  using Context = std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)>;

  Ssl begin(Meeting& meeting, bool accepts);
  static Context make_context(bool accepts);
  static int check_certificate(X509_STORE_CTX* presented, void* unused);
  static int show_key(SSL* ssl, void* unused);
  Result<void> check_node(Meeting& meeting, const Certificate& certificate, STACK_OF(X509) * chain);
  void look_at_caller(Meeting& meeting, const Certificate& certificate) const;

  Runtime& runtime_;
  Keyring& keyring_;
  Handshakes handshakes_;
  Context calls_, accepts_;
  bool plain_ = false;
  std::optional<Uuid> ring_;
  Time look_again_{};
  bool plain_too_ = true;  ///< Who calls us may speak plain.
  std::optional<Token> token_;
  MemberKeyPtr own_;
  /// The key that was shown to each ring. It stays the same until the program ends, because sessions belong to a key.
  std::map<Uuid, MemberKeyPtr> shown_;
  std::function<bool(const Uuid&)> counts_;
  /// Where nodes listen whose keys do not count, and until when they are not asked for them again. Others go on calling
  /// a revoked node many times a second until its copies are made elsewhere.
  std::map<std::string, Time> shunned_;
};

}  // namespace chordfs
