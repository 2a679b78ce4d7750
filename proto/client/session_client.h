#pragma once
// The SessionClient keeps a session with the ring. It renews the session and its leases, tells leaders which files are
// open, and numbers transactions so that each is applied at most once however often it is retried.
//
// Owner: RingClient, which implements Client with it; client.h has the contracts. Thread: the Runtime's.
// Call cancel() and join() before destruction.

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "proto/client/leases.h"
#include "proto/client/router.h"
#include "proto/client/verifier/write_verifier.h"

namespace chordfs {

class SessionClient {
 public:
  SessionClient(Client& client, Router& router)
      : client_(client), router_(router), runtime_(router.runtime()), tasks_(runtime_) {}

  void cancel();
  awaitable<void> join();

  /// Returns 0 while no session is open.
  std::uint64_t session() const { return session_; }
  std::uint64_t last_session() const { return last_session_; }
  awaitable<Result<void>> open_session(std::string name);
  awaitable<void> close_session();
  awaitable<Result<void>> confirm_session();
  bool is_sure() const { return session_ != 0 && runtime_.now() - renewed_ < kSessionSureFor; }
  std::uint64_t lapses() const { return lapses_; }
  awaitable<Result<void>> confirm_locks(ArcNumber arc);
  void tell_work(std::function<wire::MountWork()> work) { work_ = std::move(work); }
  void report_low_water_mark(std::function<std::uint64_t()> mark) { low_water_mark_ = std::move(mark); }
  void opened(std::uint64_t ino);
  void released(std::uint64_t ino);
  void watch_orphans(Client::OrphanWatch call) { orphan_watch_ = std::move(call); }

  void keep_facts(std::function<void(const SessionFacts&)> keep) { keep_facts_ = std::move(keep); }
  void when_shut_out(std::function<void(const Error&)> call) { shut_out_ = std::move(call); }
  /// Passes the current facts to the function of keep_facts().
  void facts_changed();
  void resume(const SessionFacts& facts, std::uint64_t generation);
  void expect_again(std::uint64_t seq) { outstanding_.insert(seq); }

  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how);
  awaitable<Result<void>> finish_cancelled();
  awaitable<Result<wire::Answer>> operate(ArcNumber arc, wire::Operation operation);
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber arc, wire::Query query);
  awaitable<Result<void>> sync(std::optional<ArcNumber> also);

  void lease(LeaseHolder& holder);
  bool leases() const { return leases_.has_value(); }
  bool holds(ArcNumber arc, std::uint64_t stamp, Duration ahead) {
    return leases_ && leases_->holds(arc, stamp, ahead);
  }
  std::uint64_t lease_stamp(ArcNumber arc) { return leases_ ? leases_->stamp(arc) : 0; }
  void name_lease(Request& request, const Endpoint& node) const;

 private:
  struct Outstanding;

  std::uint64_t take_seq();
  Result<void> check_no_lapse() const;
  /// Replaces the lease in the answer by the stamp with which holds() can be asked.
  template <class Answer>
  void stamp(ArcNumber arc, std::uint64_t session, Time asked, Answer& answer);
  /// Only a LeaseHolder can act on a rollback, so other clients do not ask.
  bool verifies() const;
  /// Passes the reply to the verifier. Returns false if the arc has refused the request because of a rollback.
  bool take_verified(ArcNumber arc, const wire::Reply& reply, const wire::Transaction* sent = nullptr);
  /// Calls the arc with a request that may be repeated after a rollback.
  awaitable<Result<Reply>> call_verified(ArcNumber arc, Request request, Duration deadline = kClientDeadline);
  /// Syncs the files that the transaction renames over others, because only the first part's arc is verified.
  awaitable<Result<void>> sync_replacements(const wire::Transaction& transaction);
  awaitable<Result<void>> sync_arc(ArcNumber arc);
  /// Tells the holder if the term shows that the arc was recovered.
  void note_term(ArcNumber arc, std::uint64_t term);
  /// Asks what has become of the arc's unstable entries, so that a loss is found while the leader remembers the term.
  awaitable<void> verify_arc(ArcNumber arc);
  awaitable<void> renew(Duration first_after);
  awaitable<void> assert_opens(ArcNumber arc, std::vector<std::uint64_t> inos, bool has_locks = false);
  awaitable<void> drain(std::uint64_t number);
  /// Renews the session or its locks in the arc, until the time of the last renewal is recent enough.
  awaitable<Result<void>> confirm(ArcNumber arc, const Time& renewed, bool has_locks);

  Client& client_;
  Router& router_;
  Runtime& runtime_;

  std::uint64_t session_ = 0;
  std::uint64_t last_session_ = 0;
  bool renewing_ = false;
  Time renewed_{};  ///< The session was open at this time or later.
  std::uint64_t lapses_ = 0;
  std::map<ArcNumber, Time> locks_renewed_;  ///< The holder knows of all revocations in each arc before this time.
  std::function<wire::MountWork()> work_;
  std::function<std::uint64_t()> low_water_mark_;
  std::map<std::uint64_t, std::size_t> opens_;
  std::multiset<ArcNumber> asserting_;  ///< This has an arc once for each of its renewals in flight.
  Client::OrphanWatch orphan_watch_;
  std::uint64_t drained_ = 0;

  std::function<void(const SessionFacts&)> keep_facts_;
  std::function<void(const Error&)> shut_out_;
  bool is_shut_out_ = false;
  std::uint64_t generation_ = 0;
  std::uint64_t next_seq_ = 1;
  std::uint64_t unused_seq_ = 1;  ///< The facts promise that no transaction has this number or a higher one.
  std::set<std::uint64_t> outstanding_;
  std::set<std::uint64_t> given_up_;  ///< These got no answer, and are not below all of outstanding_.
  std::deque<Request> cancelled_;     ///< The last transactions of a command whose send() was cancelled.
  Semaphore places_{kSessionCallsMax};

  LeaseHolder* holder_ = nullptr;
  std::map<ArcNumber, std::uint64_t> terms_;  ///< The highest under which each arc has granted a lease.
  WriteVerifier verifier_;
  /// In a relaxed ring, each arc with changes that the verifier does not know has the last of them here.
  std::map<ArcNumber, std::uint64_t> unsynced_;
  std::uint64_t changes_ = 0;

  TaskGroup tasks_;
  std::optional<TaskGroup> draining_;  ///< This ends with the session, because the holder may be destroyed next.
  std::optional<LeaseKeeper> leases_;
};

}  // namespace chordfs
