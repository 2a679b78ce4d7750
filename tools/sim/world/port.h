#pragma once
// A SimPort is one direction of a host's link, with a bandwidth. Each connection has a queue, and they take turns, as
// TCP's do on a full link. Owner: SimNetwork. Thread: the world's.

#include <deque>
#include <functional>
#include <list>
#include <optional>

#include "proto/base/clock.h"

namespace chordfs {

class World;

class SimPort {
 public:
  using Message = std::uint32_t;
  /// `passed` gets each message whose last byte has passed.
  SimPort(World& world, std::function<void(Message)> passed) : world_(world), passed_(std::move(passed)) {}

  /// 0 lifts the limit.
  void set_rate(std::uint64_t bytes_per_second) { rate_ = bytes_per_second; }
  bool is_limited() const { return rate_ != 0; }
  void add(std::uint64_t connection, Message message, std::size_t bytes);
  std::optional<Message> find(const std::function<bool(Message)>& wanted) const;
  void remove(Message message);
  std::uint64_t bytes_passed() const { return bytes_passed_; }

 private:
  struct Connection {
    std::uint64_t id = 0;
    std::deque<std::pair<Message, std::size_t>> queue = {};  ///< Each message has so many bytes left.
  };
  void take_turn();

  World& world_;
  const std::function<void(Message)> passed_;
  std::uint64_t rate_ = 0, bytes_passed_ = 0;
  std::list<Connection> connections_;
  bool is_busy_ = false;
};

}  // namespace chordfs
