#include "daemon/node/blocks/block_writer.h"

#include <fmt/core.h>

#include <algorithm>
#include <ranges>

#include "daemon/store/blocks/reed_solomon.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kReplicaTimeoutFirst = 1s, kReplicaRetry = 100ms, kPutTimeout = 20s, kCodedPutTimeout = 5s;

/// A holder lags if it answers so long after the quorum, and has taken several times as long.
constexpr Duration kLagMin = 100ms;
constexpr int kLagFactor = 4, kLagsMax = 3;
/// A holder to which bytes move lags only beside a quick quorum, and by this larger factor.
constexpr int kSlowLinkFactor = 10;
constexpr Duration kFastQuorumMax = 150ms;
/// A smaller replica is sent twice sooner than it is synced twice in a row.
TUNABLE(std::size_t, kChainedBytesMin, 128U << 10, 1024);
/// A chain fails at a sick holder, or at one of a version before 0.5, so the next one would fail as well.
constexpr Duration kChainRetryAfter = 30s, kSourceWaitMax = 15s;
/// Only pings of the source show that its transfer to the tail moves, and they are seconds apart.
constexpr Duration kTailWait = 4s;
/// With fewer puts under way, a chain's further step leaves links idle.
constexpr std::size_t kQueuedPutsForChain = 5;

bool is_lack_of_quorum(Errc code) {
  return code == Errc::busy || code == Errc::unavailable || code == Errc::timed_out || code == Errc::disk_full;
}
}  // namespace

std::size_t BlockWriter::Put::count(State state) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(states, [state](const auto& one) { return one.second == state; }));
}

awaitable<void> BlockWriter::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<BlockWriter::Outcome> BlockWriter::put(TablePtr table, std::string block, Bytes contents, std::uint32_t crc) {
  const auto [entry, is_new] = running_.try_emplace(block, std::make_shared<Running>());
  const auto running = entry->second;
  if (is_new)
    tasks_.spawn("store a block",
                 coordinate(running, std::move(table), std::move(block), BlockPart::whole(std::move(contents), crc)));
  while (!running->outcome && !tasks_.stopping()) co_await running->changed.wait();
  co_return running->outcome.value_or(Outcome{Error{Errc::cancelled, "the node is stopping"}});
}

awaitable<void> BlockWriter::wait_for_stragglers() {
  std::vector<std::shared_ptr<Running>> acknowledged;
  for (const auto& [block, running] : running_)
    if (running->outcome) acknowledged.push_back(running);
  REACHED_IF(!acknowledged.empty(), "status waits for the last holder of a put");
  const auto until = runtime_.now() + kStragglerWait;
  for (const auto& running : acknowledged)
    while (!running->has_ended && !tasks_.stopping() && runtime_.now() < until)
      co_await running->changed.wait_for(runtime_, until - runtime_.now());
}

/// A put that began a moment ago is left out, or a ring would never look whole while it is written to.
void BlockWriter::add_status(wire::BlockStatus& status) const {
  for (const auto& [block, running] : running_) {
    if (!running->outcome || runtime_.now() < running->attempt->began + kStragglerWait) continue;
    const auto& table = *running->attempt->table;
    const auto row = std::ranges::find(*status.mutable_surveys(), table.id.number(), &wire::BlockStatus::Survey::table);
    if (row == status.mutable_surveys()->end()) continue;
    auto lacking = running->missed;
    for (const auto& [holder, state] : running->attempt->states)
      if (state != State::stored) lacking.insert(holder);
    for (const auto holder : lacking) {
      auto& owed = *row->add_owed();
      owed.set_node(table.nodes[holder].peer().node());
      owed.set_buckets(bitmap_of(Buckets().set(bucket_of(block))));
    }
  }
}

awaitable<void> BlockWriter::coordinate(std::shared_ptr<Running> running, TablePtr table, std::string block,
                                        BlockPart whole) {
  const AtEnd end([&] {
    running_.erase(block);
    running->has_ended = true;
    running->changed.notify_all();
  });
  Outcome outcome;
  auto& missed = running->missed;
  // Both attempts share one wait for stragglers.
  const auto began = runtime_.now();
  for (const auto layout : {table->layout_for(whole.block_length), Layout()}) {
    const auto put = std::make_shared<Put>(table, block, layout, began);
    put->moved_at = running->attempt ? running->attempt->moved_at : began;
    running->attempt = put;
    outcome.result = co_await store(put, whole, *running);
    std::ranges::copy(put->full, std::back_inserter(outcome.full));
    for (const auto& [holder, state] : put->states)
      if (state != State::stored) missed.insert(holder);
    if (running->outcome || !layout.is_coded() || !is_lack_of_quorum(outcome.result.code())) break;
  }
  // The survey that follows a miss also finds the replicas that have to be converted.
  if (!running->outcome) running->outcome = std::move(outcome);
  if (running->outcome->result)
    for (const auto holder : missed) hooks_.missed(*table, holder, bucket_of(block));
}

