#include "proto/rpc/stream/handshakes.h"

#include <algorithm>

namespace chordfs {

namespace {
constexpr Duration kBetween = Duration(1s) / Handshakes::kBegunASecond;
}  // namespace

Handshakes::~Handshakes() {
  if (timer_) runtime_.cancel(*timer_);
}

awaitable<bool> Handshakes::turn() {
  if (waiting_.empty() && take()) co_return true;
  const auto mine = waiting_.emplace_front();
  if (waiting_.size() > kWaitingMax) {
    waiting_.back().set(false);
    waiting_.pop_back();
  }
  if (!timer_) come_back();
  co_return co_await mine.wait();
}

bool Handshakes::take() {
  const auto freed = (runtime_.now() - counted_) / kBetween;
  counted_ += freed * kBetween;
  left_ = static_cast<int>(std::min<std::int64_t>(kBurst, left_ + freed));
  if (left_ == 0) return false;
  --left_;
  return true;
}

void Handshakes::begin_latest() {
  timer_.reset();
  // Who was cancelled meanwhile takes no turn.
  std::erase_if(waiting_, [](const auto& one) { return one.abandoned(); });
  while (!waiting_.empty() && take()) {
    waiting_.front().set(true);
    waiting_.pop_front();
  }
  if (!waiting_.empty()) come_back();
}

void Handshakes::come_back() {
  timer_ = runtime_.schedule(runtime_.now() + kBetween, [this] { begin_latest(); });
}

}  // namespace chordfs
