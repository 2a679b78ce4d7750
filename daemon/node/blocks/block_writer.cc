#include "daemon/node/blocks/block_writer.h"

#include <fmt/core.h>

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr Duration kReplicaTimeoutFirst = 1s, kReplicaRetry = 100ms, kPutTimeout = 20s;
}

std::size_t BlockWriter::Put::count(State state) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(states, [state](const auto& one) { return one.second == state; }));
}

awaitable<void> BlockWriter::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<BlockWriter::Outcome> BlockWriter::put(TablePtr table, std::string block, Bytes contents, std::uint32_t crc) {
  const auto running = running_.find(block);
  const auto put = running != running_.end()
                       ? running->second
                       : std::make_shared<Put>(std::move(table), block, std::move(contents), crc, runtime_.now());
  if (running_.try_emplace(std::move(block), put).second) tasks_.spawn("store a block", coordinate(put));
  while (!put->result && !tasks_.stopping()) co_await put->changed.wait();
  co_return Outcome{put->result.value_or(Error{Errc::cancelled, "the node is stopping"}), put->full};
}

awaitable<void> BlockWriter::coordinate(std::shared_ptr<Put> put) {
  const AtEnd end([&] {
    running_.erase(put->block);
    put->changed.notify_all();
  });
  const auto holders = put->table->row_of(put->block).holders();
  for (const auto holder : holders) put->states[holder] = State::waiting;
  for (const auto holder : holders) tasks_.spawn("send a replica", send(put, holder));
  while (!put->result) {
    put->result = verdict(*put);
    if (!put->result)
      co_await put->changed.wait_for(runtime_, std::max(put->began + kStragglerWait - runtime_.now(), kReplicaRetry));
  }
  if (!put->result->has_value()) co_return;
  for (const auto& [holder, state] : put->states)
    if (state != State::stored) hooks_.missed(*put->table, holder, bucket_of(put->block));
}

bool BlockWriter::is_quorum(const Put& put, const std::function<bool(NodeIndex, State)>& counts) const {
  const auto count = static_cast<std::size_t>(
      std::ranges::count_if(put.states, [&](const auto& one) { return counts(one.first, one.second); }));
  if (put.states.size() != 2 || count != 1) return count >= write_quorum(put.states.size());
  // One of two holders is enough only if the arc's records depend on that node alone as well.
  const auto voter = put.states.find(put.table->index_of(hooks_.sole_voter(put.table->arc)));
  return voter != put.states.end() && counts(voter->first, voter->second);
}

std::optional<Result<void>> BlockWriter::verdict(const Put& put) {
  const auto refusal = [&](Errc code, std::string_view why) {
    return Result<void>(code, fmt::format("most holders of block {} {}", hex(put.block), why));
  };
  const auto waited = runtime_.now() - put.began;
  if (planted(Defect::put_acknowledged_early) && put.count(State::stored) > 0) return Result<void>();
  if (is_quorum(put, [](NodeIndex, State state) { return state == State::stored; })) {
    if (put.count(State::waiting) == 0 || waited >= kStragglerWait) return Result<void>();
    return std::nullopt;
  }
  if (!is_quorum(put, [](NodeIndex, State state) { return state != State::full; }))
    return refusal(Errc::disk_full, "have no free space");
  if (!is_quorum(
          put, [&](NodeIndex node, State state) { return state != State::full && !peers_.is_down(*put.table, node); }))
    return refusal(put.count(State::full) > 0 ? Errc::disk_full : Errc::unavailable, "are down or full");
  if (waited >= kStragglerWait &&
      !is_quorum(put, [](NodeIndex, State state) { return state == State::stored || state == State::waiting; }))
    return refusal(Errc::busy, "do not answer");
  if (waited >= kPutTimeout) return refusal(Errc::timed_out, "are too slow");
  return std::nullopt;
}

awaitable<void> BlockWriter::send(std::shared_ptr<Put> put, NodeIndex holder) {
  const auto& peer = put->table->nodes[holder].peer();
  auto& state = put->states[holder];
  for (auto timeout = kReplicaTimeoutFirst; !put->result; co_await runtime_.sleep(kReplicaRetry)) {
    Request request;
    auto& replica = *request.header.mutable_put_block();
    replica.set_arc(put->table->arc);
    replica.set_block(put->block);
    replica.set_crc(put->crc);
    replica.set_passed_on(true);
    replica.set_version(put->table->version);
    replica.mutable_to()->mutable_peer()->set_node(peer.node());
    request.payload = put->contents;
    const auto reply = co_await peers_.call(*put->table, holder, std::move(request), timeout);

    const auto code = reply.code();
    if (code == Errc::disk_full || (reply && !reply->header.full().empty())) put->full.push_back(peer);
    if (!put->result && (code == Errc::not_owner || code == Errc::stale || code == Errc::corrupt))
      put->result = Result<void>(reply.error());
    if (code == Errc::timed_out)
      timeout *= 2;
    else if (code == Errc::disk_full)
      state = State::full;
    else
      state = reply ? State::stored : State::failing;
    put->changed.notify_all();
    if (state == State::stored || state == State::full) co_return;
  }
}

}  // namespace chordfs
