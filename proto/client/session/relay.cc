#include "proto/client/session/relay.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/client/session/safety_timeouts.h"

namespace chordfs {

namespace {
constexpr std::size_t kRelaysTriedMax = 3;
static_assert(kClientCallTimeout < kRelayAfter, "an unreachable leader is known as silent before a relay is chosen");

Error renewal_cancelled() {
  return {Errc::cancelled, "the program is stopping"};
}

awaitable<void> renew_directly(Router& router, Request request, OneShot<Result<Reply>> answer) {
  const AtEnd cancelled([&] { answer.set(renewal_cancelled()); });
  const auto arc = request.header.assert_opens().arc();
  answer.set(co_await router.call_arc(arc, std::move(request), kSessionRenewEvery));
}

awaitable<void> renew_by_relay(Router& router, Request request, OneShot<Result<Reply>> answer) {
  request.header.mutable_assert_opens()->set_relay(true);
  auto nodes = router.peers();
  std::erase_if(nodes, [&](const Endpoint& node) { return router.is_silent(node); });
  if (nodes.empty()) co_return;
  const auto first = router.runtime().below(nodes.size());
  for (std::size_t i = 0; i < std::min(nodes.size(), kRelaysTriedMax); ++i) {
    auto reply = answered(co_await router.call(nodes[(first + i) % nodes.size()], request, kRelayAfter));
    // The arc does not answer that node either.
    if (reply.code() == Errc::unavailable) co_return;
    // Nodes before version 0.5 answer not_owner.
    if (!reply) continue;
    REACHED("renewal is relayed");
    answer.set(std::move(reply));
    co_return;
  }
}
}  // namespace

awaitable<Result<Reply>> send_renewal(Router& router, TaskGroup& tasks, Request request) {
  if (tasks.stopping()) co_return renewal_cancelled();
  const OneShot<Result<Reply>> answer;
  tasks.spawn("send a renewal", renew_directly(router, request, answer));
  if (auto reply = co_await answer.wait_for(router.runtime(), kRelayAfter)) co_return *std::move(reply);
  tasks.spawn("relay a renewal", renew_by_relay(router, std::move(request), answer));
  co_return co_await answer.wait();
}

}  // namespace chordfs
