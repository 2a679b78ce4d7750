#pragma once
// KeyList: which keys count, as this node knows. That a key was signed by the ring's is not enough: it may have been
// revoked since. And once a node's key was revoked, whoever had it may have signed for others, with the ring's own key:
// from then on a key counts only if arc 0 lists it, and with the role that is listed there.
//
// The list of revoked keys stands in arc 0 and only grows. Nodes say in every request how many they know, so the news
// of one more goes round the ring by itself within seconds, and whoever knows fewer asks arc 0. A copy on the disk
// counts from the first moment of the next start: nodes must know one another before arc 0 can be asked.
//
// Owner: KeyService. Thread: the Runtime's. load(), then start(); stop() before destruction.
// Errors: of the disk, in load(); later ones are tried again.
// Limits: kStrangersMax keys that are not listed are remembered for kStrangerFor.

#include <functional>
#include <map>
#include <set>

#include "daemon/store/disk.h"
#include "proto/base/task.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class KeyList {
 public:
  struct Hooks {
    std::function<void(const Uuid&)> revoked;    ///< For each key,
    std::function<void(std::uint64_t)> counted;  ///< and then with the number of all.
  };
  KeyList(Runtime& runtime, Disk& disk, Hooks hooks)
      : runtime_(runtime), disk_(disk), hooks_(std::move(hooks)), tasks_(runtime) {}

  awaitable<Result<void>> load();
  using Peers = std::function<std::vector<wire::Peer>()>;
  void start(RingClient& client, Peers peers);
  awaitable<void> stop();

  bool is_revoked(const Uuid& key) const { return revoked_.contains(key); }
  /// The role of a key whose certificate says `certified`. None: it does not count.
  Role role_of(const Uuid& key, Role certified) const;
  /// Arc 0 has to be asked about this key first.
  bool is_unknown(const Uuid& key) const;
  /// Arc 0 may be led by the very node whose key is unknown. So until arc 0 answers, the key counts if a peer vouches
  /// for
  /// it. busy: arc 0 does not answer, and no peer knows the key.
  awaitable<Result<void>> look_up(Uuid key);
  /// Returns the role with which arc 0 itself has listed the key, if it has.
  Role vouch(const Uuid& key) const;

  /// Another node knows so many revoked keys. If this one knows fewer, it asks arc 0.
  void heard(std::uint64_t count);
  /// Asks arc 0 whether more keys were revoked.
  void look();

 private:
  static constexpr Duration kStrangerFor = 5s;
  static constexpr std::size_t kStrangersMax = 1000;

  awaitable<void> learn(RingClient& client);
  awaitable<Result<void>> ask(RingClient& client);
  awaitable<Result<void>> list_members(RingClient& client);
  awaitable<void> ask_arc_about(Uuid key);
  awaitable<void> ask_peers_about(Uuid key);
  void revoke(std::string_view key);
  awaitable<void> save();

  Runtime& runtime_;
  Disk& disk_;
  const Hooks hooks_;
  RingClient* client_ = nullptr;  ///< Once started.
  std::string in_order_;          ///< Revoked keys as in arc 0, 16 bytes each.
  std::set<Uuid> revoked_;
  std::map<Uuid, Role> listed_;
  std::map<Uuid, Role> vouched_;  ///< These keys count until arc 0 has answered.
  Peers peers_;
  bool listed_only_ = false;
  bool changed_ = false;                            ///< Since it was told and saved.
  std::map<Uuid, Time> strangers_;                  ///< Keys that are not listed, and when that was seen.
  std::set<Uuid> asked_about_, peers_asked_about_;  ///< Keys that are being looked up.
  Time warn_at_ = Time::min();
  Signal answered_;
  bool doubtful_ = false;  ///< There may be more revoked keys.
  Signal doubt_;
  TaskGroup tasks_;
};

}  // namespace chordfs
