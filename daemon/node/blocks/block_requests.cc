// This part of the BlockService answers the requests of clients and of other nodes.
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/node/blocks/adoption.h"
#include "daemon/node/blocks/block_service.h"
#include "daemon/node/blocks/request_kinds.h"
#include "daemon/node/shared/delete_blocks.h"
#include "proto/base/reached.h"
#include "proto/cluster/safety.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {
constexpr int kTablesTriedMax = 3;
constexpr Duration kForwardTimeout = 5s;

/// Background reads are refused as busy to slow them down, so they do not turn to other nodes then.
bool needs_other_node(Errc code, Priority priority) {
  if (code == Errc::busy || code == Errc::disk_full) return priority == Priority::user;
  return code == Errc::no_block || code == Errc::corrupt || code == Errc::io_error;
}

Result<Reply> reply_to(const wire::GetBlock& get, Result<BlockPart> part) {
  // Programs see only an I/O error, so the log says which file on which disk has failed.
  if (part.code() == Errc::corrupt || (part.code() == Errc::io_error && kind_of(get) != GetKind::stored_shard))
    spdlog::error("{}", part.error().text());
  if (!part) return part.error();
  if (get.is_check()) part = BlockPart{{}, part->block_length, part->block_crc};
  Reply reply;
  reply.header.mutable_block()->set_crc(part->checksum());
  reply.header.mutable_block()->set_block_crc(part->block_crc);
  reply.header.mutable_block()->set_block_length(part->block_length);
  reply.payload = std::move(part->bytes);
  return reply;
}

Result<Shard> shard_numbered(std::uint32_t number) {
  if (const auto shard = Shard::from_number(number)) return *shard;
  return {Errc::bad_message, "malformed request: the fragment is not part of a valid erasure code"};
}

void describe(BlockStore::Listed stored, wire::BucketsReply::Block& listed) {
  listed.set_id(std::move(stored.name.id));
  listed.set_shard(stored.name.shard.number());
  listed.set_length(stored.entry.length);
  listed.set_missing(!stored.is_held);
}

/// Asks the writer to avoid these nodes for blocks of the table's class.
Reply avoiding(Reply reply, const std::vector<wire::Peer>& nodes, TableId id) {
  reply.header.mutable_full()->Add(nodes.begin(), nodes.end());
  if (!nodes.empty()) reply.header.set_full_class(id.storage_class());
  return reply;
}

/// A refusal that the writer can get around is a reply, so that it brings the table and the holders to avoid.
Result<Reply> refusal_of_put(const Error& error, const std::vector<wire::Peer>& avoided, TableId id) {
  if (error.code != Errc::disk_full && (error.code != Errc::unavailable || avoided.empty())) return error;
  return avoiding(error_reply(error), avoided, id);
}
}  // namespace

Result<void> BlockService::check(TableId id, std::string_view block) const {
  if (block.size() == kBlockIdBytes && id.is_among(tables_.arcs()) && class_of_block(block) == id.storage_class())
    return {};
  return {Errc::bad_message, "malformed request: the block ID has the wrong size or class, or the arc does not exist"};
}

/// Inodes may have a class that the roster has lost in `chordfs recover`. The heartbeats then bring it back.
Error BlockService::await_class(TableId id) {
  if (id.storage_class() >= count_classes() && options_.may_have_classes()) {
    classes_needed_ = id.storage_class() + 1;
    roster_.hurry();
  }
  return {Errc::busy, fmt::format("arc {} has no block placement table yet", id)};
}

/// A table may lag behind a change of tags, and a writer must not take that for a full disk. After a failure the table
/// stays as it is for long, so the writer had better try other holders.
Result<void> BlockService::check_disks(const PlacementTable& table) {
  const auto& disks = store_.disks();
  const auto self = peers_.self_in(table);
  const auto tag = disks.tag_of(table.id);
  const auto has_failed = [&](const BlockDisk* disk) { return disk->failure() && disk->tag() == tag; };
  if (table.id.is_default() ||
      (disks.check_known(table.id) && (disks.has_disk_for(tag) || std::ranges::any_of(disks.all(), has_failed))) ||
      (self != PlacementTable::kNobody && table.nodes[self].is_ineligible()))
    return {};
  roster_.heard(table.roster);
  return {Errc::busy, fmt::format("this node has no disk for the blocks of arc {}", table.id)};
}