awaitable<Result<void>> BlockWriter::store(std::shared_ptr<Put> put, BlockPart whole, Running& running) {
  const auto places = put->table->places(bucket_of(put->block), put->layout);
  for (const auto& place : places) put->states[place.node] = State::waiting;
  const auto answers = [&](NodeIndex node, State) {
    return !peers_.is_suspect(*put->table, node) && !peers_.is_slow(*put->table, node);
  };
  if (put->layout.is_coded() && !is_quorum(*put, answers)) {
    std::erase_if(put->states, [&](const auto& one) { return answers(one.first, one.second); });
    co_return Error{Errc::unavailable, "too few nodes answer to store the block's fragments"};
  }
  CO_TRY(const auto shards, encode_block(put->layout, whole));
  if (!put->layout.is_coded() && whole.bytes.size() >= kChainedBytesMin) put->chain = choose_chain(*put);
  for (const auto& place : places) tasks_.spawn("send a shard", send(put, place, shards[place.shard.slot]));
  std::size_t in_backlog = 0;
  const AtEnd end([&] { backlog_bytes_ -= in_backlog; });
  for (auto& result = put->result;;) {
    if (!result) result = verdict(*put);
    if (result) co_return *result;
    if (put->quorum_at && !running.outcome && backlog_bytes_ + whole.bytes.size() <= kBacklogBytesMax) {
      REACHED("put is acknowledged before its last holder");
      backlog_bytes_ += in_backlog = whole.bytes.size();
      running.outcome = Outcome{.result = {}, .full = put->full};
      running.changed.notify_all();
    }
    co_await put->changed.wait_for(runtime_, std::max(put->began + kStragglerWait - runtime_.now(), kReplicaRetry));
  }
}

template <class Holders, class Counts>
bool BlockWriter::is_quorum(const PlacementTable& table, const Holders& holders, const Counts& counts) const {
  const auto voter = hooks_.sole_voter(table.id.arc());
  const bool has_voter = !voter.empty() && std::ranges::any_of(holders, [&](NodeIndex node) {
    return table.nodes[node].peer().node() == voter && counts(node);
  });
  return std::cmp_greater_equal(std::ranges::count_if(holders, counts),
                                write_quorum(holders.size(), has_voter ? SoleVoter::included : SoleVoter::absent));
}

bool BlockWriter::is_quorum(const Put& put, const std::function<bool(NodeIndex, State)>& counts) const {
  const auto holders = std::views::keys(put.states);
  const auto is_counted = [&](NodeIndex node) { return counts(node, put.states.at(node)); };
  if (!put.layout.is_coded()) return is_quorum(*put.table, holders, is_counted);
  const auto count = static_cast<std::size_t>(std::ranges::count_if(holders, is_counted));
  return count >= (planted(Defect::coded_put_acknowledged_at_k) ? put.layout.data : put.layout.write_quorum());
}

bool BlockWriter::has_usable_bucket(const PlacementTable& table,
                                    const std::function<bool(NodeIndex)>& is_usable) const {
  return std::ranges::any_of(table.rows,
                             [&](const BucketRow& row) { return is_quorum(table, row.holders(), is_usable); });
}

