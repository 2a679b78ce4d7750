#pragma once
// RecoverProgram is the command `chordfs recover`, repeated until the survivors are ready for it. Thread: the world's.

#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "proto/client/whole_ring.h"
#include "proto/overview/recovery.h"
#include "tools/sim/world/host.h"

namespace chordfs::failover {

class RecoverProgram final : public Program {
 public:
  RecoverProgram(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via, std::set<Endpoint> lost,
                 std::optional<Result<void>>& outcome)
      : client_(runtime, transport, via), lost_(std::move(lost)), outcome_(outcome) {}

  awaitable<void> run() override {
    constexpr int kAttempts = 60;
    auto done = co_await attempt();
    for (int tried = 1; !done && tried < kAttempts; ++tried) {
      co_await client_.runtime().sleep(1s);
      done = co_await attempt();
    }
    outcome_ = done;
  }
  awaitable<void> stop() override { return client_.stop(); }

 private:
  awaitable<Result<void>> attempt() {
    CO_TRY_VOID(co_await client_.connect());
    CO_TRY(const auto recovery, co_await look_for_recovery(client_, lost_));
    if (recovery.steps.empty() && !has_begun_) co_return Error{Errc::invalid, "no arc needs a recovery"};
    has_begun_ = true;
    CO_TRY_VOID(co_await carry_out(client_, recovery, lost_, [](std::size_t) {}));
    // The administrator does not run `chordfs verify`, or has run it already. Neither may matter.
    if (client_.runtime().below(2) == 0) co_return co_await ask_for_verify(client_);
    co_return Result<void>();
  }

  RingClient client_;
  const std::set<Endpoint> lost_;
  std::optional<Result<void>>& outcome_;
  bool has_begun_ = false;
};

}  // namespace chordfs::failover