Result<Reply> BlockService::with_table(Result<Reply> reply, TableId id, std::uint64_t version, bool is_direct) const {
  const auto& table = tables_.known(id);
  if (!table || table->version == version || (!reply && !is_direct)) return reply;
  if (!reply) reply = error_reply(reply.error());
  *reply->header.mutable_placement() = table->to_wire();
  return reply;
}

// ---- Put ----

awaitable<Result<Reply>> BlockService::put(wire::PutBlock put, Bytes contents) {
  CO_TRY_VOID(check(table_in(put), put.block()));
  const auto id = table_in(put);
  const auto version = put.version();
  const auto kind = kind_of(put);
  const bool is_copy = put.has_from();
  if (kind == PutKind::via_leader && !arcs_.leads(id.arc())) co_return arcs_.not_owner(id.arc());
  if (is_copy) {
    CO_TRY(contents, co_await read_source(put.from()));
    put.set_crc(crc32c(contents.view()));
    put.clear_from();
  }
  if (contents.empty() || contents.size() > kBlockBytesMax)
    co_return Error{Errc::bad_message, fmt::format("malformed request: a block cannot have {} bytes", contents.size())};
  if (kind == PutKind::legacy_replica) {
    CO_TRY_VOID(co_await legacy_.put_here(std::move(put), std::move(contents)));
    co_return Reply();
  }
  if (kind == PutKind::shard) co_return co_await put_shard(std::move(put), std::move(contents));
  const auto crc = put.crc();
  auto reply = co_await put_for_client(std::move(put), std::move(contents));
  if (reply && is_copy) reply->header.mutable_block()->set_crc(crc);
  co_return with_table(std::move(reply), id, version, kind == PutKind::via_holder);
}

awaitable<Result<Bytes>> BlockService::read_source(wire::GetBlock get) {
  CO_TRY_VOID(check(table_in(get), get.block()));
  // In a small ring this node has most blocks itself.
  if (auto here = co_await read_locally(get)) co_return std::move(here->bytes);
  co_return co_await client_.get_block(get.block(), get.offset(), get.length());
}

awaitable<Result<Reply>> BlockService::put_shard(wire::PutBlock put, Bytes contents) {
  CO_TRY_VOID(peers_.check_addressee(put.to().peer().node()));
  CO_TRY(const auto table, co_await tables_.at_least(table_in(put), put.version()));
  const bool is_same_epoch = table && table->epoch <= put.version() && put.version() <= table->version;
  if ((!is_same_epoch && !planted(Defect::epoch_ignored)) || state_ == wire::Roster::FORGOTTEN)
    co_return Error{Errc::not_owner, fmt::format("the holders of the blocks of arc {} have changed", table_in(put))};
  if (table) CO_TRY_VOID(check_disks(*table));
  CO_TRY(const auto shard, shard_numbered(put.shard()));
  auto part = shard.is_fragment() ? BlockPart{std::move(contents), put.block_length(), put.block_crc(), put.crc()}
                                  : BlockPart::whole(std::move(contents), put.crc());
  const auto priority = priority_from_number(put.priority());
  const auto block_length = part.block_length;
  auto storing = deleter_.store_unless_deleted({table_in(put), put.block(), shard}, std::move(part), priority);
  if (priority == Priority::user) {
    CO_TRY_VOID(co_await tables_.under_epoch(table_in(put), std::move(storing)));
    // The node may have been evicted while its disk hung, and then no comparison has waited for this put.
    if (const auto& newest = tables_.known(table_in(put));
        newest && std::ranges::count(newest->row_of(put.block()).listed(), peers_.self_in(*newest)) == 0)
      surveyor_.survey_soon(table_in(put));
  } else {
    // No acknowledgement rests on a conversion, so comparisons need not wait while it yields to users.
    CO_TRY_VOID(co_await std::move(storing));
    // The shard may be surplus by now, and a sender that has died asks for no survey. A block near the code's minimum
    // length passes through replicas, because its fragments do not tell that length exactly.
    const auto& newest = tables_.known(table_in(put));
    REACHED_IF(newest && newest->layout_for(block_length) != shard.layout, "conversion brings an unwanted shard");
    if (newest && (newest->epoch > put.version() || newest->layout_for(block_length) != shard.layout))
      surveyor_.survey_soon(table_in(put));
  }
  Reply reply;
  const auto& disks = store_.disks();
  const auto tag = disks.tag_of(table_in(put));
  // Clients hear of it while the blocks that they have under way still fit.
  if (arcs_.disk_space().room != Room::blocks || disks.left_below_limit() < kBlockBytesMax ||
      (!tag.empty() && disks.free(tag) == 0))
    *reply.header.add_full() = options_.self;
  co_return reply;
}

