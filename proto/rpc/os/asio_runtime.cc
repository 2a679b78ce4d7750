#include "proto/rpc/os/asio_runtime.h"

#include <openssl/rand.h>

#include <algorithm>
#include <ctime>

#include "proto/base/check.h"
#include "proto/base/run_queue.h"

namespace chordfs {

AsioRuntime::AsioRuntime(asio::io_context& io, Suspension suspension)
    : executor_(io.get_executor()), suspension_(suspension), alarm_(io) {
  RunQueue::install(executor_);
}

Time AsioRuntime::now() const {
  timespec time{};
  clock_gettime(suspension_ == Suspension::counts ? CLOCK_BOOTTIME : CLOCK_MONOTONIC, &time);
  return Time(std::chrono::seconds(time.tv_sec) + Duration(time.tv_nsec));
}

std::int64_t AsioRuntime::wall_now() const {
  return std::chrono::duration_cast<Duration>(std::chrono::system_clock::now().time_since_epoch()).count();
}

Duration AsioRuntime::cpu_time() const {
  timespec used{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return used.tv_sec * 1s + used.tv_nsec * 1ns;
}

std::uint64_t AsioRuntime::random() {
  if (entropy_left_ == 0) {
    auto* bytes = reinterpret_cast<unsigned char*>(entropy_.data());
    CHECK(RAND_bytes(bytes, sizeof(entropy_)) == 1, "OpenSSL has no randomness");
    entropy_left_ = entropy_.size();
  }
  return std::exchange(entropy_[--entropy_left_], 0);
}

Runtime::TimerId AsioRuntime::schedule(Time when, std::move_only_function<void()> callback) {
  auto timer = timers_.add(when, std::move(callback));
  arm();
  return timer;
}

void AsioRuntime::arm() {
  // Most timers are deadlines that get cancelled. An alarm that rings too early is cheaper than moving it each time.
  if (timers_.empty() || timers_.first() >= armed_for_) return;
  armed_for_ = timers_.first();
  const auto present = now();
  alarm_.expires_after(std::max(armed_for_, present) - present);
  alarm_.async_wait([this](boost::system::error_code error) {
    if (!error) fire();
  });
}

void AsioRuntime::fire() {
  armed_for_ = Time::max();
  timers_.run_due(now());
  arm();
}

}  // namespace chordfs
