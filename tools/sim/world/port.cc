#include "tools/sim/world/port.h"

#include <algorithm>

#include "tools/sim/world/world.h"

namespace chordfs {

void SimPort::add(std::uint64_t connection, Message message, std::size_t bytes) {
  auto found = std::ranges::find(connections_, connection, &Connection::id);
  if (found == connections_.end()) found = connections_.insert(found, {connection});
  found->queue.emplace_back(message, bytes);
  if (!is_busy_) take_turn();
}

void SimPort::take_turn() {
  constexpr std::uint64_t kPacketBytes = 1500, kTurnsPerSecond = 100;
  std::erase_if(connections_, [](const Connection& one) { return one.queue.empty(); });
  is_busy_ = !connections_.empty();
  if (!is_busy_) return;
  auto& left = connections_.front().queue.front().second;
  const auto bytes = rate_ == 0 ? left : std::min(left, std::max(kPacketBytes, rate_ / kTurnsPerSecond));
  left -= bytes;
  bytes_passed_ += bytes;
  world_.after(rate_ == 0 ? 0s : Duration(Duration(1s) * bytes / rate_), [this] {
    connections_.splice(connections_.end(), connections_, connections_.begin());
    if (auto& queue = connections_.back().queue; !queue.empty() && queue.front().second == 0) {
      const auto message = queue.front().first;
      queue.pop_front();
      passed_(message);
    }
    take_turn();
  });
}

std::optional<SimPort::Message> SimPort::find(const std::function<bool(Message)>& wanted) const {
  for (const auto& connection : connections_)
    for (const auto& [message, left] : connection.queue)
      if (wanted(message)) return message;
  return std::nullopt;
}

void SimPort::remove(Message message) {
  for (auto& connection : connections_)
    std::erase_if(connection.queue, [&](const auto& one) { return one.first == message; });
}

}  // namespace chordfs