awaitable<Result<Reply>> BlockService::put_for_client(wire::PutBlock put, Bytes contents) {
  CO_TRY(auto table, co_await tables_.at_least(table_in(put), put.version()));
  if (!table && !table_in(put).is_default()) co_return await_class(table_in(put));
  if (!table) {
    const auto outcome = co_await legacy_.put(put, contents);
    if (!outcome.table) co_return outcome.result ? Result<Reply>(Reply()) : outcome.result.error();
    table = outcome.table;
  }
  for (int tried = 0; table && tried < kTablesTriedMax; ++tried) {
    auto reply = co_await put_with(table, put, contents);
    if (reply.code() != Errc::not_owner ||
        (put.direct() && !table->row_of(put.block()).is_any_holder(peers_.self_in(*table))))
      co_return reply;
    CO_TRY(table, co_await tables_.fetch(table_in(put)));
  }
  co_return Error{Errc::busy, fmt::format("the holders of the blocks of arc {} are changing", table_in(put))};
}

awaitable<Result<Reply>> BlockService::put_with(TablePtr table, wire::PutBlock put, Bytes contents) {
  // Only a holder coordinates, because only a holder finds out after a restart which other holder lacks the block.
  if (!table->row_of(put.block()).is_any_holder(peers_.self_in(*table))) {
    if (put.direct())
      co_return Error{Errc::not_owner, fmt::format("this node does not hold block {}", hex(put.block()))};
    co_return co_await forward(std::move(table), std::move(put), std::move(contents));
  }
  const auto outcome = co_await writer_.put(std::move(table), put.block(), std::move(contents), put.crc());
  if (outcome.result) co_return avoiding(Reply(), outcome.full, table_in(put));
  co_return refusal_of_put(outcome.result.error(), outcome.full, table_in(put));
}

awaitable<Result<Reply>> BlockService::forward(TablePtr table, wire::PutBlock put, Bytes contents) {
  const auto holders = table->row_of(put.block()).all_holders();
  put.set_direct(true);
  put.set_version(table->version);
  put.mutable_to()->Clear();
  std::optional<Error> refusal;
  std::vector<wire::Peer> avoided;
  for (const auto holder : holders) {
    Request request{.header = {}, .payload = contents};
    *request.header.mutable_put_block() = put;
    auto asked = co_await peers_.ask(*table, holder, std::move(request), kForwardTimeout);
    if (asked && !asked->header.full().empty())
      avoided.assign(asked->header.full().begin(), asked->header.full().end());
    auto reply = answered(std::move(asked));
    if (reply.code() == Errc::disk_full) co_return refusal_of_put(reply.error(), avoided, table->id);
    // A holder that was cut off until a moment ago still believes that the others are down.
    if (reply.code() == Errc::unavailable)
      refusal = reply.error();
    else if (reply.code() != Errc::unreachable)
      co_return reply;
  }
  const auto is_up = [&](NodeIndex node) { return !peers_.is_down(*table, node); };
  std::vector<wire::Peer> down;
  for (const auto holder : holders)
    if (!is_up(holder)) down.push_back(table->nodes[holder].peer());
  const auto error = refusal.value_or(Error{down.size() == holders.size() ? Errc::unavailable : Errc::busy,
                                            fmt::format("no holder of block {} answers", hex(put.block()))});
  if (avoided.empty() && writer_.has_usable_bucket(*table, is_up)) avoided = std::move(down);
  co_return refusal_of_put(error, avoided, table->id);
}

// ---- Get ----

