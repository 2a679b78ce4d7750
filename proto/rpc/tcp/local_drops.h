#pragma once
// Linux sends a segment that its own full device queue has dropped again every 0.5 s, and aborts the connection after
// 15 such drops, whatever TCP_USER_TIMEOUT says (tcp_send_probe0). Connections with segments in flight refill each free
// slot at once, so on a thin uplink they lock the others out, whose blocks would have to be sent anew.
// Thread: the Runtime's.

#include <memory>

#include "proto/rpc/tcp/link.h"

namespace chordfs {

/// Has the kernel retry such segments more often, until the link is closed. These attempts count toward no limit.
awaitable<void> retry_local_drops(Runtime& runtime, std::weak_ptr<Link> link, int socket);

}  // namespace chordfs
