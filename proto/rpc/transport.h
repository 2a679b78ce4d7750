#pragma once
// Transport: how nodes, mounts and tools call one another. TCP in production (tcp_transport.h), a virtual network in
// the simulator (tools/sim). It may lose a call, delay it or (only in the simulator) deliver it twice; it never alters
// it. Owner: the program; it outlives all who call. Thread: the Runtime's.

#include <functional>
#include <string>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/base/result.h"
#include "proto/base/runtime.h"
#include "proto/wire/rights.h"

namespace chordfs {

struct Endpoint {
  std::string host;
  std::uint16_t port = 0;
  /// As people type it (endpoint.h): an IPv6 address has brackets.
  std::string text() const { return (host.contains(':') ? "[" + host + "]" : host) + ":" + std::to_string(port); }
  friend auto operator<=>(const Endpoint&, const Endpoint&) = default;
};

/// The number of a call that wants no reply.
inline constexpr std::uint64_t kOneWay = 0;

/// A call is watched after this time. In a LAN, TCP has found by then that a dead peer acknowledges nothing.
inline constexpr Duration kSlowCallAfter = 300ms;
/// This counter in Counts keeps rising during a slow upload, so a program can tell a slow link from a dead one.
inline constexpr std::string_view kSlowUploadWaits = "waits for slow uploads";

/// A header and raw bytes beside it that protobuf never touches.
template <class Header>
struct Message {
  Header header;
  Bytes payload;
};
using Request = Message<wire::Request>;
using Reply = Message<wire::Reply>;

/// What has become of a call since the transport last looked.
enum class CallState : std::uint8_t {
  unknown,
  held,       ///< No bytes have moved, but the connection stands, so the peer has the request or will get it.
  sending,    ///< The peer has acknowledged more of the request, or of those ahead of it.
  receiving,  ///< More of a reply has arrived, perhaps of one ahead of this call's.
};

/// These bytes went to other machines and came from them. Link tests do not count.
struct NetworkTraffic {
  std::uint64_t sent = 0, received = 0;
};

class RoutingTransport;

class Transport {
 public:
  using Handler = std::function<awaitable<Reply>(Request, Sender)>;
  /// Returns when to look at the call again, or 0 to let it time out.
  using KeepWaiting = std::function<Duration(CallState)>;
  using DeathWatch = std::function<void(const Endpoint&)>;

  virtual ~Transport() = default;

  /// One call, one reply. Errors: unreachable (certainly not executed), timed_out (unknown whether it was), cancelled,
  /// busy (too much waits to be sent there; not executed), bad_message, wrong_version. An error that the other side
  /// reports is a Reply with header.error set, turned into an Error here only by `answered` below.
  virtual awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout) = 0;

  /// Like call(), but `keep` decides from kSlowCallAfter on how long it lasts, if this transport can watch calls.
  virtual awaitable<Result<Reply>> call_while(Endpoint to, Request request, Duration timeout, KeepWaiting /*keep*/) {
    return call(std::move(to), std::move(request), timeout);
  }
  virtual NetworkTraffic traffic() const { return {}; }
  /// Returns the RoutingTransport that this one is or wraps, if any.
  virtual RoutingTransport* routing() { return nullptr; }
  /// One-way: no reply, no error, perhaps it never arrives. What is posted to one node and does arrive does so in
  /// order, as long as the connection holds.
  virtual void post(Endpoint to, Request request) = 0;

  /// Returns true if the node is known to run on this machine.
  virtual bool is_local(const Endpoint& /*node*/) const { return false; }

  /// From now on requests to this node go to `handler`, one coroutine each. At most once.
  virtual void serve(Handler handler) = 0;

  /// Tells of each process that this one talked to and that is dead: its connection ended, a new one is refused. News
  /// and no proof, for another may stand there already; and never told of one that is only silent. At most once; a
  /// Transport may know nothing of the kind.
  virtual void on_death(DeathWatch /*watch*/) {}

  /// Ends all connections with whoever has this key.
  virtual void cut(const Uuid& /*key*/) {}

  /// From now on programs that speak only older protocol versions are refused, and lose their connections.
  virtual void require_version(std::uint32_t /*version*/) {}
  /// Programs that are connected to this one and speak only older versions, with their addresses, for people.
  virtual std::vector<std::string> programs_below(std::uint32_t /*version*/) const { return {}; }
  /// The same for those that are connected without a key.
  virtual std::vector<std::string> plain_programs() const { return {}; }
};

/// Returns the request that a Relay carries, or else the request itself.
inline const wire::Request& carried_by(const wire::Request& request) {
  return request.has_relay() ? request.relay().request() : request;
}
/// A mount's leases, locks and open files depend on these requests.
inline bool is_renewal(const wire::Request& request) {
  return request.has_renew_leases() || request.has_assert_opens();
}
/// The reply itself, or the error that it carries.
Result<Reply> answered(Result<Reply> reply);
/// A reply that says `error`.
Reply error_reply(const Error& error);

}  // namespace chordfs