std::optional<Result<void>> BlockWriter::verdict(Put& put) {
  const auto refusal = [&](Errc code, std::string_view why) {
    return Result<void>(code, fmt::format("most holders of block {} {}", hex(put.block), why));
  };
  const auto waited = runtime_.now() - put.began;
  const auto is_under_way = [&](const auto& one) {
    const bool has_just_begun =
        put.chain && put.chain->tail == one.first && runtime_.now() < put.chain->forwarded_at + kTailWait;
    return one.second == State::waiting && (has_just_begun || is_on_full_link(put, one.first));
  };
  if (waited >= kSlowCallAfter && std::ranges::any_of(put.states, is_under_way)) put.moved_at = runtime_.now();
  if (planted(Defect::put_acknowledged_early) && put.count(State::stored) > 0) return Result<void>();
  if (is_quorum(put, [](NodeIndex, State state) { return state == State::stored; })) {
    put.quorum_at = put.quorum_at.value_or(runtime_.now());
    // An earlier put may have waited for the same holder already.
    const auto is_worth_waiting = [&](const auto& one) {
      if (one.second != State::waiting || is_lagging(put, one.first)) return false;
      return is_under_way(one) ||
             (waited < kStragglerWait && !peers_.is_unheard(*put.table, one.first) &&
              peers_.pinged_for(*put.table, one.first).value_or(0s) < kStragglerWait - kSlowCallAfter);
    };
    // A holder whose disk hangs would show its lag only when the call times out.
    for (const auto& one : put.states)
      if (one.second == State::waiting && waited >= kStragglerWait && !is_under_way(one))
        note_lag(put, put.table->nodes[one.first].peer().node());
    if (std::ranges::none_of(put.states, is_worth_waiting)) return Result<void>();
    return std::nullopt;
  }
  if (!is_quorum(put, [](NodeIndex, State state) { return state != State::full; }))
    return refusal(Errc::disk_full, "have no free space");
  const auto is_up = [&](NodeIndex node, State state) {
    return state == State::stored || !peers_.is_down(*put.table, node);
  };
  const auto is_usable = [&](NodeIndex node, State state) {
    return state != State::full && state != State::diskless && is_up(node, state);
  };
  if (!is_quorum(put, is_usable)) {
    const bool is_full = put.count(State::full) > 0, are_up = is_quorum(put, is_up);
    const auto may_be_usable = [&](NodeIndex node) {
      const auto asked = put.states.find(node);
      return is_usable(node, asked == put.states.end() ? State::waiting : asked->second);
    };
    // A coded put turns to replicas first.
    const bool may_move = !put.layout.is_coded() && has_usable_bucket(*put.table, may_be_usable);
    // The client looks for a bucket without these holders.
    for (const auto& [node, state] : put.states)
      if ((is_full || may_move) && state != State::full && !is_usable(node, state))
        put.full.push_back(put.table->nodes[node].peer());
    if (is_full) return refusal(Errc::disk_full, "are full or down, or have failed disks");
    if (!are_up) return refusal(Errc::unavailable, "are down");
    // Failed disks alone are no lack of space, for which the trash would be purged.
    if (may_move) return refusal(Errc::unavailable, "are down or have failed disks");
  }
  // Replicas can stand in for fragments, so a coded put does not wait until a silent holder has become a suspect.
  const auto may_store = [&](NodeIndex node, State state) {
    return state == State::stored ||
           (state == State::waiting && !(put.layout.is_coded() && peers_.pinged_for(*put.table, node)));
  };
  if (waited >= kStragglerWait && !is_quorum(put, may_store)) return refusal(Errc::busy, "do not answer");
  if (runtime_.now() - put.moved_at >= (put.layout.is_coded() ? kCodedPutTimeout : kPutTimeout))
    return refusal(Errc::timed_out, "are too slow");
  return std::nullopt;
}

bool BlockWriter::is_on_full_link(const Put& put, NodeIndex node) {
  const auto for_quorum = put.quorum_at.value_or(Time::max()) - put.began;
  const bool is_far_behind = for_quorum < kFastQuorumMax &&
                             runtime_.now() - put.began > std::max(kStragglerWait, kSlowLinkFactor * for_quorum);
  return !is_far_behind && is_moving(put, node);
}

bool BlockWriter::is_lagging(const Put& put, NodeIndex node) {
  // This node is never spared, because after a restart only its own replica would show that others lack the block. So
  // its slow disk must delay the client, which then chooses another holder.
  if (node == peers_.self_in(*put.table)) return false;
  const auto lags = lags_.find(put.table->nodes[node].peer().node());
  return (lags != lags_.end() && lags->second >= kLagsMax) || peers_.is_slow(*put.table, node);
}

bool BlockWriter::is_spared(const Put& put, NodeIndex node) {
  const auto is_in_time = [&](NodeIndex other, State state) {
    return state == State::stored || (state == State::waiting && !is_lagging(put, other) &&
                                      (runtime_.now() < put.began + kStragglerWait || is_moving(put, other)));
  };
  return is_lagging(put, node) && sending_.contains(put.table->nodes[node].peer().node()) && is_quorum(put, is_in_time);
}

void BlockWriter::note_lag(const Put& put, const std::string& node) {
  const auto quorum_at = put.quorum_at.value_or(runtime_.now());
  if (runtime_.now() - quorum_at <= std::max(kLagMin, kLagFactor * (quorum_at - put.began))) {
    lags_.erase(node);
    return;
  }
  auto& lags = lags_[node];
  lags = std::min(lags + 1, kLagsMax);
  REACHED_IF(lags == kLagsMax, "puts stop waiting for a slow holder");
}

bool BlockWriter::is_moving(const Put& put, NodeIndex node) {
  return peers_.is_moving(*put.table, put.chain && put.chain->tail == node ? put.chain->source : node);
}

