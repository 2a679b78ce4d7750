#pragma once
// A ScriptedArc is the client of a ring of one arc, whose answers to queries a test makes up.

#include <functional>

#include "tests/local_client.h"

namespace chordfs {

struct OneLocalArc {
  LocalRing local{ArcMap(0)};
};

struct ScriptedArc final : OneLocalArc, LocalClient {
  explicit ScriptedArc(Runtime& clock) : LocalClient(clock, local) {}
  awaitable<Result<wire::QueryAnswer>> look(ArcNumber, wire::Query query) override {
    co_await runtime().sleep(1ms);
    wire::QueryAnswer answer;
    script(query, answer);
    co_return answer;
  }

  std::function<void(const wire::Query&, wire::QueryAnswer&)> script = [](const auto&, auto&) {};
};

}  // namespace chordfs
