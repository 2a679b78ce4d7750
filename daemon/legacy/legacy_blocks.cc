#include "daemon/legacy/legacy_blocks.h"

#include <spdlog/spdlog.h>

#include "proto/state/defects.h"

namespace chordfs {

namespace {
/// The put of a block does not wait for a node that has said nothing for so long.
constexpr Duration kHeardLately = 1s;
constexpr Duration kHandOverPause = 1s;

bool is_removed(const Arc& arc) {
  return !arc.raft && !arc.replacing;
}
}  // namespace

LegacyBlocks::LegacyBlocks(Runtime& runtime, Arcs& arcs, BlockStore& store, Hooks hooks)
    : runtime_(runtime),
      arcs_(arcs),
      store_(store),
      hooks_(std::move(hooks)),
      replicator_(runtime, store,
                  {.call = std::bind_front(&Arcs::call_node, &arcs),
                   .members = std::bind_front(&LegacyBlocks::members_of, this),
                   .last_heard = std::bind_front(&Arcs::last_heard, &arcs),
                   .custody = hooks_.custody}) {}

std::optional<Replicator::Members> LegacyBlocks::members_of(ArcNumber number) const {
  const auto arc = arcs_.find(number);
  if (!arc || !arc->raft || arc->replacing) return std::nullopt;
  const auto& raft = *arc->raft;
  Replicator::Members members{.view = raft.view(),
                              .term = raft.term(),
                              .view_index = raft.view_index(),
                              .self = raft.self(),
                              .leads = raft.leads(),
                              .live = {raft.self().node}};
  if (raft.leads())
    for (const auto& member : members.view.everybody())
      // To a leader that has just been elected all members seem live for a second. The messenger knows for longer which
      // nodes are silent, so that a put does not wait for a dead one.
      if (raft.live(member) && arcs_.last_heard(member.node) + kHeardLately >= runtime_.now())
        members.live.insert(member.node);
  return members;
}

std::uint64_t LegacyBlocks::bytes_left_at(const Arc& arc, const Replica& member) const {
  const auto said =
      member.node == arcs_.self() ? replicator_.bytes_left(arc.number) : replicator_.bytes_left_at(arc.number, member);
  const bool has_not_begun =
      said == 0 && !arc.raft->view().votes(member) && !arc.complete.contains({member.node, member.generation});
  return has_not_begun && hooks_.custody(arc.number) == BlockCustody::members ? store_.usage(arc.number).bytes : said;
}

awaitable<void> LegacyBlocks::hand_over(ArcPtr arc) {
  while (is_removed(*arc) && has_blocks(arc->number)) {
    if (auto view = co_await arcs_.ask_view(arc->number); view && view->first.find(arcs_.self()) == nullptr) {
      const auto is_done = co_await replicator_.hand_back(arc->number, view->first);
      if (is_done && *is_done && is_removed(*arc)) {
        std::ignore = co_await erase_blocks(arc);
        co_return;
      }
    }
    spdlog::debug("arc {}: this replica has not handed its blocks over to the other replicas yet", arc->number);
    co_await runtime_.sleep(runtime_.jitter(kHandOverPause));
  }
  if (planted(Defect::retire_erases_blocks)) std::ignore = co_await erase_blocks(arc);
}

awaitable<Result<void>> LegacyBlocks::erase_blocks(ArcPtr arc) {
  while (is_removed(*arc) && !store_.usage(arc->number).is_empty()) {
    CO_TRY(auto page, co_await store_.list(arc->number, ~Buckets()));
    if (arc->raft || page.blocks.empty() || (hooks_.may_have_tables() && !planted(Defect::retire_erases_blocks))) break;
    std::vector<std::string> ids;
    for (auto& block : page.blocks) ids.push_back(std::move(block.name.id));
    CO_TRY_VOID(co_await store_.erase(arc->number, std::move(ids)));
  }
  co_return Result<void>();
}

template <class T>
awaitable<LegacyBlocks::Outcome<T>> LegacyBlocks::unless_table_appeared(ArcNumber arc, Result<T> result) {
  if (!hooks_.may_have_tables()) co_return Outcome<T>{std::move(result)};
  const auto table = co_await hooks_.fetch_table(arc);
  if (!table) co_return Outcome<T>{table.error()};
  co_return Outcome<T>{std::move(result), *table};
}

awaitable<LegacyBlocks::Outcome<void>> LegacyBlocks::put(wire::PutBlock put, Bytes contents) {
  auto stored = co_await arcs_.wait_until_ready(put.table());
  if (stored) stored = co_await replicator_.put(put.table(), put.block(), std::move(contents), put.crc());
  co_return co_await unless_table_appeared(put.table(), std::move(stored));
}

awaitable<LegacyBlocks::Outcome<BlockPart>> LegacyBlocks::get(wire::GetBlock get) {
  auto part =
      co_await replicator_.get(get.table(), get.block(), get.offset(), get.length(), Replicator::Look::anywhere);
  if (part) co_return Outcome<BlockPart>{std::move(part)};
  co_return co_await unless_table_appeared(get.table(), std::move(part));
}

awaitable<LegacyBlocks::Outcome<void>> LegacyBlocks::drop(ArcNumber arc, std::vector<std::string> blocks) {
  const auto table = co_await hooks_.fetch_table(arc);
  if (!table) co_return Outcome<void>{table.error()};
  if (*table) co_return Outcome<void>{{}, *table};
  auto dropped = co_await arcs_.wait_until_ready(arc);
  if (dropped) dropped = co_await replicator_.drop(arc, std::move(blocks), Replicator::Drop::everywhere);
  co_return Outcome<void>{std::move(dropped)};
}

awaitable<Result<Reply>> LegacyBlocks::compare(wire::Request request) {
  Reply reply;
  if (request.has_block_sums()) {
    CO_TRY(*reply.header.mutable_block_sums(), co_await replicator_.sums(request.block_sums()));
  } else {
    CO_TRY(*reply.header.mutable_compare_blocks(), co_await replicator_.compare(request.compare_blocks()));
  }
  co_return reply;
}

}  // namespace chordfs