awaitable<Result<Reply>> BlockService::get(wire::GetBlock get) {
  CO_TRY_VOID(check(table_in(get), get.block()));
  CO_TRY_VOID(peers_.check_addressee(get.to()));
  const auto kind = kind_of(get);
  if (kind == GetKind::inventory) co_return co_await inventory(table_in(get), get.block());
  CO_TRY(const auto shard, shard_numbered(get.shard()));
  const auto priority = priority_from_number(get.priority());
  if (kind == GetKind::stored_shard) {
    auto part = co_await store_.get({table_in(get), get.block(), shard}, get.offset(), get.length(), priority);
    co_return reply_to(get, std::move(part));
  }
  Result<Reply> reply;
  if (kind == GetKind::rebuilt_fragment) {
    auto part = co_await rebuild({table_in(get), get.block(), shard}, get.version(), priority);
    reply = reply_to(get, std::move(part));
  } else {
    reply = co_await read_range(get);
  }
  co_return with_table(std::move(reply), table_in(get), get.version(), get.direct());
}

awaitable<Result<Reply>> BlockService::inventory(TableId id, std::string block) {
  CO_TRY_VOID(co_await deleter_.look_in_quarantine(id, block));
  CO_TRY(auto shards, co_await store_.inventory(id, block));
  Reply reply;
  for (auto& stored : shards) describe(std::move(stored), *reply.header.mutable_block()->add_inventory());
  co_return reply;
}

awaitable<Result<Reply>> BlockService::read_range(wire::GetBlock get) {
  auto part = co_await read_locally(get);
  if (needs_other_node(part.code(), priority_from_number(get.priority()))) {
    if (get.may_refer() && tables_.known(table_in(get))) {
      Reply referral;
      referral.header.mutable_block()->set_referred(true);
      co_return referral;
    }
    part = co_await read_anywhere(get);
  }
  // It may be this node that is cut off, and the client would keep asking it.
  const bool lacks_answers = part.code() == Errc::busy || part.code() == Errc::unavailable;
  if (lacks_answers && !get.direct() && get.to().empty() && !arcs_.leads(table_in(get).arc())) {
    REACHED("node that finds no holder sends the reader to the leader");
    co_return arcs_.not_owner(table_in(get).arc());
  }
  co_return reply_to(get, std::move(part));
}

awaitable<Result<BlockPart>> BlockService::read_locally(wire::GetBlock get) {
  const auto priority = priority_from_number(get.priority());
  for (const auto& name : store_.possible_shards(table_in(get), get.block())) {
    if (!name.shard.is_fragment() || name.shard.is_parity()) continue;
    CO_TRY(const auto entry, co_await store_.find(name));
    if (!entry) continue;
    const auto begin = name.shard.slot * entry->length;
    if (get.offset() < begin || std::size_t{get.offset()} + get.length() > begin + entry->length) continue;
    CO_TRY(auto part, co_await store_.get(name, entry, get.offset() - begin, get.length(), priority));
    // The padding behind the block's end is not handed out.
    const auto left = part.block_length - std::min(get.offset(), part.block_length);
    co_return left < part.bytes.size() ? BlockPart{part.bytes.slice(0, left), part.block_length, part.block_crc} : part;
  }
  co_return co_await store_.get(table_in(get), get.block(), get.offset(), get.length(), priority);
}

awaitable<Result<BlockPart>> BlockService::rebuild(BlockName fragment, std::uint64_t version, Priority priority) {
  CO_TRY(auto table, co_await tables_.at_least(fragment.table, version));
  if (!table) co_return Error{Errc::no_block, fmt::format("arc {} has no erasure-coded blocks", fragment.table)};
  CO_TRY(auto shards, co_await finder_.encode(std::move(table), fragment.id, fragment.shard.layout, priority));
  co_return std::move(shards[planted(Defect::rebuilt_for_wrong_slot) ? 0 : fragment.shard.slot]);
}

awaitable<Result<BlockPart>> BlockService::read_anywhere(wire::GetBlock get) {
  CO_TRY(const bool is_deleted, co_await deleter_.is_deleted(table_in(get), get.block()));
  if (is_deleted) co_return Error{Errc::no_block, fmt::format("block {} was deleted", hex(get.block()))};
  CO_TRY(auto table, co_await tables_.at_least(table_in(get), get.version()));
  if (!table && !table_in(get).is_default()) co_return await_class(table_in(get));
  if (!table) {
    auto outcome = co_await legacy_.get(get);
    if (!outcome.table) co_return std::move(outcome.result);
    table = outcome.table;
  }
  co_return co_await finder_.find(std::move(table), std::move(get));
}

