#include "daemon/main/twins.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <set>

#include "proto/base/text/printable.h"
#include "proto/client/lookup.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {

constexpr Duration kTwinCheckEvery = 3s;
constexpr Duration kLookFor = 500ms;
constexpr Duration kStatusFor = 2s;
/// After so many looks in a row the other one is not about to end by itself.
constexpr int kLooksMax = 4;
constexpr std::size_t kThroughMax = 3;

std::size_t others_of(const Node& node) {
  std::set<Uuid> others;
  for (const auto& view : node.ring()->members())
    for (const auto& successor : view.successors)
      if (successor.node.bytes() != node.self().node()) others.insert(successor.node);
  return others.size();
}

}  // namespace

Verdict decide(const TwinFacts& self, const std::vector<Endpoint>& served_at, const TwinFacts& twin, int looks) {
  if (self.others != twin.others) return self.others > twin.others ? Verdict::stay : Verdict::yield;
  if (std::ranges::find(served_at, twin.at) != served_at.end()) return Verdict::yield;
  if (looks < kLooksMax) return Verdict::wait;
  return self.at < twin.at ? Verdict::stay : Verdict::yield;
}

Twins::Twins(Runtime& runtime, Transport& transport, Uuid node, Endpoint self, std::vector<Endpoint> served_at)
    : runtime_(runtime),
      transport_(transport),
      node_(node),
      self_(std::move(self)),
      served_at_(std::move(served_at)),
      asks_(runtime) {
  std::erase(served_at_, self_);
}

std::vector<Endpoint> Twins::addresses() const {
  std::vector<Endpoint> all{self_};
  for (const auto& at : served_at_)
    if (all.size() < kServedAtMax) all.push_back(at);
  return all;
}

awaitable<std::optional<Endpoint>> Twins::look(Uuid ring, std::vector<Endpoint> named, std::vector<Endpoint> peers) {
  auto suspects = served_at_;
  suspects.insert(suspects.end(), named.begin(), named.end());
  if (!peers.empty()) {
    Lookup lookup(runtime_, transport_, asks_, {.ring = ring, .timeout = kLookFor, .until = runtime_.now() + kLookFor},
                  position_id(node_, 0));
    lookup.candidates().exclude(self_);
    for (std::size_t i = 0; i < std::min(peers.size(), kThroughMax); ++i) lookup.candidates().offer(peers[i]);
    if (auto found = co_await lookup.run())
      for (const auto& position : *found)
        if (position.node == node_) suspects.push_back(position.at);
  }
  std::ranges::sort(suspects);
  suspects.erase(std::ranges::unique(suspects).begin(), suspects.end());
  std::erase(suspects, self_);
  if (suspects.empty()) co_return std::nullopt;
  const auto answers = co_await ask_for_rings(runtime_, transport_, asks_, std::move(suspects), kLookFor);
  for (const auto& one : answers) {
    if (!one.info || one.info->self().node() != node_.bytes()) continue;
    // One that says that it listens where this node does is this node, under another name of the machine.
    if (auto at = endpoint_of(one.info->self()); at != self_) co_return at;
  }
  co_return std::nullopt;
}

awaitable<std::size_t> Twins::others_at(Uuid ring, Endpoint twin) {
  Request request;
  request.header.set_ring(ring.bytes());
  request.header.mutable_status()->set_from_arc(0);
  auto called = co_await transport_.call(std::move(twin), std::move(request), kStatusFor);
  auto reply = answered(std::move(called));
  std::set<std::string> others;
  if (reply)
    for (const auto& position : reply->header.status().positions())
      for (const auto& successor : position.successors())
        if (successor.peer().node() != node_.bytes()) others.insert(successor.peer().node());
  co_return others.size();
}

awaitable<Error> Twins::watch(const Node& node) {
  for (int looks = 0;;) {
    co_await runtime_.sleep(runtime_.jitter(kTwinCheckEvery));
    std::vector<Endpoint> through;
    if (const auto peers = node.ring()->known_peers(); !peers.empty())
      through.push_back(endpoint_of(peers[runtime_.below(peers.size())]));
    auto twin = co_await look(node.ring_id(), {}, std::move(through));
    if (!twin) {
      looks = 0;
      continue;
    }
    const auto others = co_await others_at(node.ring_id(), *twin);
    const TwinFacts other{*twin, others};
    const auto verdict = decide({self_, others_of(node)}, served_at_, other, ++looks);
    const auto what = fmt::format("{} runs with the same identity, from a copy of this node's data directory",
                                  printable(twin->text()));
    if (verdict == Verdict::yield)
      co_return Error{
          Errc::not_permitted,
          what + ": only one of them may run, so this one exits. To run this one instead, stop the other first"};
    if (looks == 1) spdlog::error("{}: that node must stop, because its data has diverged from this ring's", what);
  }
}

awaitable<void> Twins::stop() {
  asks_.stop();
  co_await asks_.join();
}

}  // namespace chordfs
