#include "daemon/node/auth/key_list.h"

#include <spdlog/spdlog.h>

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/at_end.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
/// Sealed records of the node: keys (16 bytes each); keys with their roles (one byte more), once only listed keys
/// count.
constexpr std::string_view kRevoked = "revoked", kListed = "listed";
constexpr Duration kAskAgainAfter = 500ms, kAskAnywayEvery = 60s;
constexpr Duration kAskPeersAfter = 1s, kVouchTimeout = 1s, kWarnOfKeysEvery = 60s;
constexpr std::size_t kVouchersMax = 8;

template <class Take>
void each(std::string_view list, std::size_t size, Take take) {
  for (std::size_t at = 0; at + size <= list.size(); at += size) take(list.substr(at, size));
}
}  // namespace

awaitable<Result<void>> KeyList::load() {
  struct Stored {
    std::optional<std::string> revoked, listed;
  };
  auto stored = std::make_shared<Stored>();
  CO_TRY_VOID(co_await disk_.read([stored](const RecordView& view) {
    stored->revoked = view.get(keys::node(kRevoked));
    stored->listed = view.get(keys::node(kListed));
  }));
  if (stored->revoked) {
    CO_TRY(const auto list, open_record(keys::node(kRevoked), *stored->revoked));
    each(list, Uuid::kBytes, [this](std::string_view key) { revoke(key); });
    hooks_.counted(revoked_.size());
    changed_ = false;
  }
  if (stored->listed) {
    CO_TRY(const auto list, open_record(keys::node(kListed), *stored->listed));
    listed_only_ = true;
    each(list, Uuid::kBytes + 1, [this](std::string_view entry) {
      if (Uuid id; Uuid::parse(entry.substr(0, Uuid::kBytes), id))
        listed_[id] = chordfs::role_of(static_cast<unsigned char>(entry.back()));
    });
  }
  co_return Result<void>();
}

void KeyList::revoke(std::string_view key) {
  Uuid id;
  if (!Uuid::parse(key, id) || !revoked_.insert(id).second) return;
  in_order_.append(key);
  changed_ = true;
  hooks_.revoked(id);
}

awaitable<void> KeyList::save() {
  Batch batch;
  batch.put(keys::node(kRevoked), seal_record(keys::node(kRevoked), in_order_));
  if (listed_only_) {
    std::string list;
    for (const auto& [key, role] : listed_) list.append(key.bytes()).push_back(static_cast<char>(role));
    batch.put(keys::node(kListed), seal_record(keys::node(kListed), list));
  }
  if (auto kept = co_await disk_.commit(std::move(batch), Sync::yes); !kept)
    spdlog::warn(
        "cannot save the list of revoked keys ({}): after a restart this node may accept those keys until it has "
        "fetched the list again",
        kept.error().text());
}

void KeyList::start(RingClient& client, Peers peers) {
  peers_ = std::move(peers);
  client_ = &client;
  tasks_.spawn("learn which keys count", learn(client));
}

awaitable<void> KeyList::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void KeyList::heard(std::uint64_t count) {
  if (count > revoked_.size()) look();
}

void KeyList::look() {
  doubtful_ = true;
  doubt_.notify_all();
}

awaitable<void> KeyList::learn(RingClient& client) {
  for (;;) {
    // After `chordfs recover` arc 0 may have lost a revocation that this node counts, so that the next one does not
    // raise the count that other nodes tell.
    while (!doubtful_) {
      const bool is_doubted = co_await doubt_.wait_for(runtime_, kAskAnywayEvery);
      if (!is_doubted && !revoked_.empty()) doubtful_ = true;
    }
    doubtful_ = false;
    const auto known = revoked_.size();
    if (co_await ask(client)) {
      // A node that counts a revocation which arc 0 has lost raises the doubt again with each message.
      if (revoked_.size() == known) co_await runtime_.sleep(kAskAgainAfter);
      continue;
    }
    doubtful_ = true;
    co_await runtime_.sleep(runtime_.jitter(kAskAgainAfter));
  }
}

awaitable<Result<void>> KeyList::ask(RingClient& client) {
  // From the start, because a position in arc 0's list may stand for another key after `chordfs recover`.
  std::uint64_t seen = 0;
  for (bool more = true; more;) {
    wire::Query query;
    query.mutable_list_revoked()->set_after(seen);
    CO_TRY(const auto answer, co_await client.query(0, std::move(query)));
    for (const auto& key : answer.revoked()) revoke(key);
    seen += static_cast<std::uint64_t>(answer.revoked_size());
    more = !answer.revoked().empty();
    // From here on nobody but these is let in: the list must be whole before.
    if (answer.listed_only() && !listed_only_) CO_TRY_VOID(co_await list_members(client));
  }
  if (!std::exchange(changed_, false)) co_return Result<void>();
  hooks_.counted(revoked_.size());
  co_await save();
  co_return Result<void>();
}

