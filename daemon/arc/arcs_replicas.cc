// Arcs: replicas that come to this node and go from it.
#include <fmt/format.h>
#include <openssl/evp.h>
#include <spdlog/spdlog.h>

#include "daemon/arc/arc.pb.h"
#include "daemon/arc/arc_records.h"
#include "daemon/arc/arcs.h"
#include "daemon/arc/keys.h"
#include "daemon/arc/replay.h"
#include "daemon/arc/snapshot_source.h"
#include "daemon/store/commit_when_room.h"
#include "daemon/store/records/log_record.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/wire/replica_role.h"
#include "proto/wire/times.h"
#include "proto/wire/work.h"

namespace chordfs {

namespace {
constexpr Duration kAskEvery = 3s;
constexpr Duration kAskTimeout = 1s;
constexpr int kSilenceTicks = 30;

/// Only a leader and a candidate ask other members anything. For all others, pings tell who is down.
bool awaits_answer(const Raft& raft, const Replica& member) {
  if (raft.leads()) return !raft.live(member);
  return raft.view().votes(raft.self()) && raft.view().votes(member) &&
         raft.leaderless() * kRaftTick >= NodeNews::kLostAfter;
}
constexpr Duration kSuspectAfter = 2s;
constexpr Duration kRollbackShownFor = std::chrono::hours(24);
}  // namespace

void Arcs::receive(const wire::RaftFrame& frame) {
  // Before start() this node does not know its replicas: it would take one for new, and erase it (M13).
  if (!started_) return;
  Uuid from;
  // A frame for another node, which listened at this address before, is ignored.
  if (!Uuid::parse(frame.from().node(), from) || from == self_ || frame.to() != options_.self.node()) return;
  quiescence_.heard(from, frame, messenger_.heard(from, frame, runtime_.now()));
  if (frame.is_slow()) health_.note_slow(endpoint_of(frame.from()), true);
  for (const auto& message : frame.messages())
    if (message.arc() < map_.count()) step(from, message);
}

void Arcs::died(const Endpoint& at) {
  if (!started_) return;
  for (const auto& [number, arc] : arcs_) {
    if (!arc->raft || arc->replacing || !arc->raft->leader() || arc->raft->leads()) continue;
    const auto leader = *arc->raft->leader();
    if (messenger_.address_of(leader) != at) continue;
    arc->raft->died(leader.node);
    touch(arc);
  }
}

void Arcs::step(const Uuid& from, const wire::RaftMessage& message) {
  auto arc = find(message.arc());
  if (arc && arc->replacing) return;
  const Generation to{message.to_term(), message.to_index()};
  if (arc && arc->raft && arc->raft->self().generation == to) {
    quiescence_.heard(*arc, from, message);
    arc->raft->step(from, message);
    touch(arc);
    return;
  }
  // The leader writes to a replica that never stood here: a committed entry has made this node a member. The replica is
  // made, and an older one that is still here is erased: that one was removed from the arc before.
  const bool leader = message.kind() == wire::RaftMessage::APPEND || message.kind() == wire::RaftMessage::SNAPSHOT;
  if (!leader || to.index == 0 || (arc && to <= arc->highest && !planted(Defect::generation_reused))) return;
  if (!arc) arc = arcs_[message.arc()] = std::make_shared<Arc>(message.arc());
  arc->replacing = true;
  quiescence_.wake(*arc);
  tasks_.spawn("adopt", adopt(arc, to, message, from));
}

/// Erases the records and the log of this node's replica, and syncs that. `replica` is noted in their place. `anew`:
/// with a blank log for the replica that comes next.
awaitable<Result<void>> Arcs::erase(ArcPtr arc, disk::ArcReplica replica, bool anew) {
  const auto number = arc->number;
  arc->changed.notify_all();  // Ends a fetch that waits for a write of this replica: that will not come.
  while (arc->applying || arc->fetching) co_await arc->changed.wait();
  Batch batch;
  for (char kind : {'a', 'b', 'g', 'h', 'l', 'o', 'p', 'v'})
    batch.erase_range(keys::of_arc(kind, number), keys::end_of_arc(kind, number));
  batch.put(keys::replica(number), seal_record(keys::replica(number), replica.SerializeAsString()));
  if (anew) put_base(batch, number, RaftLog(0, 0, ArcView{}, 0), 0, true);
  co_return co_await commit_when_room(runtime_, disk_, std::move(batch), Sync::yes, hooks_.fatal);
}

awaitable<void> Arcs::adopt(ArcPtr arc, Generation generation, wire::RaftMessage message, Uuid from) {
  fail_waiting(*arc, not_owner(arc->number));
  disk::ArcReplica replica;
  replica.set_term(generation.term);
  replica.set_index(generation.index);
  if (!co_await erase(arc, replica, true)) co_return;
  arc->highest = generation;
  arc->led_term = 0;
  arc->complete.clear();
  make_replica(arc, {.arc = arc->number,
                     .self = {.node = self_, .at = endpoint_of(options_.self), .generation = generation},
                     .hard = {},
                     .log = RaftLog(0, 0, ArcView{}, 0),
                     .applied = 0,
                     .stable = 0,
                     .passive = true});
  arc->replacing = false;
  arc->raft->step(from, message);
  touch(arc);
  arc->changed.notify_all();
}

awaitable<void> Arcs::remove(ArcPtr arc) {
  if (std::exchange(arc->replacing, true)) co_return;
  quiescence_.wake(*arc);
  fail_waiting(*arc, not_owner(arc->number));
  disk::ArcReplica gone;
  gone.set_term(arc->highest.term);
  gone.set_index(arc->highest.index);
  gone.set_gone(true);
  arc->retiring = true;
  if (!co_await erase(arc, gone, false)) co_return;
  arc->raft.reset();
  arc->applied = 0;
  arc->led_term = 0;
  arc->replacing = false;
  arc->changed.notify_all();
  co_await retire(arc);
}

/// Relaxed durability: a majority has lost entries with its power that are committed here. They are cut off this log,
/// too; its stable entries stay. The records may contain the lost entries, and are fetched again.
awaitable<void> Arcs::roll_back(ArcPtr arc) {
  if (std::exchange(arc->replacing, true)) co_return;
  const auto number = arc->number;
  const auto from = *arc->raft->diverged();
  spdlog::warn("arc {}: rolling back log entries from {} on, because the other replicas lost them in a power failure",
               number, from);
  fail_waiting(*arc, not_owner(number));
  arc->changed.notify_all();
  while (arc->applying || arc->fetching) co_await arc->changed.wait();
  Batch batch;
  batch.erase_range(keys::log(number, from), keys::end_of_arc('l', number));
  put_base(batch, number, arc->raft->log(), arc->raft->stable(), true);
  if (!co_await commit_when_room(runtime_, disk_, std::move(batch), Sync::yes, hooks_.fatal)) co_return;
  if (auto again = co_await recover_arc(number); !again) {
    hooks_.fatal(again.error());
    co_return;
  }
  arc->led_term = 0;
  arc->complete.clear();
  arc->replacing = false;
  touch(arc);
  arc->changed.notify_all();
}

awaitable<void> Arcs::retire(ArcPtr arc) {
  arc->retiring = true;
  const AtEnd retired([&] { arc->retiring = false; });
  co_await hooks_.replica_blocks().hand_over(arc);
}

/// A put that was under way when the replica was removed may end after retire() has, and erasing may have failed.
void Arcs::retire_late_blocks(const ArcPtr& arc) {
  if (!arc->raft && !arc->replacing && !arc->retiring && hooks_.replica_blocks().has_blocks(arc->number))
    tasks_.spawn("hand back", retire(arc));
}

awaitable<std::optional<std::pair<ArcView, std::uint64_t>>> Arcs::ask_view(ArcNumber number) {
  auto desired = co_await hooks_.desired(number, {});
  if (!desired) co_return std::nullopt;
  for (const auto& node : desired->listed) {
    if (node.node == self_) continue;
    Request request;
    request.header.mutable_arc_view()->set_arc(number);
    auto reply = answered(co_await hooks_.call(peer_of(node, node.at), std::move(request), kAskTimeout));
    if (!reply) continue;
    if (auto view = view_from(reply->header.arc_view().view()))
      co_return std::pair(std::move(*view), reply->header.arc_view().index());
  }
  co_return std::nullopt;
}

Result<Reply> Arcs::view(const wire::ArcViewRequest& request) const {
  auto arc = find(request.arc());
  if (!arc || !arc->leads() || !arc->raft->ready()) return not_owner(request.arc());
  const auto& raft = *arc->raft;
  Reply reply;
  auto& view = *reply.header.mutable_arc_view();
  *view.mutable_view() = to_wire(raft.committed_view());
  view.set_index(raft.log().view_index_at(raft.commit()));
  return reply;
}

Result<Reply> Arcs::take_over(const wire::TakeOver& request) {
  auto arc = find(request.arc());
  if (!arc || !arc->raft || arc->replacing) return not_owner(request.arc());
  const auto& log = arc->raft->log();
  if (log.last() != request.last() || log.last_term() != request.last_term())
    return Error{Errc::stale,
                 fmt::format("arc {}: its log changed during recovery; run chordfs recover again", arc->number)};
  if (!arc->raft->take_over(request.term()))
    return Error{Errc::busy,
                 fmt::format("arc {} cannot be recovered on this node: it has a leader, or this replica is incomplete",
                             arc->number)};
  spdlog::warn("arc {}: chordfs recover declared the other replicas permanently lost; this replica continues alone",
               arc->number);
  touch(arc);
  return Reply{};
}

/// Called when no leader has spoken to this replica for long. It may have been removed from the arc, and the members
/// that would tell it so may be gone.
awaitable<void> Arcs::ask_if_member(ArcPtr arc) {
  auto raft = arc->raft;
  auto view = co_await ask_view(arc->number);
  if (!view || raft != arc->raft || !raft || raft->heard_leader()) co_return;
  if (view->second < raft->self().generation.index || view->first.has(raft->self())) co_return;
  tasks_.spawn("remove a replica", remove(arc));
}

void Arcs::check_membership(const ArcPtr& arc) {
  if (!arc->raft || arc->replacing || arc->raft->leaderless() < kSilenceTicks) return;
  if (arc->asked_if_member + kAskEvery > runtime_.now()) return;
  arc->asked_if_member = runtime_.now();
  tasks_.spawn("ask if member", ask_if_member(arc));
}

// ---- For `chordfs status` and `chordfs verify` ----

std::set<Uuid> Arcs::silent_members() const {
  // A leader and its members hear one another several times a second, but members hardly hear other members. So a
  // follower suspects only its leader, or everybody if it has none.
  std::set<Uuid> silent;
  for (const auto& [number, arc] : arcs_) {
    if (!arc->raft || arc->is_quiesced) continue;
    for (const auto& member : arc->raft->view().everybody()) {
      const bool in_touch = arc->raft->leads() ? arc->raft->live(member)
                                               : arc->raft->leader() && arc->raft->leader()->node != member.node;
      if (member.node == self_ || messenger_.last_heard(member.node) + kSuspectAfter >= runtime_.now()) continue;
      if (!in_touch) silent.insert(member.node);
    }
  }
  return silent;
}

void Arcs::note_eviction(const Replica& member) {
  // A node that only cannot keep up with the log is replaced, too, but it is not lost.
  const auto heard = messenger_.silent_since(member.node, started_at_);
  if (runtime_.now() - heard >= options_.evict_after / 2)
    news_.evicted(member.node, messenger_.address_of(member), heard);
}

void Arcs::tell_news() {
  const auto now = runtime_.now();
  const auto sync_time = writer_.recent_sync();
  for (auto& line : conditions_.look(messenger_.nodes(), sync_time, now))
    news_log_.tell(line.warns, std::move(line.text));
  // Followers do not speak to one another, so during an election each finds the other silent. That is no news.
  auto silent = std::exchange(silent_before_, silent_members());
  std::erase_if(silent, [this](const Uuid& node) { return !silent_before_.contains(node); });
  if (silent.empty() && news_.lost() == 0) return;
  std::map<Uuid, NodeNews::Member> members;
  for (const auto& arc : all())
    for (const auto& member : arc->raft->view().everybody()) {
      if (member.node == self_) continue;
      if (!members.contains(member.node))
        members[member.node] = {messenger_.address_of(member), messenger_.silent_since(member.node, started_at_), false,
                                messenger_.is_leaving(member.node) || hooks_.is_in_maintenance(member.node)};
      if (!silent.contains(member.node)) continue;
      auto& known = members[member.node];
      health_.check(known.at);
      known.silent = known.silent || awaits_answer(*arc->raft, member) ||
                     health_.silent_for(peer_of(member, known.at)) >= NodeNews::kLostAfter;
    }
  for (auto& line : news_.look(members, now)) news_log_.tell(line.warns, std::move(line.text));
  for (const auto& [node, lost] : news_.take_replaced()) hooks_.lost(node, lost.at, now - lost.since);
}

void Arcs::add_work(wire::NodeWork& work) const {
  *work.mutable_syncs() = wire::to_wire("sync", writer_.syncs(), wire::Parts::all);
  work.set_recent_sync_microseconds(static_cast<std::uint64_t>(writer_.recent_sync() / 1us));
  work.set_log_entries(writer_.entries());
  work.set_block_bytes_read(blocks_.traffic().read);
  work.set_block_bytes_written(blocks_.traffic().written);
  work.set_elections(elections_);
  work.set_nodes_lost(news_.lost());
  work.mutable_news()->Add(news_log_.lines().begin(), news_log_.lines().end());
}

void Arcs::add_status(wire::Status& status, ArcRange range) const {
  std::map<Uuid, Endpoint> silent;
  const auto nodes = silent_members();
  for (const auto& arc : nodes.empty() ? std::vector<ArcPtr>() : all())
    for (const auto& member : arc->raft->view().everybody())
      if (nodes.contains(member.node)) silent[member.node] = messenger_.address_of(member);
  const auto now = runtime_.now();
  status.set_rolled_back(rolled_back_at_ && now < *rolled_back_at_ + kRollbackShownFor);
  for (const auto& [node, at] : silent) {
    // No brackets around an IPv6 address: older tools compare this text with one that they write without.
    status.add_suspected(fmt::format("{}:{}", at.host, at.port));
    status.add_suspected_for(wire::milliseconds_of(now - messenger_.silent_since(node, started_at_)));
  }
  for (auto next = arcs_.lower_bound(range.from); next != arcs_.end() && next->first < range.to; ++next) {
    const auto& arc = next->second;
    if (!arc->raft) continue;
    const auto& raft = *arc->raft;
    auto& row = *status.add_arcs();
    row.set_arc(arc->number);
    row.set_applied(arc->applied);
    row.set_term(raft.term());
    row.set_commit(raft.commit());
    const auto usage = blocks_.usage(arc->number);
    row.set_blocks(usage.blocks);
    row.set_block_bytes(usage.bytes);
    const auto role = raft.leads()                     ? ReplicaRole::leader
                      : raft.view().votes(raft.self()) ? ReplicaRole::voter
                                                       : ReplicaRole::learner;
    row.set_state(std::string(name_of(messenger_.is_leaving(self_) ? ReplicaRole::leaving : role)));
    if (raft.leader() && (raft.leads() || raft.heard_leader())) {
      const auto& leader = *raft.leader();
      const auto at = raft.leads() ? endpoint_of(options_.self) : messenger_.address_of(leader);
      *row.mutable_leader() = peer_of(leader, at);
    } else {
      row.set_leaderless(wire::milliseconds_of(raft.leaderless() * kRaftTick));
      row.set_last(raft.log().last());
      row.set_last_term(raft.log().last_term());
      row.set_whole(!raft.passive() && !arc->broken);
      for (const auto& voter : raft.view().all_voters())
        *row.add_voters() = peer_of(voter, messenger_.address_of(voter));
    }
    const auto& blocks = hooks_.replica_blocks();
    const bool counts_blocks = !planted(Defect::status_ignores_blocks);
    row.set_lacks_blocks(counts_blocks && blocks.may_lack_blocks(arc->number));
    if (!raft.leads()) continue;
    for (const auto& member : raft.view().everybody()) {
      auto& one = *row.add_members();
      const auto at = member.node == self_ ? endpoint_of(options_.self) : messenger_.address_of(member);
      *one.mutable_peer() = peer_of(member, at);
      one.set_learner(!raft.view().votes(member));
      if (raft.view().joint()) {
        one.set_outgoing(find_replica(raft.view().voters, member.node) == nullptr && raft.view().votes(member));
        one.set_incoming(find_replica(raft.view().old_voters, member.node) == nullptr && raft.view().votes(member));
      }
      one.set_live(raft.live(member));
      const auto* known = raft.progress(member);
      one.set_matched(member.node == self_ ? raft.durable() : (known != nullptr ? known->match : 0));
      one.set_lacks_blocks(counts_blocks && !blocks.is_up_to_date(arc->number, member));
      one.set_complete(changer_.complete(arc, member) && !one.lacks_blocks());
      one.set_bytes_left(blocks.bytes_left_at(*arc, member));
    }
  }
}

namespace {
class Sha256 {
 public:
  Sha256() : context_(EVP_MD_CTX_new()) { EVP_DigestInit_ex(context_, EVP_sha256(), nullptr); }
  ~Sha256() { EVP_MD_CTX_free(context_); }
  Sha256(const Sha256&) = delete;
  void add(std::string_view bytes) {
    std::string length;
    append_u64(length, bytes.size());
    EVP_DigestUpdate(context_, length.data(), length.size());
    EVP_DigestUpdate(context_, bytes.data(), bytes.size());
  }
  std::string result() {
    std::string digest(32, '\0');
    EVP_DigestFinal_ex(context_, reinterpret_cast<unsigned char*>(digest.data()), nullptr);
    return digest;
  }

