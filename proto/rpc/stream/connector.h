#pragma once
// Connector: connects to whichever address of a host answers first ("Happy Eyeballs", RFC 8305). The next address is
// tried as soon as the one before has failed, or has said nothing for kAttemptDelay: one that is dead delays a call by
// no more than that.
// Owner: an Outgoing. Thread: the Runtime's. Errors: unreachable, with what came of the last address.

#include <boost/asio/ip/tcp.hpp>
#include <memory>
#include <vector>

#include "proto/base/result.h"
#include "proto/base/task.h"
#include "proto/rpc/stream/stream.h"

namespace chordfs {

/// What RFC 8305, section 8, sets as the least; its usual 250 ms would leave callers no time for a third address.
inline constexpr Duration kAttemptDelay = 100ms;
/// More addresses of one host are not tried.
inline constexpr std::size_t kAttemptsMax = 8;

using Addresses = std::vector<asio::ip::tcp::endpoint>;
/// In the order of the resolver, but IPv6 and IPv4 by turns: often one of them leads nowhere at all. Pure.
Addresses in_turn(const Addresses& found);

class Connector {
 public:
  explicit Connector(Runtime& runtime) : runtime_(runtime), state_(std::make_shared<State>()) {}
  ~Connector() { cancel(); }
  Connector(const Connector&) = delete;

  /// At most once, with at least one address. The attempts run in `tasks`, and may end a little after this.
  awaitable<Result<asio::ip::tcp::socket>> connect(TaskGroup& tasks, Addresses addresses);
  /// Ends all attempts.
  void cancel();
  /// The machine said of each address that nobody listens there.
  bool was_refused() const { return refused_; }

 private:
  struct State {
    std::vector<std::shared_ptr<asio::ip::tcp::socket>> sockets;
    std::shared_ptr<asio::ip::tcp::socket> won;
    std::size_t failed = 0, refused = 0;
    Time next_at{};  ///< When the next address is tried.
    boost::system::error_code last;
    bool cancelled = false;
    Signal progress;
  };
  static awaitable<void> attempt(std::shared_ptr<State> state, std::shared_ptr<asio::ip::tcp::socket> socket,
                                 asio::ip::tcp::endpoint address);

  Runtime& runtime_;
  bool refused_ = false;
  std::shared_ptr<State> state_;  ///< Shared with the attempts.
};

}  // namespace chordfs
