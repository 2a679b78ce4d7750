#include "daemon/legacy/replicator.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kResendPause = 100ms;
constexpr Duration kPutTimeMax = 20s, kLookAgain = 200ms;
/// A node without room is tried again after this: it may have room by then.
constexpr Duration kFullTime = 1s;

Error not_leader(ArcNumber arc) {
  return {Errc::not_owner, fmt::format("this node does not lead arc {}", arc)};
}
}  // namespace

/// One block from a client on its way to all members.
struct Replicator::Put {
  ArcNumber arc;
  std::string block;
  Bytes contents;
  std::uint32_t crc;
  Time deadline;
  enum class State { waiting, failing, full, stored };
  std::map<Key, State> at = {};
  std::optional<Error> failed_here = {};
  bool over = false;  ///< The client has its answer.
  Signal changed = {};

  bool is(const Replica& replica, State state) const {
    auto found = at.find(key(replica));
    return found != at.end() && found->second == state;
  }
  bool stored(const Replica& replica) const { return is(replica, State::stored); }
  bool waits_for(const Replica& replica) const {
    auto found = at.find(key(replica));
    return found == at.end() || found->second == State::waiting;
  }
  void set(const Replica& replica, State state) {
    at[key(replica)] = state;
    changed.notify_all();
  }
  /// A majority has stored it, or is still at it.
  bool hopeful(const Members& members) const {
    return majority(members.view, [this](const Replica& replica) { return stored(replica) || waits_for(replica); });
  }
  /// So many members have no room that no majority can store it.
  bool refused(const Members& members) const {
    return !majority(members.view, [this](const Replica& replica) { return !is(replica, State::full); });
  }
  bool acknowledged(const Members& members, bool late) const {
    if (planted(Defect::block_acknowledged_early)) return stored(members.self);
    if (!stored(members.self) && !is(members.self, State::full) && !late) return false;
    if (!majority(members.view, [this](const Replica& replica) { return stored(replica); })) return false;
    return late || std::ranges::none_of(members.view.everybody(), [&](const Replica& replica) {
             return members.live.contains(replica.node) && waits_for(replica);
           });
  }
};

Replicator::Replicator(Runtime& runtime, BlockStore& blocks, Hooks hooks)
    : runtime_(runtime),
      blocks_(blocks),
      hooks_(std::move(hooks)),
      comparisons_(kComparisonsAtOnce),
      transfers_(kTransfersAtOnce),
      tasks_(runtime) {}

void Replicator::start() {
  tasks_.spawn("compare blocks", compare_when_due());
}

awaitable<void> Replicator::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

std::optional<Replicator::Members> Replicator::members_of(ArcNumber arc) const {
  return hooks_.custody(arc) == BlockCustody::members ? hooks_.members(arc) : std::nullopt;
}

awaitable<Result<Reply>> Replicator::call(const Replica& to, Request request, Duration timeout) {
  co_return answered(co_await hooks_.call(to_wire(to).peer(), std::move(request), timeout));
}

// ---- Put ----

awaitable<Result<void>> Replicator::put(ArcNumber arc, std::string block, Bytes contents, std::uint32_t crc) {
  auto members = members_of(arc);
  if (!members || !members->leads) co_return not_leader(arc);
  if (dropped(arc, block)) co_return Error{Errc::stale, fmt::format("block {} was deleted", hex(block))};
  auto put = std::make_shared<Put>(Put{arc, std::move(block), std::move(contents), crc, runtime_.now() + kPutTime});
  const auto all_until = runtime_.now() + kAllMembersTime;
  for (;;) {
    // The view is read again each time: members that have joined it must have the block, too. Older answers still
    // count: those members held the block before they knew the new view, so a learner that compares its blocks with
    // theirs finds it.
    members = members_of(arc);
    if (!members || !members->leads) break;
    Replicas added;
    for (const auto& member : members->view.everybody()) {
      const bool full = refuses(member.node);
      if (put->at.try_emplace(key(member), full ? Put::State::full : Put::State::waiting).second && !full)
        added.push_back(member);
    }
    if (put->refused(*members)) {
      put->over = true;
      co_return Error{Errc::disk_full,
                      fmt::format("a majority of the replicas of arc {} have no free space for blocks", arc)};
    }
    for (const auto& member : added) {
      if (member == members->self)
        tasks_.spawn("store a block", store_own(put));
      else
        tasks_.spawn("pass a block on", send(put, member));
    }
    if (put->failed_here) co_return *put->failed_here;
    const bool late = runtime_.now() >= put->deadline, majority_suffices = runtime_.now() >= all_until;
    if (put->acknowledged(*members, majority_suffices)) {
      note_missed(*put, *members);
      put->over = true;
      co_return Result<void>();
    }
    // After the deadline the put still waits for members that may yet store the block: they live, but their disks or
    // the network are slow.
    if (late && (!put->hopeful(*members) || runtime_.now() >= put->deadline + kPutTimeMax)) break;
    const auto limit = late ? kLookAgain : (majority_suffices ? put->deadline : all_until) - runtime_.now();
    co_await put->changed.wait_for(runtime_, limit);
  }
  put->over = true;
  co_return Error{
      Errc::timed_out,
      fmt::format("block {} of arc {}: timed out before a majority of the replicas stored it", hex(put->block), arc)};
}