std::optional<BlockWriter::Chain> BlockWriter::choose_chain(const Put& put) {
  if (runtime_.now() < chain_failed_at_ + kChainRetryAfter) return std::nullopt;
  const auto& table = *put.table;
  std::vector<NodeIndex> others;
  for (const auto& [node, state] : put.states)
    if (node != peers_.self_in(table) && !peers_.is_suspect(table, node) && !is_lagging(put, node))
      others.push_back(node);
  if (others.size() < 2) return std::nullopt;
  const auto [source, tail] = std::ranges::minmax(others, {}, [&](NodeIndex node) {
    return std::pair(peers_.is_relayed(table, node), sending_.count(table.nodes[node].peer().node()));
  });
  // If only one transfer is slow, the bottleneck is at its other end.
  const bool is_uplink_full = running_.size() >= kQueuedPutsForChain && is_moving(put, source) && is_moving(put, tail);
  if (peers_.is_relayed(table, source) || !(is_uplink_full || peers_.is_relayed(table, tail))) return std::nullopt;
  return Chain{source, tail};
}

awaitable<bool> BlockWriter::wait_for_source(std::shared_ptr<Put> put, NodeIndex source) {
  auto turn_at = put->began;
  std::ptrdiff_t ahead = 0;
  auto uploaded_at = peers_.uploaded_at();
  for (auto until = put->began + kStragglerWait;
       !put->result && put->states[source] == State::waiting && !is_lagging(*put, source) && runtime_.now() < until;) {
    co_await put->changed.wait_for(runtime_, kReplicaRetry);
    // This block may be queued behind those of earlier puts.
    const auto left = std::ranges::count_if(running_, [&](const auto& one) {
      const auto& other = one.second->attempt;
      return other && other->began <= put->began && !other->quorum_at;
    });
    if (std::exchange(ahead, left) > left) turn_at = runtime_.now();
    if (std::exchange(uploaded_at, peers_.uploaded_at()) != peers_.uploaded_at())
      until = std::min(runtime_.now() + 2 * kStragglerWait, turn_at + kSourceWaitMax);
  }
  co_return put->states[source] == State::stored;
}

awaitable<Result<Reply>> BlockWriter::write(std::shared_ptr<Put> put, ShardPlace place, BlockPart shard,
                                            Duration timeout) {
  const auto chain = put->chain && put->chain->tail == place.node ? put->chain : std::nullopt;
  const bool has_source = chain && co_await wait_for_source(put, chain->source);
  const AtEnd sent(
      [this, entry = sending_.insert(put->table->nodes[place.node].peer().node())] { sending_.erase(entry); });
  if (chain) {
    Result<Reply> reply = Error{Errc::unreachable, "the chain's source has not got the block"};
    if (has_source) {
      REACHED("replica is sent by another holder");
      put->chain = Chain{chain->source, chain->tail, runtime_.now()};
      reply = co_await peers_.write_from(chain->source, put->table, place, put->block, shard, timeout);
    }
    if (reply) co_return reply;
    chain_failed_at_ = runtime_.now();
    put->chain.reset();
    if (reply.code() != Errc::unreachable) co_return reply;
  }
  co_return co_await peers_.write(*put->table, place, put->block, shard, Priority::user, timeout);
}

awaitable<void> BlockWriter::send(std::shared_ptr<Put> put, ShardPlace place, BlockPart shard) {
  const auto& peer = put->table->nodes[place.node].peer();
  auto& state = put->states[place.node];
  for (auto timeout = kReplicaTimeoutFirst; !put->result; co_await runtime_.sleep(kReplicaRetry)) {
    if (is_spared(*put, place.node)) {
      REACHED("put spares a slow holder");
      continue;
    }
    const auto reply = co_await write(put, place, shard, timeout);
    const auto code = reply.code();
    if (reply && is_on_full_link(*put, place.node))
      lags_.erase(peer.node());
    else if (reply || code == Errc::timed_out)
      note_lag(*put, peer.node());
    if (code == Errc::disk_full || (reply && !reply->header.full().empty())) put->full.push_back(peer);
    if (!put->result &&
        (code == Errc::not_owner || code == Errc::stale || code == Errc::corrupt || code == Errc::exists))
      put->result = Result<void>(reply.error());
    if (code == Errc::timed_out)
      timeout *= 2;
    else if (code == Errc::disk_full)
      state = State::full;
    else if (code == Errc::read_only)
      state = State::diskless;
    else if (code != Errc::unreachable || !peers_.is_moving(*put->table, place.node))
      state = reply ? State::stored : State::failing;
    put->changed.notify_all();
    if (state == State::stored || state == State::full) co_return;
  }
}

}  // namespace chordfs
