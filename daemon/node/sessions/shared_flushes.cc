#include "daemon/node/sessions/shared_flushes.h"

#include <algorithm>

namespace chordfs {

awaitable<Result<void>> SharedFlushes::wait(std::uint64_t id, ArcNumber arc, Duration within) {
  // A new leader does not know yet which mounts have dirty data.
  const auto known_from = leases_.mounts_known_from(arc);
  const auto* earlier = flushes_.find(id);
  auto flush = earlier != nullptr ? *earlier : nullptr;
  if (!flush || flush->begins < known_from) {
    flush = std::make_shared<Flush>();
    flush->begins = std::max(runtime_.now(), known_from);
    flushes_.put(id, flush);
    tasks_.spawn("have mounts write back", run(flush));
  }
  if (!flush->is_complete) co_await flush->ended.wait_for(runtime_, within);
  const auto is_complete = flush->is_complete;
  if (!is_complete) co_return Error{Errc::busy, "mounts are still writing back their changes"};
  co_return *is_complete ? Result<void>() : Error{Errc::not_supported, "a mount has not written back its changes"};
}

awaitable<void> SharedFlushes::run(std::shared_ptr<Flush> flush) {
  if (flush->begins > runtime_.now()) co_await runtime_.sleep(flush->begins - runtime_.now());
  flush->is_complete = co_await leases_.have_all_sent(runtime_.now() + kWriterFlushMax, kLeaseHold);
  flush->ended.notify_all();
}

}  // namespace chordfs
