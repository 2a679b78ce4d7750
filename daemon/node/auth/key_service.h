#pragma once
// KeyService: what a node does about keys. It tells whoever lacks a right why; signs certificates for newcomers that
// show a token; lists its own key among the members; and takes part when an older ring gets its keys (`chordfs
// secure`).
//
// Owner: Node. Thread: the Runtime's. load() and belong() before the node serves, start() once its client is there,
// stop() before destruction. Errors: not_permitted, with what to do; not_found (no key of the ring), and those of the
// keyring and the disk.

#include <memory>
#include <optional>
#include <set>

#include "daemon/node/auth/key_list.h"
#include "proto/rpc/local_transport.h"
#include "proto/rpc/stream/guard.h"

namespace chordfs {

class KeyService {
 public:
  /// Saves on the disk whom the ring lets in, and from then on says so to whoever asks about the ring.
  using Keep = std::function<awaitable<Result<void>>(wire::Admission)>;

  /// `guard`: none where connections have no keys, as in simulation: there the transport says who sends.
  KeyService(Runtime& runtime, LocalTransport& transport, Disk& disk, Guard* guard, Keep keep);

  ~KeyService();
  KeyService(const KeyService&) = delete;

  awaitable<Result<void>> load() { return list_.load(); }
  /// The node is of this ring, which lets in whom `admission` says.
  Result<void> belong(const Uuid& ring, wire::Admission admission);
  /// A node that comes back must be able to check its peers' keys before it is in the ring again.
  void start_lookups(RingClient& client, KeyList::Peers peers) { list_.start(client, std::move(peers)); }
  void start(RingClient& client);
  awaitable<void> stop();

  /// Asks arc 0 about the sender's key, if that is_unknown(). busy: it cannot be asked now.
  awaitable<Result<void>> look_up(const Sender& sender) { return list_.look_up(sender.key); }
  bool is_unknown(const Sender& sender) const { return !is_own(sender.key) && list_.is_unknown(sender.key); }
  /// Why the sender does not get what he asks for; nothing: he may have it.
  std::optional<Error> refusal(const Sender& sender, const wire::Request& request) const;
  /// The sender knows so many revoked keys. If it is a node and this one knows fewer, arc 0 is asked.
  void heard(const Sender& sender, std::uint64_t revoked);
  /// Asks arc 0 whether more keys were revoked.
  void look() {
    if (!guard_ || guard_->own_key()) list_.look();
  }

  /// For the list of who did what: the sender has had something done that concerns the whole ring.
  void note(const Sender& sender, std::string what);

  Result<Reply> vouch(const wire::VouchRequest& request) const;
  awaitable<Result<Reply>> enrol(wire::EnrolRequest request);
  awaitable<Result<Reply>> secure(wire::SecureRequest request, Sender sender);

 private:
  awaitable<void> log_event(std::string by, std::string what);
  /// Of this user: his nodes must understand one another before arc 0 can be asked.
  bool is_own(const Uuid& key) const { return guard_ && guard_->own_key() && guard_->own_key()->says.key == key; }
  /// Of a key whose certificate says `certified`; without a key, of a connection that counts as `certified`.
  Role counted_role(const Uuid& key, Role certified) const {
    return key.empty() || is_own(key) ? certified : list_.role_of(key, certified);
  }
  /// Whether a node that this one is about to call has a key that counts.
  bool is_node(const Uuid& key);
  awaitable<void> look_up(Uuid key);
  awaitable<void> join_members(RingClient& client);
  awaitable<Result<void>> list_own_key(RingClient& client, const MemberKey& key);
  Result<void> certify(const wire::SecureRequest& request);
  awaitable<Result<void>> begin();
  Result<void> keep_ring_key(const wire::SecureRequest& request, const Sender& sender);

  Runtime& runtime_;
  LocalTransport& transport_;
  Guard* const guard_;
  const Keep keep_;
  Uuid ring_;
  wire::Admission admission_ = wire::EVERYBODY;
  RingClient* client_ = nullptr;  ///< Once started.
  KeyList list_;
  PrivateKey asked_for_;  ///< While the ring gets its keys: what this node wants certified.
  Signal got_key_;
  std::set<Uuid> asked_about_;  ///< Keys of nodes that are being looked up.
  TaskGroup tasks_;
};

/// The part of belong() that a program can do before it has a node: its first connections need the key.
Result<void> use_key(Guard& guard, const Uuid& ring, wire::Admission admission);

}  // namespace chordfs
