#pragma once
// A system call on a mount has no timeout, so it is made in a child process that can be left behind.
// Thread: any; blocks. Each call reaps all children of this process that have ended.

#include <chrono>
#include <climits>
#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <type_traits>

namespace chordfs::cli {

/// Returns false if the child has not filled `result` in time. The child inherits no descriptors.
bool fill_in_child(std::chrono::milliseconds timeout, std::span<std::byte> result, const std::function<void()>& fill);

/// Returns nothing after the timeout. `call` must take no lock that another thread may hold.
template <class Call, class Value = std::invoke_result_t<Call>>
std::optional<Value> call_in_child(std::chrono::milliseconds timeout, const Call& call) {
  static_assert(std::is_trivially_copyable_v<Value> && sizeof(Value) <= PIPE_BUF);
  Value value{};
  if (!fill_in_child(timeout, std::as_writable_bytes(std::span(&value, 1)), [&] { value = call(); }))
    return std::nullopt;
  return value;
}

}  // namespace chordfs::cli
