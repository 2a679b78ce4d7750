#include "proto/base/activity.h"

#include "proto/base/runtime.h"

namespace chordfs {

Activity::Activity(Runtime& runtime, const asio::cancellation_state& coroutine, Kind kind, std::string_view name)
    : on_end_(runtime.on_activity_end()),
      coroutine_(coroutine.slot()),
      kind_(kind),
      name_(name),
      begun_(runtime.now()) {
  runtime.activities().push_back(*this);
}

std::optional<Time> task_begun(Runtime& runtime, const boost::asio::cancellation_state& coroutine) {
  const auto here = waits_for(runtime, coroutine, [] { return std::string(); });
  for (const auto& activity : runtime.activities())
    if (activity.kind() != Activity::Kind::wait && activity.same_coroutine(here)) return activity.begun();
  return std::nullopt;
}

}  // namespace chordfs
