#include "tools/sim/rings/block_watch.h"

#include <fmt/format.h>

#include <algorithm>

#include "daemon/store/blocks/block_file.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {

bool BlockWatch::wants_reply_to(const Request& request) const {
  return request.header.has_put_block() &&
         (!request.header.put_block().passed_on() || request.header.put_block().version() != 0);
}

void BlockWatch::check_epoch(const SimHost& at, const wire::PutBlock& put) {
  if (!put.passed_on() || put.version() == 0 || !table_in(put).is_among(ring_.map().count())) return;
  const auto* node = ring_.node(ring_.index_of(at));
  const auto table = node == nullptr ? nullptr : node->block_service()->tables().known(table_in(put));
  (table && table->epoch > put.version() ? outdated_ : in_time_).emplace(&at, put.block(), put.version());
}

void BlockWatch::request_arrived(const SimHost& at, const Request& request) {
  check_epoch(at, request.header.put_block());
  if (!request.header.has_drop_block()) return;
  // From now on it may be gone here and still be there elsewhere; and a second copy of the put may be answered late.
  for (const auto& block : request.header.drop_block().blocks()) {
    acknowledged_[table_in(request.header.drop_block())].erase(block);
    dropped_.insert(block);
  }
}

bool BlockWatch::may_hold(ArcNumber arc, const Replica& replica, const std::string& block) const {
  const auto node = ring_.arcs().disk_of(arc, replica);
  return !node || ring_.disk(*node).has_file(BlockName{arc, block}.file());
}

void BlockWatch::served(const SimHost& at, const wire::Request& asked, const Reply& reply) {
  const auto& put = asked.put_block();
  if (reply.header.error() != 0 || dropped_.contains(put.block())) return;
  const auto index = ring_.index_of(at);
  if (put.passed_on()) {
    if (const std::tuple key(&at, put.block(), put.version()); outdated_.contains(key) && !in_time_.contains(key))
      ring_.violation(
          fmt::format("P1: node {} takes block {} for an epoch that it knows to be over", index, hex(put.block())));
    return;
  }
  const auto* node = ring_.node(index);
  const auto id = table_in(put);
  if (const auto table = node == nullptr ? nullptr : node->block_service()->tables().known(id)) {
    ++acknowledgements_;
    if (acknowledged_[id].insert(put.block()).second && !dropped_anywhere(id, put.block()))
      check_quorum(index, *table, put.block());
    return;
  }
  if (!id.is_default()) return;
  const auto arc = node == nullptr ? nullptr : node->arcs()->find(id.arc());
  if (!arc || !arc->raft || !arc->raft->leads()) return;
  ++acknowledgements_;
  // The network may bring a put twice, and its second copy may be answered when the leader has begun to drop the block.
  // Whoever put it was told before; that it is still there is looked at in the end.
  if (!acknowledged_[id].insert(put.block()).second) return;
  // The leader may have dropped it itself meanwhile, without a request: its session had ended.
  if (dropped_at(index, id, put.block())) return;
  const auto& view = arc->raft->view();
  if (!majority(view, [&](const Replica& voter) { return may_hold(id.arc(), voter, put.block()); }))
    ring_.violation(fmt::format("I23: arc {}: node {} says that block {} is stored, and no majority of {} has it", id,
                                index, hex(put.block()), view.text()));
}

bool BlockWatch::has_coded_quorum(const std::string& block, std::size_t wiped) const {
  const auto digits = hex(block);
  std::map<Layout, std::set<Shard>> found;
  for (std::size_t i = 0; i < ring_.node_count(); ++i)
    for (const auto& file : ring_.disk(i).files())
      if (const auto name = file.name.ends_with(digits) ? BlockName::parse(file.name) : std::nullopt)
        found[name->shard.layout].insert(name->shard);
  found.erase(Layout());
  return std::ranges::any_of(found,
                             [&](const auto& one) { return one.second.size() + wiped >= one.first.write_quorum(); });
}

void BlockWatch::check_quorum(std::size_t node, const PlacementTable& table, const std::string& block) {
  const auto& row = table.row_of(block);
  auto copies =
      std::ranges::count_if(row.listed(), [&](NodeIndex one) { return !ring_.index_of(table.nodes[one].peer()); });
  const auto wiped = static_cast<std::size_t>(copies);
  for (std::size_t i = 0; i < ring_.node_count(); ++i)
    copies += ring_.disk(i).has_file(BlockName{table.id, block}.file()) ? 1 : 0;
  if (std::cmp_less(copies, row.min_copies()) && !has_coded_quorum(block, wiped))
    ring_.violation(fmt::format("P1: arc {}: node {} says that block {} is stored, and {} of {} nodes have it",
                                table.id, node, hex(block), copies, row.min_copies()));
}

std::size_t BlockWatch::sound_elsewhere(std::size_t node, const std::string& file) const {
  std::size_t count = 0;
  for (std::size_t i = 0; i < ring_.node_count(); ++i)
    count += i != node && !ring_.gone(i) && ring_.disk(i).has_file(file) && file_is_whole(i, file) ? 1 : 0;
  return count;
}

