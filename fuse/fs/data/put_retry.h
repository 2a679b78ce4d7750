#pragma once
// A PutRetry decides how the upload or copy of one block goes on after a failure. If the block's holders are full or
// down, or their disks have failed, those of another identifier may take it. A deleted identifier is refused for good.
//
// Owner: the coroutine that stores the block. Thread: the Runtime's.

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <optional>
#include <string>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/activity.h"
#include "proto/base/reached.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class PutRetry {
 public:
  PutRetry(Client& client, Ino ino) : client_(client), ino_(ino), begun_(client.runtime().now()) {}
  ~PutRetry() {
    if (is_waiting_) client_.end_wait_for_holders();
  }
  PutRetry(const PutRetry&) = delete;

  /// Returns the identifier for the next attempt, or nothing if the error is final. It suspends only before it returns
  /// `block` itself.
  awaitable<std::optional<std::string>> next(std::string block, ClassNumber storage_class, Errc code) {
    if (auto other = better_identifier(block, storage_class, code)) co_return other;
    if (code != Errc::unavailable || client_.timeout() == 0s) co_return std::nullopt;
    // The holders have refused the block before the timeout, and no better ones are known. That is an outage.
    auto& runtime = client_.runtime();
    const auto state = co_await asio::this_coro::cancellation_state;
    if (runtime.now() >= task_begun(runtime, state).value_or(begun_) + client_.timeout()) co_return std::nullopt;
    if (!std::exchange(is_waiting_, true)) client_.begin_wait_for_holders();
    const auto waiting = waits_for(runtime, state, [] { return "the holders of a block"; });
    co_await runtime.sleep(runtime.jitter(kPause));
    // Each pause allows one more identifier.
    tried_ = std::min(tried_, kIdentifiersTried - 1);
    co_return block;
  }

 private:
  static constexpr int kIdentifiersTried = 8;
  static constexpr Duration kPause = 500ms;

  std::optional<std::string> better_identifier(const std::string& block, ClassNumber storage_class, Errc code) {
    const bool is_deleted = code == Errc::stale;
    if ((!is_deleted && code != Errc::disk_full && code != Errc::unavailable) || tried_ == kIdentifiersTried ||
        !client_.may_name(block))
      return std::nullopt;
    auto other = client_.new_block(ino_, storage_class);
    if (!is_deleted && storage_class == class_of_block(block) &&
        client_.placement_cost(other) >= client_.placement_cost(block))
      return std::nullopt;
    REACHED("put tries another identifier");
    ++tried_;
    return other;
  }

  Client& client_;
  const Ino ino_;
  const Time begun_;
  int tried_ = 1;
  bool is_waiting_ = false;
};

}  // namespace chordfs::fs
