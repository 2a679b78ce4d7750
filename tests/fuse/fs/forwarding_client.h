#pragma once
// A ForwardingClient passes every call to another Client, which it does not own. Tests derive from it to alter a few.

#include <utility>

#include "proto/client/client.h"

namespace chordfs {

class ForwardingClient : public Client {
 public:
  explicit ForwardingClient(Client& client) : client_(client) {}

  Runtime& runtime() override { return client_.runtime(); }
  const ArcMap& arcs() const override { return client_.arcs(); }
  std::uint64_t last_session() const override { return client_.last_session(); }
  awaitable<Result<void>> open_session(std::string name) override { return client_.open_session(std::move(name)); }
  awaitable<void> close_session() override { return client_.close_session(); }
  void keep_facts(std::function<void(const SessionFacts&)> keep) override { client_.keep_facts(std::move(keep)); }
  void resume(const SessionFacts& facts, std::uint64_t generation) override {
    number_blocks_for(generation);
    client_.resume(facts, generation);
  }
  void expect_again(std::uint64_t seq) override { client_.expect_again(seq); }
  awaitable<Result<void>> confirm_session() override { return client_.confirm_session(); }
  bool is_session_sure() const override { return client_.is_session_sure(); }
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    return client_.send(std::move(transaction), std::move(how));
  }
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) override {
    return client_.look(arc, std::move(query));
  }
  void lease(LeaseHolder& holder) override { client_.lease(holder); }
  bool leases() const override { return client_.leases(); }
  bool holds(ArcNumber arc, std::uint64_t stamp, Duration ahead) override { return client_.holds(arc, stamp, ahead); }
  std::uint64_t lease_stamp(ArcNumber arc) override { return client_.lease_stamp(arc); }
  bool has_quotas() const override { return client_.has_quotas(); }
  int placement_cost(std::string_view block) override { return client_.placement_cost(block); }
  bool is_erasure_coded(ClassNumber number) const override { return client_.is_erasure_coded(number); }
  awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc = {}) override {
    return client_.put_block(std::move(block), std::move(contents), crc);
  }
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                     BlockFacts known = {}) override {
    return client_.get_block(std::move(block), offset, length, known);
  }
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length) override {
    return client_.copy_block(std::move(block), std::move(from), offset, length);
  }
  awaitable<Result<void>> drop_blocks(TableId table, std::vector<std::string> blocks) override {
    return client_.drop_blocks(table, std::move(blocks));
  }
  bool relaxed() const override { return client_.relaxed(); }
  awaitable<Result<void>> sync(ArcNumber arc) override { return client_.sync(arc); }
  void opened(std::uint64_t ino) override { client_.opened(ino); }
  void released(std::uint64_t ino) override { client_.released(ino); }
  awaitable<Result<Location>> locate(Id id) override { return client_.locate(id); }
  awaitable<Result<std::vector<wire::Status>>> walk(bool with_blocks) override { return client_.walk(with_blocks); }

 private:
  Client& client_;
};

}  // namespace chordfs
