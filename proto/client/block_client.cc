#include "proto/client/block_client.h"

#include <fmt/format.h>

#include <utility>

namespace chordfs {

namespace {

wire::GetBlock part_of(ArcNumber arc, const std::string& block, std::uint32_t offset, std::uint32_t length) {
  wire::GetBlock part;
  part.set_arc(arc);
  part.set_block(block);
  part.set_offset(offset);
  part.set_length(length);
  return part;
}

}  // namespace

awaitable<Result<void>> BlockClient::put_block(std::string block, Bytes contents) {
  auto arc = client_.arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_crc(crc32c(contents.view()));
  put.set_block(std::move(block));
  request.payload = std::move(contents);
  CO_TRY_VOID(co_await router_.call_arc(arc, std::move(request)));
  co_return Result<void>();
}

awaitable<Result<Bytes>> BlockClient::get_block(std::string block, std::uint32_t offset, std::uint32_t length) {
  auto arc = client_.arc_of_block(block);
  ++router_.runtime().counts().of(kBlocksAskedFor);
  Request request;
  *request.header.mutable_get_block() = part_of(arc, block, offset, length);
  CO_TRY(auto reply, co_await router_.call_arc(arc, std::move(request)));
  if (crc32c(reply.payload.view()) != reply.header.block().crc())
    co_return Error{Errc::corrupt, fmt::format("block {} of arc {} was altered on its way", hex(block), arc)};
  co_return std::move(reply.payload);
}

awaitable<Result<std::uint32_t>> BlockClient::copy_block(std::string block, std::string from, std::uint32_t offset,
                                                         std::uint32_t length) {
  auto arc = client_.arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_block(std::move(block));
  *put.mutable_from() = part_of(client_.arc_of_block(from), from, offset, length);
  CO_TRY(auto reply, co_await router_.call_arc(arc, std::move(request)));
  co_return reply.header.block().crc();
}

awaitable<Result<void>> BlockClient::drop_blocks(ArcNumber arc, std::vector<std::string> blocks) {
  Request request;
  request.header.mutable_drop_block()->set_arc(arc);
  for (auto& block : blocks) request.header.mutable_drop_block()->add_blocks(std::move(block));
  CO_TRY_VOID(co_await router_.call_arc(arc, std::move(request)));
  co_return Result<void>();
}

}  // namespace chordfs
