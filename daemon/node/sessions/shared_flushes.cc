#include "daemon/node/sessions/shared_flushes.h"

#include <algorithm>

#include "proto/wire/settings.h"

namespace chordfs {

awaitable<Result<Recalled>> SharedFlushes::wait(std::uint64_t id, Time known_from, RecallDeadline deadline,
                                                Duration within) {
  const auto* earlier = flushes_.find(id);
  auto flush = earlier != nullptr ? *earlier : nullptr;
  if (!flush || flush->begins < known_from) {
    flush = std::make_shared<Flush>();
    flush->begins = std::max(runtime_.now(), known_from);
    flushes_.put(id, flush);
    tasks_.spawn("have mounts write back", run(flush, deadline));
  }
  if (!flush->outcome) co_await flush->ended.wait_for(runtime_, within);
  if (!flush->outcome) co_return Error{Errc::busy, "mounts are still writing back their changes"};
  co_return *flush->outcome;
}

awaitable<void> SharedFlushes::run(std::shared_ptr<Flush> flush, RecallDeadline deadline) {
  if (flush->begins > runtime_.now()) co_await runtime_.sleep(flush->begins - runtime_.now());
  flush->outcome = co_await leases_.recall_from_all(leases_.holders(deadline.silence), RecallKind::all_dirty, deadline,
                                                    runtime_.now() + kSnapshotWithin);
  flush->ended.notify_all();
}

}  // namespace chordfs