void BlockWatch::spoil(std::size_t node) {
  auto files = ring_.disk(node).files();
  std::erase_if(files, [&](const FileInfo& file) {
    if (!BlockName::parse(file.name) || file.size == 0) return true;
    // A lost disk may come on top of it: that is what the third copy is for.
    const auto others = sound_elsewhere(node, file.name);
    const auto table = ring_.table(BlockName::parse(file.name)->table);
    return others < 2 || ring_.options().replicas < 3 ||
           (table &&
            (ring_.replicas_set_min() < 3 || table->row_of(BlockName::parse(file.name)->id).holders().size() < 3));
  });
  if (files.empty()) return;
  auto& runtime = ring_.world().runtime();
  const auto& file = files[runtime.below(files.size())];
  spoilt_.push_back({node, file.name, ring_.disk(node).file(file.name)});
  ring_.disk(node).flip_file(file.name, runtime.below(file.size));
  ring_.world().note(fmt::format("a bit of {} on node {} flips", file.name, node));
}

void BlockWatch::unspoil(ArcNumber arc, const Replica& alone) {
  for (const auto& one : spoilt_) {
    const auto name = BlockName::parse(one.file);
    if (!ring_.table(arc) && (name->table != arc || ring_.arcs().disk_of(arc, alone) != one.node)) continue;
    if (ring_.disk(one.node).has_file(one.file) && !file_is_whole(one.node, one.file))
      ring_.disk(one.node).set_file(one.file, one.before);
  }
}

bool BlockWatch::is_whole(const BlockName& name, const Bytes& file) {
  const auto header = BlockHeader::decode(name, file.view());
  if (!header) return false;
  const auto data = file.view().substr(block_header_bytes(header->length));
  return verify_pieces(name, *header, pieces_around(header->length, 0, header->length), data).has_value();
}

bool BlockWatch::file_is_whole(std::size_t node, const std::string& file) const {
  return is_whole(*BlockName::parse(file), ring_.disk(node).file(file));
}

bool BlockWatch::whole(std::size_t node, const BlockName& name) const {
  if (std::ranges::none_of(spoilt_, [&](const Spoilt& one) { return one.node == node; })) return true;
  return file_is_whole(node, name.file());
}

bool BlockWatch::was_spoilt(TableId table, const std::string& block) const {
  return std::ranges::count(spoilt_, BlockName{table, block}.file(), &Spoilt::file) > 0;
}

bool BlockWatch::dropped_at(std::size_t node, TableId table, const std::string& block) const {
  const auto* program = ring_.node(node);
  return program != nullptr && program->block_service()->is_just_deleted(table, block);
}

bool BlockWatch::dropped_anywhere(TableId table, const std::string& block) const {
  for (std::size_t i = 0; i < ring_.node_count(); ++i)
    if (dropped_at(i, table, block)) return true;
  return false;
}

void BlockWatch::dies(std::size_t node) {
  for (auto& [table, blocks] : acknowledged_)
    std::erase_if(blocks, [&](const auto& block) {
      const bool dropped = dropped_at(node, table, block);
      if (dropped) dropped_.insert(block);
      return dropped;
    });
}

void BlockWatch::joint_begins(ArcNumber arc, const ArcView& view) {
  if (view.voters.size() == 1) unspoil(arc, view.voters.front());
  if (ring_.table(arc)) return;
  auto is_new = [&](const Replica& voter) { return std::ranges::count(view.old_voters, voter) == 0; };
  for (const auto& block : acknowledged_[arc]) {
    auto lacks = [&](const Replica& voter) { return !may_hold(arc, voter, block); };
    const auto newcomer = std::ranges::find_if(view.voters, [&](const auto& one) { return is_new(one) && lacks(one); });
    const bool kept = majority({.voters = view.voters}, [&](const auto& one) { return !lacks(one); });
    if (newcomer == view.voters.end() && kept) continue;
    // One that was spoilt somewhere and missed elsewhere may have its last good copy on a third: who compares with a
    // majority does not see it. Whoever leaves hands back what it has.
    if (was_spoilt(arc, block)) continue;
    // Its leader may have dropped it and told nobody yet: no request that we could see.
    if (dropped_anywhere(arc, block)) continue;
    // No voter has a good one: that is not the newcomer's fault. Were it waited for, one block that is lost for ever
    // would keep an arc from ever changing its view.
    const bool elsewhere = std::ranges::any_of(view.old_voters, [&](const Replica& old) {
      const auto node = ring_.arcs().disk_of(arc, old);
      return node && may_hold(arc, old, block) && whole(*node, arc, block);
    });
    if (!elsewhere) continue;
    const auto who = newcomer == view.voters.end() ? "no majority of those who are to vote has"
                                                   : newcomer->at.text() + " is to vote and lacks";
    ring_.violation(fmt::format("I19: arc {}: {} block {}: {}", arc, who, hex(block), view.text()));
    return;
  }
}

}  // namespace chordfs
