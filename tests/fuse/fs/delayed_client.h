#pragma once
// DelayedClient: another Client whose calls take their time, each a different one, before and after they happen; so
// that operations meet in the middle. Owner: a test; it does not own the client behind it.

#include "proto/client/client.h"
#include "tests/fuse/fs/forwarding_client.h"

namespace chordfs {

class DelayedClient final : public ForwardingClient {
 public:
  DelayedClient(Client& client, Duration delay_max) : ForwardingClient(client), delay_max_(delay_max) {}

  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    return delayed(ForwardingClient::send(std::move(transaction), std::move(how)));
  }
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) override {
    return delayed(ForwardingClient::look(arc, std::move(query)));
  }
  awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc = {}) override {
    return delayed(ForwardingClient::put_block(std::move(block), std::move(contents), crc));
  }
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                     BlockFacts known = {}) override {
    return delayed(ForwardingClient::get_block(std::move(block), offset, length, known));
  }
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length) override {
    return delayed(ForwardingClient::copy_block(std::move(block), std::move(from), offset, length));
  }
  awaitable<Result<void>> drop_blocks(TableId table, std::vector<std::string> blocks) override {
    return delayed(ForwardingClient::drop_blocks(table, std::move(blocks)));
  }

 private:
  Duration some() { return Duration(runtime().below(static_cast<std::uint64_t>(delay_max_.count()))); }
  template <class T>
  awaitable<Result<T>> delayed(awaitable<Result<T>> call) {
    co_await runtime().sleep(some());
    auto result = co_await std::move(call);
    co_await runtime().sleep(some());
    co_return result;
  }

  Duration delay_max_;
};

}  // namespace chordfs
