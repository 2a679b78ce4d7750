#include "proto/snapshots/ring_time.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "proto/base/at_once.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

awaitable<Result<RingTime>> ring_time(RingClient& client) {
  constexpr Duration kClockTimeout = 1s;
  auto& runtime = client.runtime();
  Request request;
  request.header.mutable_arc_view()->set_arc(0);
  CO_TRY(const auto view, answered(co_await client.call_arc(0, std::move(request))));
  auto members = view.header.arc_view().view().voters();
  members.MergeFrom(view.header.arc_view().view().learners());

  std::vector<std::int64_t> offsets;
  const auto count = static_cast<std::size_t>(members.size());
  CO_TRY_VOID(co_await at_once(runtime, count, count, [&](std::size_t i) -> awaitable<Result<void>> {
    Request status;
    status.header.mutable_status()->set_from_arc(client.arcs().count());
    const auto sent = runtime.now();
    const auto reply = answered(
        co_await client.call(endpoint_of(members[static_cast<int>(i)].peer()), std::move(status), kClockTimeout));
    const auto theirs = reply ? reply->header.status().clock() : 0, own = runtime.wall_now();
    // The node has read its clock at some time during the call.
    if (theirs > 0) offsets.push_back(theirs - std::clamp(theirs, own - (runtime.now() - sent).count(), own));
    co_return Result<void>();
  }));
  if (offsets.empty()) offsets.push_back(0);
  std::ranges::sort(offsets);
  const auto own = runtime.wall_now();
  co_return RingTime{.earliest = own + offsets[(offsets.size() - 1) / 2], .latest = own + offsets[offsets.size() / 2]};
}

}  // namespace chordfs
