#include "daemon/node/shared/ring_clock.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace chordfs {

void RingClock::heard(const Uuid& node, std::int64_t clock) {
  if (clock <= 0 || (witnesses_.size() >= kWitnessesMax && !witnesses_.contains(node))) return;
  const auto now = runtime_.now();
  witnesses_[node] = {.offset = Duration(clock) - now.time_since_epoch(), .heard = now};
}

RingClock::Median RingClock::median() {
  const auto now = runtime_.now();
  const auto offset = own_offset();
  if (std::chrono::abs(offset - std::exchange(offset_, offset)) > kTolerance) steady_since_ = now;
  std::erase_if(witnesses_, [now](const auto& one) { return now - one.second.heard > kWitnessFor; });

  std::vector<std::int64_t> clocks{runtime_.wall_now()};
  for (const auto& [node, witness] : witnesses_) clocks.push_back((now.time_since_epoch() + witness.offset).count());
  std::ranges::sort(clocks);
  return {
      .early = clocks[(clocks.size() - 1) / 2], .late = clocks[clocks.size() / 2], .has_witness = !witnesses_.empty()};
}

std::int64_t RingClock::now() {
  const auto late = latest(), own = runtime_.wall_now();
  return std::chrono::abs(Duration(own - late)) > kTolerance ? late : own;
}

std::int64_t RingClock::at_least_ago(Duration age) {
  const auto middle = median();
  if (!middle.has_witness && runtime_.now() - steady_since_ < age) return 0;
  return std::max<std::int64_t>(std::min(middle.early, now()) - age.count(), 0);
}

bool RingClock::can_measure(Duration period) {
  const auto middle = median();
  if (middle.has_witness && Duration(middle.late - middle.early) <= std::max(kTolerance, period / 2)) return true;
  return runtime_.now() - steady_since_ >= period;
}

}  // namespace chordfs