awaitable<void> Replicator::store_own(std::shared_ptr<Put> put) {
  auto self = members_of(put->arc)->self;
  auto stored = co_await blocks_.put(put->arc, put->block, put->contents, put->crc);
  answered_put(self.node, stored.code());
  // The put may still succeed: the other members may have room.
  if (stored.code() == Errc::disk_full) co_return put->set(self, Put::State::full);
  if (!stored) put->failed_here = stored.error();
  put->set(self, stored ? Put::State::stored : Put::State::failing);
}

bool Replicator::refuses(const Uuid& node) const {
  auto full = full_.find(node);
  return full != full_.end() && runtime_.now() < full->second + kFullTime;
}

void Replicator::answered_put(const Uuid& node, Errc code) {
  if (code == Errc::disk_full)
    full_[node] = runtime_.now();
  else
    full_.erase(node);
}

awaitable<void> Replicator::send(std::shared_ptr<Put> put, Replica to) {
  while (!put->over && runtime_.now() < put->deadline) {
    auto members = members_of(put->arc);
    if (!members || !members->leads) break;
    Request request;
    auto& out = *request.header.mutable_put_block();
    out.set_table(put->arc);
    out.set_block(put->block);
    out.set_crc(put->crc);
    out.set_passed_on(true);
    out.set_term(members->term);
    out.set_view_index(members->view_index);
    *out.mutable_to() = to_wire(to);
    request.payload = put->contents;
    auto reply = co_await call(to, std::move(request), put->deadline - runtime_.now());
    answered_put(to.node, reply.code());
    const bool full = reply.code() == Errc::disk_full;
    put->set(to, reply ? Put::State::stored : full ? Put::State::full : Put::State::failing);
    if (reply || full) break;
    co_await runtime_.sleep(kResendPause);
  }
}

void Replicator::note_missed(const Put& put, const Members& members) {
  for (const auto& member : members.view.everybody()) {
    if (put.stored(member)) continue;
    ++owe(put.arc, member).missed;
    start_settling(put.arc, member);
  }
}

awaitable<Result<void>> Replicator::put_here(wire::PutBlock put, Bytes contents) {
  auto refused = [&]() -> std::optional<Error> {
    auto members = members_of(put.table());
    if (!members) return Error{Errc::not_owner, fmt::format("this node has no replica of arc {}", put.table())};
    if (put.has_to())
      if (auto meant = meant_for(members->self, put.to()); !meant) return meant.error();
    if (!put.copy() && (members->term > put.term() || members->view_index > put.view_index()))
      return Error{Errc::stale, fmt::format("arc {} has a newer leader or Raft configuration", put.table())};
    if (dropped(put.table(), put.block()))
      return Error{Errc::stale, fmt::format("block {} was deleted", hex(put.block()))};
    return std::nullopt;
  };
  if (auto error = refused()) co_return *error;
  const auto priority = put.copy() ? Priority::repair : Priority::user;
  CO_TRY_VOID(co_await blocks_.put(put.table(), put.block(), std::move(contents), put.crc(), priority));
  // Checked again after the write. During it, a learner of a newer view may have asked for the blocks here, and not
  // have heard of this one. If this member acknowledged the block, the learner might never get it.
  if (auto error = refused()) co_return *error;
  co_return Result<void>();
}

// ---- Drop ----

awaitable<Result<void>> Replicator::drop(ArcNumber arc, std::vector<std::string> blocks, Drop drop) {
  auto members = members_of(arc);
  if (drop == Drop::everywhere && (!members || !members->leads)) co_return not_leader(arc);
  for (const auto& block : blocks) tombstones_.add(arc, block, runtime_.now());
  if (drop == Drop::everywhere) {
    for (const auto& member : members->view.everybody()) {
      if (member == members->self) continue;
      auto& drops = owe(arc, member).drops;
      if (drops.size() < kTombstonesMax) drops.insert(blocks.begin(), blocks.end());
      start_settling(arc, member);
    }
  }
  co_return co_await blocks_.erase(arc, std::move(blocks));
}

}  // namespace chordfs
