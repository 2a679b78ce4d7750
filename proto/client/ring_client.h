#pragma once
// RingClient is the Client of a real ring. It only joins a Router, a SessionClient and a BlockClient.
//
// Owner: a mount, a tool, or a node for its own requests. Thread: the Runtime's.
// Call connect() or adopt() first, and stop() before destruction.

#include <utility>

#include "proto/client/block_client.h"
#include "proto/client/router.h"
#include "proto/client/session_client.h"

namespace chordfs {

class RingClient : public Client {
 public:
  RingClient(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via);
  awaitable<void> stop();

  // The Router describes these.
  awaitable<Result<void>> connect() { return router_.connect(); }
  void adopt(Uuid ring, ArcMap arcs) { router_.adopt(ring, arcs); }
  void add_peer(Endpoint peer) { router_.add_peer(std::move(peer)); }
  std::vector<Endpoint> peers() const { return router_.peers(); }
  PeerHealth& health() { return router_.health(); }
  const Uuid& ring() const { return router_.ring(); }
  const Router::Counters& counters() const { return router_.counters(); }
  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout) {
    return router_.call(std::move(to), std::move(request), timeout);
  }
  awaitable<Result<Reply>> ask_holder(wire::Peer to, Request request, Duration timeout) {
    return router_.ask_holder(std::move(to), std::move(request), timeout);
  }
  awaitable<Result<Reply>> call_holder(wire::Peer to, Request request, Duration timeout) {
    return router_.call_holder(std::move(to), std::move(request), timeout);
  }
  awaitable<Result<Reply>> call_arc(ArcNumber arc, Request request, Duration deadline = kClientDeadline) {
    return router_.call_arc(arc, std::move(request), deadline);
  }
  awaitable<Result<wire::Status>> status_of(Endpoint node, wire::StatusRequest request, Duration timeout) {
    return router_.status_of(std::move(node), std::move(request), timeout);
  }

  /// Returns 0 while no session is open.
  std::uint64_t session() const { return session_.session(); }
  /// Each renewal of the session carries what `work` returns, for `chordfs top` and the metrics.
  void tell_work(std::function<wire::MountWork()> work) { session_.tell_work(std::move(work)); }
  /// `call` is called once when nodes begin to refuse the renewals of the session, as after a revocation of the key.
  void when_shut_out(std::function<void(const Error&)> call) { session_.when_shut_out(std::move(call)); }
  /// Repeats the transactions of a command that were cancelled in flight, until each has happened or never will.
  awaitable<Result<void>> finish_cancelled() { return session_.finish_cancelled(); }
  /// Puts an operation into an arc's log. A retry may apply it twice, so it must be idempotent.
  awaitable<Result<wire::Answer>> operate(ArcNumber arc, wire::Operation operation) {
    return session_.operate(arc, std::move(operation));
  }

  Runtime& runtime() override { return router_.runtime(); }
  const ArcMap& arcs() const override { return router_.arcs(); }
  bool relaxed() const override { return router_.relaxed(); }
  bool has_quotas() const override { return router_.has_quotas(); }
  bool has_mirrors() const override { return router_.has_mirrors(); }
  awaitable<Time> give_up_at(ArcNumber arc, Time since) override { return router_.give_up_at(arc, since); }
  bool has_outage() const override { return Client::has_outage() || router_.has_outage(); }
  bool is_overloaded() override { return router_.health().is_overloaded(); }
  awaitable<Result<Location>> locate(Id id) override { return router_.locate(id); }
  awaitable<Result<std::vector<wire::Status>>> walk(bool with_blocks) override;
  awaitable<Result<RingSpace>> recent_space(ClassNumber storage_class) override;
  /// Does what walk() does, and also asks for the placement tables and for what each node lacks.
  awaitable<Result<std::vector<wire::Status>>> walk_with_placement(bool with_blocks = false);

  std::uint64_t last_session() const override { return session_.last_session(); }
  awaitable<Result<void>> open_session(std::string name) override { return session_.open_session(std::move(name)); }
  awaitable<void> close_session() override { return session_.close_session(); }
  void report_low_water_mark(std::function<std::uint64_t()> mark) override {
    session_.report_low_water_mark(std::move(mark));
  }
  void keep_facts(std::function<void(const SessionFacts&)> keep) override { session_.keep_facts(std::move(keep)); }
  void resume(const SessionFacts& facts, std::uint64_t generation) override;
  void expect_again(std::uint64_t seq) override { session_.expect_again(seq); }
  awaitable<Result<void>> confirm_session() override { return session_.confirm_session(); }
  bool is_session_sure() const override { return session_.is_sure(); }
  std::uint64_t session_lapses() const override { return session_.lapses(); }
  awaitable<Result<void>> confirm_locks(ArcNumber arc) override { return session_.confirm_locks(arc); }
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    return session_.send(std::move(transaction), std::move(how));
  }
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) override {
    return session_.look(arc, std::move(query));
  }
  awaitable<Result<void>> sync(ArcNumber arc) override { return session_.sync(arc); }
  awaitable<Result<void>> sync_changes() override { return session_.sync(std::nullopt); }
  void lease(LeaseHolder& holder) override { session_.lease(holder); }
  bool leases() const override { return session_.leases(); }
  bool holds(ArcNumber arc, std::uint64_t stamp, Duration ahead = {}) override {
    return session_.holds(arc, stamp, ahead);
  }
  std::uint64_t lease_stamp(ArcNumber arc) override { return session_.lease_stamp(arc); }
  void opened(std::uint64_t ino) override { session_.opened(ino); }
  void released(std::uint64_t ino) override { session_.released(ino); }

  void watch_orphans(const OrphanWatch& call) override { session_.watch_orphans(call); }

  int placement_cost(std::string_view block) override { return blocks_.placement_cost(block); }
  bool is_erasure_coded(ClassNumber storage_class) const override { return blocks_.is_erasure_coded(storage_class); }
  awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc = {}) override {
    return blocks_.put_block(std::move(block), std::move(contents), crc);
  }
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                     BlockFacts known = {}) override {
    return blocks_.get_block(std::move(block), offset, length, known);
  }
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length) override {
    return blocks_.copy_block(std::move(block), std::move(from), offset, length);
  }
  awaitable<Result<void>> drop_blocks(TableId table, std::vector<std::string> blocks) override {
    return blocks_.drop_blocks(table, std::move(blocks));
  }

 private:
  Router router_;
  SessionClient session_{*this, router_};
  BlockClient blocks_{*this, router_};
  std::optional<Endpoint> space_from_;  ///< This node led arc 0 at the last walk.
};

}  // namespace chordfs
