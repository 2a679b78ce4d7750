#pragma once
// LocalClient: a Client whose ring is in memory. Real Tree, no nodes, no network: each call runs to its end in one turn
// of the executor, after one turn in which others may run. LocalRing is the ring; several clients may share one.
//
// It does what a leader does besides: a directory is not moved below itself, a closed session commits nothing anywhere,
// orphans are purged and blocks deleted as soon as nothing has them open, or names them.
//
// Owner: a test. The ring and the runtime outlive the clients. Thread: the Runtime's.
// Errors: as Client says; and whatever `LocalRing::fault` makes up. `locked` and `busy` cannot happen.

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "proto/client/client.h"
#include "proto/state/memory_records.h"
#include "proto/tree/tree.h"

namespace chordfs {

class LocalRing {
 public:
  explicit LocalRing(ArcMap arcs = ArcMap(2));

  /// Asked before each call ("transact", "query", "put_block", "get_block"): an error is what the call returns,
  /// without having happened.
  std::function<Result<void>(std::string_view call)> fault;
  /// Calls that reached the ring, by the same names.
  std::map<std::string, std::uint64_t, std::less<>> calls;

  const ArcMap& arcs() const { return arcs_; }
  const MemoryRecords& records(ArcNumber arc) const { return records_.at(arc); }
  const std::map<std::string, Bytes>& blocks() const { return blocks_; }
  /// Ends a session behind its owner's back, as if it had expired.
  void expire(std::uint64_t session);
  /// Does what garbage collection does with this low-water mark of a session.
  void collect_garbage(std::uint64_t session, std::uint64_t mark);

 private:
  friend class LocalClient;

  wire::Answer apply(ArcNumber arc, wire::Operation operation, std::int64_t now);
  wire::QueryAnswer query(ArcNumber arc, const wire::Query& query) const;
  wire::Answer transact(const wire::Transaction& transaction, const wire::Identity& identity, std::int64_t now);
  wire::Answer commit_all(wire::Transaction transaction, const wire::Identity& identity, std::int64_t now);
  /// What the first part that refuses says; without an error if all parts are prepared.
  wire::Answer prepare_all(wire::Transaction& transaction, const wire::TxId& tx, std::int64_t now);
  bool is_open(std::uint64_t session) const;
  bool moves_below_itself(const wire::Transaction& transaction) const;
  void clear_up(ArcNumber arc, Time now);
  void clear_up_all(Time now);
  ArcNumber arc_of(std::uint64_t number) const;

  ArcMap arcs_;
  Tree tree_;
  std::vector<MemoryRecords> records_;
  std::vector<std::uint64_t> log_indices_;
  std::uint64_t transactions_ = 0;
  std::map<std::string, Bytes> blocks_;
  std::map<std::uint64_t, std::uint64_t> opens_;  ///< How often an inode is open, over all clients.
  std::map<std::pair<std::uint64_t, std::uint64_t>, std::map<std::uint64_t, wire::LockWait>> waits_;
  std::map<std::uint64_t, Time> opening_;  ///< Until when an inode counts as open without having been asserted.
};

class LocalClient : public Client {
 public:
  LocalClient(Runtime& runtime, LocalRing& ring) : runtime_(runtime), ring_(ring) {}
  ~LocalClient() override;

  std::uint64_t session() const { return session_; }
  std::uint64_t last_session() const override { return last_session_; }

  Runtime& runtime() override { return runtime_; }
  const ArcMap& arcs() const override { return ring_.arcs(); }
  awaitable<Result<void>> open_session(std::string name) override;
  awaitable<void> close_session() override;
  awaitable<Result<void>> confirm_session() override;
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override;
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query) override;
  awaitable<Result<std::uint32_t>> copy_block(std::string block, std::string from, std::uint32_t offset,
                                              std::uint32_t length) override;

  void report_low_water_mark(std::function<std::uint64_t()> mark) override { low_water_mark_ = std::move(mark); }
  std::uint64_t low_water_mark() const { return low_water_mark_(); }

  // A ring in memory has no handoff, leases, quotas or relaxed mode.
  void keep_facts(std::function<void(const SessionFacts&)>) override {}
  void resume(const SessionFacts&, std::uint64_t generation) override { number_blocks_for(generation); }
  void expect_again(std::uint64_t) override {}
  bool is_session_sure() const override { return true; }
  void lease(LeaseHolder&) override {}
  bool leases() const override { return false; }
  bool holds(ArcNumber, std::uint64_t, Duration) override { return false; }
  std::uint64_t lease_stamp(ArcNumber) override { return 0; }
  bool has_quotas() const override { return false; }
  bool relaxed() const override { return false; }
  awaitable<Result<void>> sync(ArcNumber) override { co_return Result<void>(); }

  int placement_cost(std::string_view /*block*/) override { return 0; }
  bool is_erasure_coded(ClassNumber) const override { return false; }
  awaitable<Result<void>> put_block(std::string block, Bytes contents, KnownCrc crc = {}) override;
  awaitable<Result<Bytes>> get_block(std::string block, std::uint32_t offset, std::uint32_t length,
                                     BlockFacts known = {}) override;
  awaitable<Result<void>> drop_blocks(TableId table, std::vector<std::string> blocks) override;
  void opened(std::uint64_t ino) override;
  void released(std::uint64_t ino) override;
  awaitable<Result<Location>> locate(Id id) override;
  awaitable<Result<std::vector<wire::Status>>> walk(bool with_blocks) override;

 private:
  /// A turn for the others; then the fault, if there is to be one.
  awaitable<Result<void>> enter(std::string call);
  wire::Identity next_identity();
  void drop_opens();

  Runtime& runtime_;
  LocalRing& ring_;
  std::uint64_t session_ = 0;
  std::uint64_t last_session_ = 0;
  std::uint64_t seq_ = 0;
  std::function<std::uint64_t()> low_water_mark_;
  std::map<std::uint64_t, std::uint64_t> opens_;  ///< This client's share of the ring's.
};

}  // namespace chordfs