// ---- Drop ----

awaitable<Result<Reply>> BlockService::drop(wire::DropBlock drop) {
  const auto id = table_in(drop);
  const auto arc = id.arc();
  if (drop.blocks().empty()) co_return Reply();
  for (const auto& block : drop.blocks()) CO_TRY_VOID(check(id, block));
  std::vector<std::string> blocks(drop.blocks().begin(), drop.blocks().end());
  const auto disposal = drop.quarantine() ? Disposal::quarantine : Disposal::erase;
  const auto kind = kind_of(drop);
  if (kind == DropKind::legacy_replica) {
    CO_TRY_VOID(co_await legacy_.drop_here(arc, std::move(blocks)));
  } else if (kind == DropKind::shards) {
    CO_TRY_VOID(peers_.check_addressee(drop.to()));
    CO_TRY_VOID(co_await deleter_.delete_here(
        id, std::move(blocks), drop.remember() ? BlockStore::Tombstone::yes : BlockStore::Tombstone::no, disposal));
    if (drop.remember()) surveyor_.deletion_missed(id);
  } else {
    if (!arcs_.leads(arc)) co_return arcs_.not_owner(arc);
    if (kind == DropKind::proposal && !planted(Defect::packed_block_dropped)) {
      CO_TRY(blocks, co_await propose_deletion(client_, std::move(blocks)));
    }
    if (!blocks.empty()) CO_TRY_VOID(co_await drop_everywhere(id, std::move(blocks), disposal));
  }
  co_return Reply();
}

awaitable<Result<void>> BlockService::drop_everywhere(TableId id, std::vector<std::string> blocks, Disposal disposal) {
  TablePtr table;
  if (id.is_default()) {
    const auto outcome = co_await legacy_.drop(id.arc(), blocks);
    if (!outcome.table) co_return outcome.result;
    table = outcome.table;
  } else {
    CO_TRY(table, co_await tables_.fetch(id));
    if (!table) co_return await_class(id);
  }
  co_return co_await deleter_.delete_everywhere(std::move(table), std::move(blocks), disposal);
}

// ---- Comparing, scrubbing, disks ----

awaitable<Result<Reply>> BlockService::buckets(wire::BucketsRequest request) {
  const auto id = table_in(request);
  if (!id.is_among(tables_.arcs()) || request.version() == 0)
    co_return Error{Errc::bad_message, "the arc does not exist, or has no block placement table"};
  CO_TRY_VOID(peers_.check_addressee(request.to()));
  // A leader with an old roster may still make this node a holder. No node may delete a replica on its word.
  if (state_ == wire::Roster::FORGOTTEN) co_return Error{Errc::unreachable, "this node has left the ring"};
  CO_TRY(const auto table, co_await tables_.at_least(id, request.version()));
  if (!table || table->version < request.version() || table->epoch > request.version())
    co_return Error{Errc::stale, fmt::format("the holders of the blocks of arc {} have changed", id)};
  CO_TRY_VOID(co_await tables_.wait_for_earlier_epochs(id));
  const auto wanted = buckets_in(request.buckets());
  Reply reply;
  auto& answer = *reply.header.mutable_buckets();
  answer.set_is_adopting(store_.disks().is_adopting());
  if (!request.list()) {
    add_sums(*table, wanted, answer);
    co_return reply;
  }
  CO_TRY(auto page, co_await store_.list(id, wanted, request.after()));
  for (auto& block : page.blocks) {
    auto& listed = *answer.add_blocks();
    describe(std::move(block), listed);
    listed.set_is_being_put(writer_.is_putting(listed.id()));
  }
  answer.set_more(page.more);
  co_return reply;
}

void BlockService::add_sums(const PlacementTable& table, const Buckets& buckets, wire::BucketsReply& reply) const {
  const auto self = peers_.self_in(table);
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
    if (!buckets[bucket]) continue;
    std::uint64_t replicas = 0, fragments = 0;
    bool is_irregular = false;
    for (auto [at, end] = store_.tallies(table.id, bucket); at != end; ++at) {
      const auto& [key, tally] = *at;
      (key.shard.is_fragment() ? fragments : replicas) += tally.sum;
      is_irregular = is_irregular || !store_.is_held(key.disk, key.damaged) ||
                     !table.wants(bucket, {self, key.shard}) || tally.codable_bytes(table.layout.data) > 0;
    }
    reply.add_sums(replicas);
    reply.add_irregular(is_irregular);
    if (table.layout.is_coded()) reply.add_fragment_sums(fragments);
  }
}

