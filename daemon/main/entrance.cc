#include "daemon/main/entrance.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/base/text/words.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {

std::string brief(const wire::RingInfo& info) {
  Uuid ring;
  Uuid::parse(info.ring(), ring);
  return ring.brief();
}

/// One of the earlier ring's nodes that is in it now.
std::optional<Endpoint> living(const Uuid& ring, const std::vector<Introduction>& earlier) {
  for (const auto& one : earlier)
    if (one.info && one.info->ring() == ring.bytes()) return one.asked;
  return std::nullopt;
}

std::string story(const Wishes& wishes, const Noted& before) {
  const auto ring = before.served.ring.brief();
  if (before.served.left) return fmt::format("this node has left ring {}.", ring);
  auto text = fmt::format("ring {} was served from {} (last seen {}), ", ring, wishes.data, before.at);
  if (before.not_mounted.empty()) return text + "but that directory is empty now: is its disk mounted?";
  return text + fmt::format("but its disk is not mounted at {}: mount it.", before.not_mounted);
}

/// Says how to start the node again with one more option. A flag has no value.
std::string start_with(const Wishes& wishes, std::string_view option, const std::string& value = {}) {
  if (wishes.service_file.empty())
    return fmt::format("run `{} --{}{}`", wishes.command, option, value.empty() ? "" : " " + shell_word(value));
  return fmt::format("set `{} = {}` in {} and run `systemctl restart chordfs-node`", option,
                     value.empty() ? "true" : '"' + value + '"', wishes.service_file);
}

Error will_not_found(const Wishes& wishes, const Noted& before, const std::optional<Endpoint>& alive) {
  auto text = story(wishes, before);
  if (alive)
    text += fmt::format(" That ring is still running: to join it as a new node, {}.",
                        start_with(wishes, "peer", alive->text()));
  return {Errc::not_permitted, text + " To create a new, empty ring, " + start_with(wishes, "new-ring")};
}

Result<std::vector<Endpoint>> join(const Wishes& wishes, const std::optional<Noted>& before, const Answers& answers) {
  if (before && !before->served.left && !before->not_mounted.empty())
    return {Errc::not_permitted, story(wishes, *before) + " Or name another directory with --data"};
  auto named = agreed(answers.named, wishes.ring);
  if (named.code() == Errc::wrong_ring) return named.error();
  if (!named) {
    // The same command has led into that ring before: another of its nodes will do.
    if (before && before->served.ring.hex().starts_with(wishes.ring))
      if (auto alive = living(before->served.ring, answers.earlier)) return std::vector{*alive};
    // Whoever comes to listen there in the next moment may belong to any ring.
    if (!wishes.ring.empty())
      return {Errc::unreachable,
              fmt::format("no node of ring {} answers at {}: check the address, and that the node is running",
                          wishes.ring, wishes.peer->text())};
    return std::vector{*wishes.peer};
  }
  if (!before) return std::vector{*wishes.peer};
  if (named->ring() != before->served.ring.bytes() && !before->served.left && wishes.ring.empty())
    return {Errc::not_permitted,
            fmt::format("{} {} belongs to another ring, {}: to join that one, {}", story(wishes, *before),
                        wishes.peer->text(), brief(*named), start_with(wishes, "ring", brief(*named)))};
  return std::vector{*wishes.peer};
}

}  // namespace

Noted left_before(const wire::RingInfo& left) {
  Noted before;
  before.served.left = true;
  Uuid::parse(left.ring(), before.served.ring);
  for (const auto& peer : left.peers())
    if (auto at = endpoint_of(peer); is_plain(at)) before.served.peers.push_back(std::move(at));
  return before;
}

Result<void> may_come_back(const Wishes& wishes, const wire::RingInfo& ring) {
  if (wishes.new_ring)
    return {
        Errc::not_permitted,
        fmt::format("{} holds files of ring {}: omit --new-ring to serve them, or name an empty directory with --data",
                    wishes.data, brief(ring))};
  if (!is_ring(ring, wishes.ring))
    return {Errc::wrong_ring, fmt::format("{} belongs to ring {}, not to {}: is the right disk mounted there?",
                                          wishes.data, brief(ring), wishes.ring)};
  return {};
}

Result<std::vector<Endpoint>> way_in(const Wishes& wishes, const std::optional<Noted>& before, const Answers& answers) {
  if (wishes.new_ring) return std::vector<Endpoint>();
  if (wishes.peer) return join(wishes, before, answers);
  if (before) return will_not_found(wishes, *before, living(before->served.ring, answers.earlier));
  if (!wishes.ring.empty())
    return {Errc::not_permitted, fmt::format("{} is empty, so it holds no data of ring {}: is its disk mounted? To "
                                             "join that ring through one of its nodes, {}",
                                             wishes.data, wishes.ring, start_with(wishes, "peer", "HOST:PORT"))};
  return std::vector<Endpoint>();
}

awaitable<Result<std::vector<Endpoint>>> find_way_in(Runtime& runtime, Transport& transport, Wishes wishes,
                                                     std::optional<Noted> before) {
  Answers answers;
  // Without either, a PEER is asked when it is joined through, and whatever ring it is in is right.
  if (!wishes.new_ring && (before || !wishes.ring.empty())) {
    TaskGroup asks(runtime);
    if (wishes.peer) answers.named = co_await ask_for_rings(runtime, transport, asks, {*wishes.peer});
    if (before) answers.earlier = co_await ask_for_rings(runtime, transport, asks, before->served.peers);
    asks.stop();
    co_await asks.join();
  }
  co_return way_in(wishes, before, answers);
}

}  // namespace chordfs
