#include "daemon/node/cluster/identities.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/arc/arcs.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/id/random_uuid.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
/// By then the node has joined, or has failed to.
constexpr Duration kReservedFor = 60s;
/// Between so many identities the event loop goes on with other work.
constexpr std::size_t kIdentitiesAtOnce = 250;
constexpr Duration kSearchTimeMax = kAnswerWithin / 2;
/// This is enough for the searches of a hundred nodes that start together.
constexpr Duration kIdentityTimeout = 40s, kRetryAfter = 200ms;
}  // namespace

std::vector<Candidate> Identities::members_besides(const Endpoint& newcomer, const wire::Roster& roster) {
  std::erase_if(reserved_, [&](const auto& one) {
    return one.first == newcomer || one.second.until < runtime_.now() ||
           find_in_roster(roster, one.second.node.peer.node()) != nullptr;
  });
  std::vector<Candidate> members;
  for (const auto& node : roster.nodes())
    if (const auto at = endpoint_of(node.peer());
        node.state() == wire::Roster::IN && at != newcomer && !reserved_.contains(at))
      members.push_back({.peer = node.peer(), .zone = node.zone(), .host = node.host()});
  for (const auto& [at, reserved] : reserved_) members.push_back(reserved.node);
  return members;
}

awaitable<Result<Reply>> Identities::choose(wire::IdentityRequest request, wire::Roster roster,
                                            IdentitySearch::Shape shape) {
  if (std::exchange(is_searching_, true)) co_return Error{Errc::busy, "another node is joining"};
  const AtEnd searched([this] { is_searching_ = false; });
  const auto at = endpoint_of(request.at());
  const auto members = members_besides(at, roster);
  if (members.empty()) co_return Error{Errc::busy, "the list of nodes is not ready yet"};

  const auto until = runtime_.now() + kSearchTimeMax;
  Candidate newcomer{.peer = request.at(), .zone = request.zone(), .host = request.host()};
  IdentitySearch search(members, newcomer, shape);
  const auto high = runtime_.random(), low = runtime_.random();
  for (std::size_t tried = 1; tried <= identities_to_try(members.size()); ++tried) {
    search.consider({high + tried, low});
    if (tried % kIdentitiesAtOnce != 0) continue;
    if (runtime_.now() >= until) break;
    co_await runtime_.sleep(10us);
  }
  REACHED("identity is chosen for a new node");
  newcomer.peer.set_node(search.best().bytes());
  Reply reply;
  *reply.header.mutable_identity() = newcomer.peer;
  reserved_[at] = {std::move(newcomer), runtime_.now() + kReservedFor};
  co_return reply;
}

awaitable<Result<Uuid>> ask_for_identity(RingClient& client, wire::IdentityRequest request,
                                         std::function<bool()> is_interrupted) {
  Request message;
  *message.header.mutable_identity() = std::move(request);
  auto& runtime = client.runtime();
  for (const auto until = runtime.now() + kIdentityTimeout;; co_await runtime.sleep(runtime.jitter(kRetryAfter))) {
    if (is_interrupted && is_interrupted())
      co_return Error{Errc::cancelled, "the node was stopped before it had joined its ring"};
    const auto connected = client.ring().empty() ? co_await client.connect() : Result<void>();
    const auto reply = connected ? answered(co_await client.call_arc(0, message)) : connected.error();
    if (Uuid identity; reply && Uuid::parse(reply->header.identity().node(), identity)) co_return identity;
    if (reply.code() == Errc::cancelled || reply.code() == Errc::unreachable) co_return reply.error();
    // Older versions do not know the request, and other errors are those that joining will report.
    if (reply.code() != Errc::busy && reply.code() != Errc::unavailable) co_return random_uuid(runtime);
    if (runtime.now() < until) continue;
    spdlog::warn("this node takes random positions, so it may hold more or fewer arcs than others ({})",
                 reply.error().text());
    co_return random_uuid(runtime);
  }
}

}  // namespace chordfs