awaitable<Result<void>> BlockService::check_parity(BlockName fragment, BlockPart stored) {
  const auto expected = co_await rebuild(fragment, 0, Priority::scrub);
  if (expected.code() == Errc::busy || expected.code() == Errc::cancelled) co_return expected.error();
  // The comparison of buckets reports a block that cannot be read.
  if (!expected || expected->bytes == stored.bytes) co_return Result<void>();
  const auto what =
      fmt::format("a parity fragment of block {} of arc {} does not match the block", hex(fragment.id), fragment.table);
  spdlog::error("{}; rebuilding it", what);
  CO_TRY_VOID(co_await deleter_.store_unless_deleted(std::move(fragment), *expected, Priority::repair));
  co_return Error{Errc::corrupt, what};
}

awaitable<Result<Reply>> BlockService::scrub(wire::ScrubRequest request) {
  Reply reply;
  CO_TRY(*reply.header.mutable_scrub(),
         request.quarantine()
             ? co_await deleter_.review_quarantine(request.after())
             : co_await scrubber_.scrub_some(request.after(), std::bind_front(&BlockService::check_parity, this)));
  co_return reply;
}

awaitable<Result<Disks::Veto>> BlockService::veto_for_classes(wire::DiskRequest::Kind kind, bool force) {
  if (count_classes() == 1 && settings_.known().classes().empty()) co_return Disks::Veto();
  CO_TRY(const auto statuses, co_await client_.walk_with_placement());
  auto before = ClusterMap::of(statuses);
  if (before.find(options_.self.node()) == nullptr)
    co_return Error{Errc::busy, "the ring has not listed this node yet: try again"};
  const auto stored = StoredBytes::of(before, statuses);
  before.find(options_.self.node())->tags = store_.disks().tag_spaces();
  co_return Disks::Veto([this, before, stored, kind, force]() -> Result<void> {
    auto after = before;
    after.find(options_.self.node())->tags = store_.disks().tag_spaces();
    if (kind == wire::DiskRequest::DRAIN && store_.disks().drains_last_of_tag()) {
      const auto allowed = check_shrinking(
          before, after, stored,
          "the disk could not be emptied, so add or tag another one first, or unmount it and run chordfs disk forget");
      return allowed ? allowed : Error{Errc::invalid, allowed.error().context};
    }
    const auto allowed = check_shrinking(before, after, stored);
    return force && allowed.code() == Errc::not_permitted ? Result<void>() : allowed;
  });
}

awaitable<Result<Reply>> BlockService::change_disk(wire::DiskRequest request) {
  if (!options_.is_upgraded)
    co_return Error{Errc::not_supported, "additional disks need an upgraded ring: run \"chordfs upgrade\" first"};
  auto& disks = store_.disks();
  if (request.kind() == wire::DiskRequest::ADD) {
    CO_TRY_VOID(co_await disks.add(request.path()));
  } else if (request.kind() == wire::DiskRequest::DRAIN) {
    CO_TRY(auto veto, co_await veto_for_classes(request.kind(), request.force()));
    CO_TRY_VOID(co_await disks.drain(request.path(), std::move(veto)));
  } else if (request.kind() == wire::DiskRequest::TAG) {
    CO_TRY(auto veto, co_await veto_for_classes(request.kind(), request.force()));
    CO_TRY_VOID(co_await disks.set_tag(request.path(), request.tag(), std::move(veto)));
  } else if (request.kind() == wire::DiskRequest::FORGET) {
    CO_TRY_VOID(co_await disks.forget(request.path(), request.force()));
  } else if (request.kind() == wire::DiskRequest::ADOPT) {
    CO_TRY_VOID(co_await adopt_disk(client_, disks, request.path(), request.force()));
  } else {
    co_return Error{Errc::bad_message, "this node's version does not support the request"};
  }
  roster_.hurry();
  co_return Reply();
}

}  // namespace chordfs