 private:
  EVP_MD_CTX* context_;
};

/// The log of an arc is watched for the first time, and for the second if it grows meanwhile.
constexpr Duration kWatchIdleLog = 30ms, kWatchBusyLog = 400ms, kAwaitCommitForHash = 1s;
constexpr std::size_t kReplayedBytesMax = 32U << 20;

/// Hashes compare only at the same index, and the replicas of a busy arc never stand at one. So each notes over which
/// indices the end of its log moves for a while, and takes the one with the most trailing zero bits. Replicas that were
/// asked together see nearly the same range, and mostly choose alike (as in MinHash, Broder 1997).
awaitable<Result<void>> collect_entries(Runtime& runtime, ArcPtr arc, Replay& replay) {
  const auto raft = arc->raft;
  const auto first = raft->log().last();
  auto next = arc->applied + 1;
  std::size_t bytes = 0;
  ++arc->hashing;
  const AtEnd collected([&] { --arc->hashing; });
  // Entries are copied as they commit, because the log may be cut behind them.
  const auto collect_for = [&](Duration time, std::uint64_t enough) -> awaitable<Result<void>> {
    for (const auto until = runtime.now() + time;; co_await arc->changed.wait_for(runtime, until - runtime.now())) {
      if (raft != arc->raft || raft->passive() || arc->replacing)
        co_return Error{Errc::busy, "this replica is still fetching the arc's metadata"};
      const auto& log = raft->log();
      for (; next > log.evicted() && next <= raft->committed_here() && bytes < kReplayedBytesMax; ++next) {
        const auto& entry = log.at(next);
        replay.add(next, entry);
        bytes += entry.payload.size();
      }
      if (next > enough || bytes >= kReplayedBytesMax || runtime.now() >= until) co_return Result<void>();
    }
  };
  constexpr auto kNoEnd = std::numeric_limits<std::uint64_t>::max();
  CO_TRY_VOID(co_await collect_for(kWatchIdleLog, kNoEnd));
  if (raft->log().last() != first) CO_TRY_VOID(co_await collect_for(kWatchBusyLog, kNoEnd));
  auto target = raft->log().last();
  while (target != 0 && (target & (target - 1)) >= first) target &= target - 1;
  CO_TRY_VOID(co_await collect_for(kAwaitCommitForHash, target));
  replay.entries.erase(replay.entries.upper_bound(target), replay.entries.end());
  REACHED_IF(target > first, "the records of a busy arc are hashed");
  co_return Result<void>();
}
}  // namespace

awaitable<Result<Reply>> Arcs::hash(wire::ArcHashRequest request) {
  auto arc = find(request.arc());
  if (!arc || !arc->raft) co_return not_owner(request.arc());
  if (arc->raft->passive() || arc->replacing)
    co_return Error{Errc::busy, "this replica is still fetching the arc's metadata"};
  if (request.compare() && request.at_common_index()) {
    const auto call = [this](const Replica& to, Request ask, Duration timeout) {
      return to.node == self_ ? hash(ask.header.arc_hash()) : call_replica(to, std::move(ask), timeout);
    };
    const auto verified = co_await verify_source({runtime_, tasks_, call}, arc);
    if (verified.code() == Errc::corrupt) checker_.check(arc);
    CO_TRY_VOID(verified);
    co_return Reply();
  }
  if (request.compare()) {
    checker_.check(arc);
    co_return Reply();
  }
  auto raft = arc->raft;
  Reply reply;
  auto& hash = *reply.header.mutable_arc_hash();
  const auto replay = std::make_shared<Replay>(machine_, arc->number, disk_.snapshot());
  hash.set_at_common_index(request.at_common_index());
  if (request.at_common_index()) CO_TRY_VOID(co_await collect_entries(runtime_, arc, *replay));
  struct Found {
    std::uint64_t applied = 0;
    std::string digest;
    bool is_sound = true;
  };
  auto found = std::make_shared<Found>();
  auto turn = co_await digests_.acquire();
  auto read = co_await disk_.read_at(replay->view, [found, replay](const RecordView& view) {
    const auto number = replay->arc;
    Overlay overlay(view);
    ArcRecords records(number, overlay);
    found->is_sound = ArcRecords::guard([&] { found->applied = replay->apply(view, records); });
    if (!found->is_sound) return;
    Sha256 sum;
    overlay.scan(keys::of_arc('a', number), keys::end_of_arc('a', number),
                 [&](std::string_view key, std::string_view value) {
                   sum.add(key);
                   sum.add(value);
                   found->is_sound = open_record(key.substr(keys::kPrefixBytes), value).has_value();
                   return found->is_sound;
                 });
    found->digest = sum.result();
  });
  turn = {};
  if (read && !found->is_sound) read = ArcRecords::checksum_error();
  if (read.code() == Errc::corrupt && raft == arc->raft) mark_damaged(arc, read.error());
  CO_TRY_VOID(read);
  hash.set_applied(found->applied);
  hash.set_records(std::move(found->digest));
  if (!request.only_records()) CO_TRY_VOID(co_await hash_blocks(request, hash));
  if (raft != arc->raft) co_return not_owner(request.arc());
  co_return reply;
}

/// The hash covers the blocks in the order of their identifiers, as in version 0.2.
awaitable<Result<void>> Arcs::hash_blocks(wire::ArcHashRequest request, wire::ArcHash& hash) {
  std::map<std::string, std::uint32_t> sound;
  BlockStore::Page page;
  for (std::string after; after.empty() || page.more; after = position_in_arc(page.blocks.back().name.id)) {
    CO_TRY(page, co_await blocks_.list(request.arc(), ~Buckets(), after));
    if (page.blocks.empty()) break;
    for (const auto& [name, entry, is_held] : page.blocks) {
      Errc read = Errc::ok;
      if (request.read_blocks() || !is_held) read = (co_await blocks_.get(name.table, name.id, 0, entry.length)).code();
      if (read == Errc::ok)
        sound[name.id] = entry.length;
      else if (read != Errc::no_block)
        hash.add_broken(name.id);
    }
  }
  Sha256 sum;
  for (const auto& [id, bytes] : sound) {
    std::string length;
    append_u32(length, bytes);
    sum.add(id);
    sum.add(length);
    hash.set_blocks(hash.blocks() + 1);
    hash.set_block_bytes(hash.block_bytes() + bytes);
  }
  hash.set_blocks_hash(sum.result());
  co_return Result<void>();
}

}  // namespace chordfs
