#include "daemon/node/blocks/legacy_blocks.h"

namespace chordfs {

BlockCustody LegacyBlocks::custody(ArcNumber arc) const {
  if (arc >= tables_.arcs()) return BlockCustody::unknown;
  if (tables_.known(arc)) return BlockCustody::table;
  return tables_.has_none(arc) ? BlockCustody::members : BlockCustody::unknown;
}

template <class T>
awaitable<LegacyBlocks::Outcome<T>> LegacyBlocks::unless_table_appeared(ArcNumber arc, Result<T> result) {
  if (!is_upgraded_) co_return Outcome<T>{std::move(result)};
  const auto table = co_await tables_.fetch(arc);
  if (!table) co_return Outcome<T>{table.error()};
  co_return Outcome<T>{std::move(result), *table};
}

awaitable<LegacyBlocks::Outcome<void>> LegacyBlocks::put(wire::PutBlock put, Bytes contents) {
  auto stored = co_await arcs_.put_block(put.table(), put.block(), std::move(contents), put.crc());
  co_return co_await unless_table_appeared(put.table(), std::move(stored));
}

awaitable<LegacyBlocks::Outcome<BlockPart>> LegacyBlocks::get(wire::GetBlock get) {
  auto part = co_await arcs_.copies().get(get.table(), get.block(), get.offset(), get.length(), Copies::Look::anywhere);
  if (part) co_return Outcome<BlockPart>{std::move(part)};
  co_return co_await unless_table_appeared(get.table(), std::move(part));
}

awaitable<LegacyBlocks::Outcome<void>> LegacyBlocks::drop(ArcNumber arc, std::vector<std::string> blocks) {
  // A new leader's cached table may not list the nodes that have the blocks now.
  const auto table = co_await (is_upgraded_ ? tables_.fetch(arc) : tables_.at_least(arc, 0));
  if (!table) co_return Outcome<void>{table.error()};
  if (*table) co_return Outcome<void>{{}, *table};
  co_return Outcome<void>{co_await arcs_.drop_blocks(arc, std::move(blocks))};
}

awaitable<Result<Reply>> LegacyBlocks::compare(wire::Request request) {
  Reply reply;
  if (request.has_block_sums()) {
    CO_TRY(*reply.header.mutable_block_sums(), co_await arcs_.copies().sums(request.block_sums()));
  } else {
    CO_TRY(*reply.header.mutable_compare_blocks(), co_await arcs_.copies().compare(request.compare_blocks()));
  }
  co_return reply;
}

}  // namespace chordfs
