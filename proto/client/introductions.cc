#include "proto/client/introductions.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>

#include "proto/base/text/printable.h"
#include "proto/client/under_way.h"
#include "proto/id/id.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {

constexpr std::size_t kRingDigitsMin = 8;

struct Questions {
  std::vector<std::optional<Result<wire::RingInfo>>> answers;
  int asking = 0;
  Signal progress = {};
};

Result<wire::RingInfo> checked(const Endpoint& node, Result<Reply> called) {
  auto reply = answered(std::move(called));
  if (!reply) return {reply.code(), fmt::format("{}: {}", node.text(), reply.error().context)};
  auto& info = *reply->header.mutable_ring_info();
  if (Uuid ring; !Uuid::parse(info.ring(), ring) || info.arc_bits() > ArcMap::kBitsMax)
    return {Errc::bad_message, fmt::format("{} is not a ChordFS node, or not yet in a ring", node.text())};
  return std::move(info);
}

awaitable<void> ask(Transport& transport, std::shared_ptr<Questions> questions, std::size_t index, Endpoint node,
                    Duration patience) {
  UnderWay asking(questions->asking, questions->progress);
  Request request;
  request.header.mutable_ring_info();
  questions->answers[index] = checked(node, co_await transport.call(node, std::move(request), patience));
}

std::string brief(const wire::RingInfo& info) {
  Uuid ring;
  Uuid::parse(info.ring(), ring);
  return ring.brief();
}

}  // namespace

awaitable<std::vector<Introduction>> ask_for_rings(Runtime& runtime, Transport& transport, TaskGroup& tasks,
                                                   std::vector<Endpoint> nodes, Duration patience) {
  auto questions = std::make_shared<Questions>();
  questions->answers.resize(nodes.size());
  for (std::size_t i = 0; i < nodes.size(); ++i)
    tasks.spawn("ask for the ring", ask(transport, questions, i, nodes[i], patience));
  std::optional<Time> until;
  while (questions->asking > 0 && (!until || runtime.now() < *until)) {
    const bool one_answered = std::ranges::any_of(questions->answers, [](const auto& a) { return a && *a; });
    if (one_answered && !until) until = runtime.now() + std::min<Duration>(patience / 2, 1s);
    if (until)
      co_await questions->progress.wait_for(runtime, *until - runtime.now());
    else
      co_await questions->progress.wait();
  }
  std::vector<Introduction> all;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    const Error silent{Errc::timed_out, nodes[i].text() + ": no answer"};
    all.push_back({nodes[i], questions->answers[i].value_or(silent)});
  }
  co_return all;
}

Result<wire::RingInfo> agreed(const std::vector<Introduction>& introductions, std::string_view ring) {
  const Introduction* first = nullptr;
  Error last{Errc::unreachable, "no node address was given"};
  for (const auto& one : introductions) {
    if (!one.info) {
      if (last.code != Errc::wrong_ring) last = one.info.error();
      continue;
    }
    if (!is_ring(*one.info, ring)) {
      last = {Errc::wrong_ring,
              fmt::format("{} belongs to ring {}, not to {}: name a node of the ring that you asked for",
                          one.asked.text(), brief(*one.info), ring)};
      continue;
    }
    if (!first) {
      first = &one;
      continue;
    }
    if (one.info->ring() != first->info->ring())
      return {Errc::wrong_ring,
              fmt::format("{} belongs to ring {}, {} to ring {}: name nodes of one ring", first->asked.text(),
                          brief(*first->info), one.asked.text(), brief(*one.info))};
    const auto& self = one.info->self();
    for (const auto& other : introductions)
      if (other.info && other.info->self().node() == self.node() &&
          endpoint_of(other.info->self()) != endpoint_of(self))
        return {Errc::wrong_ring,
                fmt::format("{} and {} run from copies of one data directory, and their files have diverged: stop the "
                            "one that you do not want to keep",
                            printable(endpoint_of(other.info->self()).text()), printable(endpoint_of(self).text()))};
  }
  if (!first) return last;
  return *first->info;
}

awaitable<Result<std::vector<Endpoint>>> doors_of(std::string ring, Runtime& runtime, Transport& transport,
                                                  std::vector<Endpoint> nodes) {
  TaskGroup asks(runtime);
  const auto introductions = co_await ask_for_rings(runtime, transport, asks, std::move(nodes));
  asks.stop();
  co_await asks.join();
  CO_TRY_VOID(agreed(introductions, ring));
  std::vector<Endpoint> doors;
  for (const auto& one : introductions)
    if (one.info && is_ring(*one.info, ring)) doors.push_back(one.asked);
  co_return doors;
}

bool is_plain(const Endpoint& at) {
  return !at.host.empty() && at.host.size() <= kHostBytesMax && std::ranges::all_of(at.host, [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           std::string_view(".:-_%").contains(c);
  });
}

Result<std::string> parse_ring(std::string_view text) {
  std::string ring(text);
  for (char& c : ring)
    if (c >= 'A' && c <= 'F') c = static_cast<char>(c - 'A' + 'a');
  const bool digits =
      std::ranges::all_of(ring, [](char c) { return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'); });
  if (!digits || ring.size() < kRingDigitsMin || ring.size() > 2 * Uuid::kBytes)
    return {Errc::invalid,
            fmt::format("'{}' is not a ring ID: give the 8 digits that `chordfs ring` shows, as in fd5045a9", text)};
  return ring;
}

bool is_ring(const wire::RingInfo& info, std::string_view ring) {
  Uuid known;
  return ring.empty() || (Uuid::parse(info.ring(), known) && known.hex().starts_with(ring));
}

}  // namespace chordfs
