#pragma once
// Outgoing: a connection that carries our calls to one endpoint, from the attempt to connect until it ends. Callers
// that come while it is being opened share the attempt. It never reconnects: TcpTransport makes a new one.
// Owner: shared by the pool, its own coroutines and the calls under way. Thread: the Runtime's.
// Errors: see Transport::call.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "proto/base/task.h"
#include "proto/rpc/stream/connector.h"
#include "proto/rpc/stream/guard.h"
#include "proto/rpc/stream/resolver.h"
#include "proto/rpc/tcp/connection_log.h"
#include "proto/rpc/tcp/link.h"
#include "proto/rpc/transport.h"

namespace chordfs {

/// The other machine's kernel accepts a connection within this time, however busy its programs are.
inline constexpr Duration kConnectTimeMax = 1s;
/// TLS and Hello need the other program, which may be slow on a loaded machine. A caller may give up earlier.
inline constexpr Duration kGreetingTimeMax = 10s;

class Outgoing {
 public:
  /// What all outgoing connections of a transport have in common; outlives them.
  struct Shared {
    Runtime& runtime;
    ConnectionLog& log;
    Guard* guard;  ///< This may be null.
    NetworkTraffic& traffic;
    Budget send_queues;
    Resolver resolver{runtime};
  };

  Outgoing(Shared& shared, Endpoint to, Lane lane);

  /// The connection's whole life, to be spawned once. `tasks` also gets its writer.
  static awaitable<void> run(std::shared_ptr<Outgoing> self, TaskGroup& tasks, Greeting greeting);

  /// HOST:PORT, fit for a log.
  std::string peer() const;
  /// Returns once the name lookup has ended, which has timeouts of its own.
  awaitable<void> resolved();
  /// Ready for exchange(), or the error why not.
  awaitable<Result<void>> opened(Duration limit);
  bool is_open() const { return state_ == State::open; }
  /// is_open(): the newest protocol version that the other side speaks.
  std::uint32_t version_max() const { return link_->hello().version_max(); }
  bool has_ended() const { return state_ == State::ended; }
  /// The machine refused the connection: no process listens there.
  bool was_refused() const { return connector_.was_refused(); }
  /// For a connection that is made to see whether the process there is dead: how many more may be made if this one ends
  /// without being refused.
  void set_probes(int probes) { probes_ = probes; }
  int probes() const { return probes_; }
  /// Returns true once the connection has turned out to end on this machine.
  bool is_local() const { return is_local_; }
  std::size_t calls_in_flight() const { return pending_.size(); }
  /// When something was last sent; the clock's beginning if never.
  Time last_used() const { return last_used_; }

  /// One call; is_open(). The caller holds a shared_ptr to this for as long.
  /// It first waits for `wait`, and then as `keep` says, which may be null.
  awaitable<Result<Reply>> exchange(Request request, Duration wait, const Transport::KeepWaiting& keep);
  /// One-way; is_open(). Dropped if too much waits to be sent already.
  void post(Request request);

  /// is_open(): who is at the other end.
  const Sender& other() const { return link_->other(); }
  bool is_plain() const { return is_open() && link_->other().plain; }
  /// There is a key by now, which a new connection would show.
  bool is_outgrown() const { return guard_ && is_plain() && guard_->outgrows_plain(); }
  /// Ends it when all calls have been answered and all messages are sent. Nothing new is to be sent over it.
  static awaitable<void> retire(std::shared_ptr<Outgoing> self);

  /// Closes it. Each call under way ends with timed_out, or with unreachable if it certainly never left; all end with
  /// cancelled if `why` says so. Only the first call of end() counts.
  void end(Error why);

 private:
  enum class State { resolving, opening, open, ended };
  struct Pending {
    OneShot<Result<Reply>> answer;
    std::uint64_t frame_end;
  };

  awaitable<Result<void>> open(TaskGroup& tasks, Addresses addresses, Greeting greeting);
  /// Ends the connection after `limit` unless `is_done` holds by then.
  static auto end_unless(const std::shared_ptr<Outgoing>& self, Duration limit, bool (*is_done)(const Outgoing&));
  awaitable<Result<void>> read_replies();
  static awaitable<void> write(std::shared_ptr<Outgoing> self);
  Result<void> deliver(Frame frame);
  Error ending_of(const Pending& pending) const;
  /// What a call saw at its last look.
  struct Seen {
    std::uint64_t frame_end = 0, fills = 0;
    std::optional<std::uint64_t> acknowledged = {};
    bool is_unsent = false;
  };
  CallState look(Seen& seen) const;

  Shared& shared_;
  Runtime& runtime_;
  Guard* const guard_;
  const Endpoint to_;
  const Lane lane_;
  bool is_local_ = false;
  State state_ = State::resolving;
  int probes_ = 0;
  Time last_used_{};
  std::uint64_t fills_ = 0;
  Error why_;       ///< When ended.
  Signal settled_;  ///< The state has changed.
  // Kept here while connecting, so that end() can break it off.
  Connector connector_;
  std::optional<Link> link_;  ///< Once there is a connection.
  int descriptor_ = -1;       ///< This is the link's socket, until the link is closed.
  std::uint64_t next_call_ = 1;
  std::map<std::uint64_t, Pending> pending_;
};

}  // namespace chordfs
