#include "proto/rpc/tcp/local_drops.h"

#include "proto/rpc/tcp/send_queue.h"

namespace chordfs {

namespace {
constexpr Duration kRetryDropEvery = 100ms;
}

awaitable<void> retry_local_drops(Runtime& runtime, std::weak_ptr<Link> link, int socket) {
  for (;; co_await runtime.sleep(kRetryDropEvery)) {
    const auto open = link.lock();
    if (!open || open->closed()) co_return;
    const auto queue = send_queue_of(socket);
    if (queue.is_held_locally) push_send_queue(socket);
    if (queue.unacknowledged == 0 && open->queued_bytes() == 0) co_await open->progress().wait();
  }
}

}  // namespace chordfs
