#include "proto/fsck/block_probe.h"

#include "proto/base/at_once.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/fsck/tree_walk.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/block_id.h"

namespace chordfs::fsck {

namespace {
constexpr std::size_t kBlocksProbedAtOnce = 4;
constexpr Duration kProbeTimeout = 10s;
constexpr int kProbeAttempts = 3;

BlockUse use_of(const wire::CheckPage::Block& block) {
  return {block.offset(), block.length(), block.old()};
}

Request first_byte_of(const wire::CheckPage::Block& block, ArcNumber arc) {
  Request request;
  auto& get = *request.header.mutable_get_block();
  get.set_table(TableId(arc, class_of_block(block.id())).number());
  get.set_block(block.id());
  get.set_length(1);
  return request;
}

bool is_as_stated(const Reply& reply, const wire::CheckPage::Block& block) {
  return reply.header.block().block_length() == block.length() && reply.header.block().block_crc() == block.crc();
}
}  // namespace

BlockProbe::BlockProbe(RingClient& client, ArcQueries& arcs, std::set<std::string>& silent,
                       std::vector<Finding>& findings)
    : client_(client), arcs_(arcs), silent_(silent), findings_(findings) {
  for (const auto& finding : findings)
    if (finding.kind == Finding::Kind::block_bad) damaged_.insert(finding.block);
}

awaitable<Result<void>> BlockProbe::check(const NamedBlocks& blocks) {
  const auto check_one = [&](std::size_t i) -> awaitable<Result<void>> {
    const auto& block = blocks[static_cast<int>(i)];
    if (block.id().size() != kBlockIdBytes) co_return Result<void>();
    const auto arc = client_.arc_of_block(block.id());
    for (int attempt = 1; !unreadable_.contains(arc) && !arcs_.failed().contains(arc); ++attempt) {
      const auto probed = co_await probe(block);
      if (probed || ends_check(probed.code())) co_return probed;
      REACHED("verify cannot check a block");
      if (attempt == kProbeAttempts && unreadable_.insert(arc).second)
        findings_.push_back({.kind = Finding::Kind::files_unchecked, .arc = arc, .detail = probed.error().text()});
    }
    co_return Result<void>();
  };
  co_return co_await at_once(client_.runtime(), static_cast<std::size_t>(blocks.size()), kBlocksProbedAtOnce,
                             check_one);
}

awaitable<Result<void>> BlockProbe::probe(const Block& block) {
  const auto arc = client_.arc_of_block(block.id());
  const std::pair file(ino_of_block(block.id()), block.old());
  if (lost_.contains(file)) co_return Result<void>();
  const auto id = client_.table_of_block(block.id());
  if (!tables_.contains(id)) {
    CO_TRY(auto table, co_await fetch_table(client_, id));
    tables_.try_emplace(id, std::move(table));
  }
  CO_TRY(const auto answers, tables_.at(id) ? co_await ask_holders(block, arc) : co_await ask_leader(block, arc));
  bool is_gone = false;
  if (!answers.is_readable || damaged_.contains(block.id())) {
    CO_TRY(is_gone, co_await is_lost(block));
  }
  if (!is_gone && answers.wrong.empty()) co_return Result<void>();
  // A block that was named before and after the reads was named during them.
  CO_TRY(const bool is_named, co_await is_still_named(block));
  REACHED_IF(!is_named, "a block is deleted while verify checks it");
  if (!is_named) co_return Result<void>();
  const auto add = [&](Finding::Kind kind, std::string node) {
    findings_.push_back({.kind = kind, .arc = arc, .node = std::move(node), .block = block.id(), .use = use_of(block)});
  };
  for (const auto& node : answers.wrong) add(Finding::Kind::block_wrong, node);
  if (is_gone && lost_.insert(file).second) add(Finding::Kind::block_lost, "");
  co_return Result<void>();
}

/// A holder that lacks its shard is left to compare_holders(), which can tell whether the block is on its way there.
awaitable<Result<BlockProbe::Answers>> BlockProbe::ask_holders(const Block& block, ArcNumber arc) {
  const auto table = tables_.at({arc, class_of_block(block.id())});
  Answers answers;
  // A block that is still to be converted has replicas.
  for (const auto layout : {table->layout_for(block.length()), Layout()}) {
    std::size_t sound = 0;
    for (const auto& place : table->places(bucket_of(block.id()), layout)) {
      const auto& peer = table->nodes[place.node].peer();
      const auto at = endpoint_of(peer);
      if (table->is_out(place.node) || silent_.contains(at.text())) continue;
      auto request = first_byte_of(block, arc);
      request.header.mutable_get_block()->set_here(true);
      request.header.mutable_get_block()->set_to(peer.node());
      request.header.mutable_get_block()->set_shard(place.shard.number());
      const auto reply = answered(co_await client_.call(at, std::move(request), kProbeTimeout));
      if (ends_check(reply.code())) co_return reply.error();
      if (reply && is_as_stated(*reply, block))
        ++sound;
      else if (reply)
        answers.wrong.push_back(at.text());
      else if ((reply.code() == Errc::unreachable || reply.code() == Errc::timed_out) &&
               silent_.insert(at.text()).second)
        findings_.push_back({.kind = Finding::Kind::no_answer, .arc = arc, .node = at.text()});
    }
    answers.is_readable = sound >= layout.read_quorum();
    if (answers.is_readable || !layout.is_coded()) break;
  }
  co_return answers;
}

/// Until `chordfs upgrade` the members of an arc keep its blocks, and compare_replicas() compares them.
awaitable<Result<BlockProbe::Answers>> BlockProbe::ask_leader(const Block& block, ArcNumber arc) {
  const auto reply = co_await client_.call_arc(arc, first_byte_of(block, arc));
  if (ends_check(reply.code())) co_return reply.error();
  co_return Answers{.is_readable = reply && is_as_stated(*reply, block)};
}

awaitable<Result<bool>> BlockProbe::is_lost(const Block& block) {
  REACHED("verify reads a whole block");
  const auto read = co_await client_.get_block(block.id(), 0, block.length(), {block.length(), block.crc()});
  if (!read && read.code() != Errc::no_block && read.code() != Errc::corrupt && read.code() != Errc::io_error)
    co_return read.error();
  co_return !read;
}

awaitable<Result<bool>> BlockProbe::is_still_named(const Block& block) {
  if (!block.old()) co_return co_await is_in_map(arcs_, block.id(), use_of(block), 0);
  CO_TRY(const auto named, co_await named_among(client_, {block.id()}));
  co_return !named.empty();
}

}  // namespace chordfs::fsck