awaitable<Result<void>> KeyList::list_members(RingClient& client) {
  std::map<Uuid, Role> members;
  for (std::string after;;) {
    wire::Query query;
    query.mutable_list_members()->set_after(after);
    CO_TRY(const auto page, co_await client.query(0, std::move(query)));
    for (const auto& member : page.members()) {
      after = member.key();
      if (Uuid id; Uuid::parse(member.key(), id)) members[id] = chordfs::role_of(member.role());
    }
    if (page.end() || page.members().empty()) break;
  }
  listed_ = std::move(members);
  listed_only_ = changed_ = true;
  co_return Result<void>();
}

// ---- Only who is listed ----

Role KeyList::role_of(const Uuid& key, Role certified) const {
  if (is_revoked(key)) return Role::none;
  if (!listed_only_) return certified;
  const auto vouched = vouched_.find(key);
  return vouched == vouched_.end() ? vouch(key) : vouched->second;
}

Role KeyList::vouch(const Uuid& key) const {
  const auto listed = listed_.find(key);
  return listed == listed_.end() || is_revoked(key) ? Role::none : listed->second;
}

bool KeyList::is_unknown(const Uuid& key) const {
  if (!listed_only_ || key.empty() || is_revoked(key) || listed_.contains(key) || vouched_.contains(key)) return false;
  const auto seen = strangers_.find(key);
  return seen == strangers_.end() || seen->second + kStrangerFor <= runtime_.now();
}

awaitable<Result<void>> KeyList::look_up(Uuid key) {
  if (!client_) co_return Error{Errc::busy, "this node is starting, and cannot check yet whether the key is valid"};
  if (!is_unknown(key)) co_return Result<void>();
  if (asked_about_.insert(key).second) tasks_.spawn("ask arc 0 about a key", ask_arc_about(key));
  if (peers_asked_about_.insert(key).second) tasks_.spawn("ask peers about a key", ask_peers_about(key));
  while (is_unknown(key) && asked_about_.contains(key) && !tasks_.stopping()) co_await answered_.wait();
  if (is_unknown(key))
    co_return Error{Errc::busy, "cannot check whether the key is valid: arc 0, which lists the keys, does not answer"};
  co_return Result<void>();
}

awaitable<void> KeyList::ask_arc_about(Uuid key) {
  const AtEnd answered([&] {
    asked_about_.erase(key);
    answered_.notify_all();
  });
  wire::Query query;
  query.mutable_find_key()->set_key(key.bytes());
  auto found = co_await client_->query(0, query);
  while (!found && vouched_.contains(key)) {
    co_await runtime_.sleep(runtime_.jitter(kAskAgainAfter));
    found = co_await client_->query(0, query);
  }
  if (!found) co_return;

  const bool was_vouched = vouched_.erase(key) > 0;
  if (!found->members().empty() && found->members(0).revoked() == 0) {
    listed_[key] = chordfs::role_of(found->members(0).role());
    co_return co_await save();
  }
  if (strangers_.size() >= kStrangersMax) strangers_.clear();
  strangers_[key] = runtime_.now();
  if (was_vouched) hooks_.revoked(key);
}

awaitable<void> KeyList::ask_peers_about(Uuid key) {
  const AtEnd asked([&] { peers_asked_about_.erase(key); });
  co_await runtime_.sleep(kAskPeersAfter);
  auto peers = peers_();
  if (peers.size() > kVouchersMax) peers.resize(kVouchersMax);

  for (const auto& peer : peers) {
    if (!is_unknown(key)) co_return;
    Request request;
    request.header.mutable_vouch()->set_key(key.bytes());
    const auto reply = answered(co_await client_->call(endpoint_of(peer), std::move(request), kVouchTimeout));
    const auto role = reply ? chordfs::role_of(reply->header.vouch().role()) : Role::none;
    if (role == Role::none || !is_unknown(key)) continue;
    vouched_[key] = role;
    if (asked_about_.insert(key).second) tasks_.spawn("ask arc 0 about a key", ask_arc_about(key));
    answered_.notify_all();
  }
  if (!is_unknown(key) || runtime_.now() < warn_at_) co_return;
  warn_at_ = runtime_.now() + kWarnOfKeysEvery;
  spdlog::warn(
      "key {} is refused for now: this node has not seen it before, arc 0 (which lists the keys) does not answer, and "
      "no other node knows it. Start the nodes that `chordfs status` shows as down",
      key.brief());
}

}  // namespace chordfs
