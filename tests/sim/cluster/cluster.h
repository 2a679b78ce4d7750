#pragma once
// A Cluster is a simulated ring without mounts, and a machine from which commands are run.

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <spdlog/spdlog.h>

#include <algorithm>

#include "daemon/arc/keys.h"
#include "proto/base/tunable.h"
#include "proto/client/position.h"
#include "proto/client/whole_ring.h"
#include "proto/overview/health.h"
#include "proto/overview/recovery.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {

/// Returns the message with further fields, which are given in protobuf's text format.
template <class Message = wire::Request>
Message with_fields(const std::string& text, Message message = {}) {
  EXPECT_TRUE(google::protobuf::TextFormat::MergeFromString(text, &message)) << text;
  return message;
}

/// These tunables have their least values while it lives.
class LeastSizes {
 public:
  explicit LeastSizes(std::initializer_list<std::string_view> names) : names_(names) { tune(&Tunable::least); }
  ~LeastSizes() { tune(&Tunable::usual); }

 private:
  void tune(std::uint64_t Tunable::* size) const {
    for (const auto* one = Tunable::first; one != nullptr; one = one->next)
      if (names_.contains(one->name)) one->set(one->*size);
  }
  std::set<std::string_view> names_;
};

struct Cluster {
  using Index = RingWorld::Index;

  struct Command : Program {
    Command(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via)
        : client(runtime, transport, via) {}
    awaitable<void> stop() override { return client.stop(); }
    RingClient client;
  };

  explicit Cluster(Index nodes, RingWorldOptions options = {.arc_bits = 0}) : ring(std::move(options)) {
    spdlog::set_level(spdlog::level::off);
    ring.found();
    while (ring.node_count() < nodes) ring.add_node({0});
    EXPECT_EQ(ring.settle(60s), "");
    wait(5s);
    order = ring.holders(0);
    for (Index node = 0; node < nodes; ++node) {
      if (std::ranges::count(order, node) == 0) order.push_back(node);
      peers.push_back(ring.node(node)->self());
    }
    console.start();
  }

  void wait(Duration time) { world.run_for(time); }
  /// Advances the time while all nodes are suspended, which is cheaper than simulating it.
  void suspend(Duration time) {
    std::ranges::for_each(ring.members(), &SimHost::pause);
    wait(time);
    std::ranges::for_each(ring.members(), &SimHost::resume);
  }
  void power_off_all() {
    for (auto* host : ring.members())
      if (host->alive()) host->power_off();
    wait(1ms);
  }
  void reboot(const std::vector<Index>& nodes) {
    for (const auto node : nodes)
      if (ring.host(node).alive()) ring.host(node).power_off();
    wait(1ms);
    for (const auto node : nodes) ring.restart(node);
    wait(8s);
  }
  void isolate(Index node) { world.network().partition({{&ring.host(node)}}); }
  void refuse(std::function<bool(const wire::Request&)> is_refused) {
    world.network().options().refuse = [is_refused = std::move(is_refused)](const SimHost&, const Request& request) {
      return is_refused && is_refused(request.header) ? Error{Errc::busy, "refused"} : Result<void>();
    };
  }
  void drain(Index node) { world.run(const_cast<Node*>(ring.node(node))->drain()); }

  void restart_console() {
    console.crash();
    wait(1us);
    console.start();
  }
  /// Starts a new command, and ends the one before.
  RingClient& client() {
    restart_console();
    auto& fresh = console.program_as<Command>().client;
    EXPECT_TRUE(world.run(fresh.connect()));
    return fresh;
  }
  Result<Reply> call(Index node, const wire::Request& header, Sender sender = {.role = Role::node}) {
    console.set_sender(std::move(sender));
    auto reply = answered(world.run(console.transport().call(at(node), {.header = header}, 30s)));
    console.set_sender({.role = Role::node});
    return reply;
  }
  Health health() { return world.run(look_at_health(client())).value(); }
  wire::Status status(Index node) {
    wire::Request request;
    request.mutable_status()->set_placement(true);
    return call(node, request).value().header.status();
  }
  /// Counts the node's recent warnings and notices that have these words.
  std::ptrdiff_t log_lines(Index node, std::string_view words) {
    return std::ranges::count_if(status(node).work().news(),
                                 [&](const auto& line) { return line.text().contains(words); });
  }
  void forget(Index lost, bool fence = false) {
    wire::Request request;
    request.mutable_forget_node()->set_node(peers[lost].node());
    request.mutable_forget_node()->set_fence(fence);
    for (const auto node : ring.serving_nodes()) EXPECT_TRUE(call(node, request));
  }

  void configure(const std::string& fields) {
    EXPECT_TRUE(world.run(change_settings(client(), [&](wire::RingSettings& settings) {
      settings = with_fields(fields, settings);
      return Result<void>();
    })));
  }
  /// Commits an entry that adds a record to arc 0.
  Errc log_event() {
    return world.run(client().operate(0, with_fields<wire::Operation>("keys { event: 'anything' }"))).code();
  }
  /// Does what `chordfs recover --yes` does.
  Errc give_up(const std::set<Endpoint>& lost) {
    const auto recovery = world.run(look_for_recovery(client(), lost)).value();
    return world.run(carry_out(client(), recovery, lost, [](std::size_t) {})).code();
  }

  /// Returns what the node stores of arc 0 under this kind of key.
  std::map<std::string, std::string> records(Index node, char kind = 'a') {
    std::map<std::string, std::string> found;
    ring.disk(node).visible()->scan(keys::of_arc(kind, 0), keys::end_of_arc(kind, 0),
                                    [&](std::string_view key, std::string_view value) {
                                      return found.emplace(key.substr(keys::kPrefixBytes), value).second;
                                    });
    return found;
  }
  Arcs& arcs(Index node) { return *const_cast<Arcs*>(ring.node(node)->arcs()); }
  const Raft& raft(Index node) { return *arcs(node).find(0)->raft; }
  Endpoint at(Index node) { return ring.host(node).endpoint(); }
  /// These four describe arc 0.
  Index leader() {
    const auto is_led = [&] { return ring.leader_of(0) != nullptr; };
    if (!is_led() && !world.run_until(is_led, 20s)) throw World::TimedOut("arc 0 has no leader");
    return ring.index_of(*ring.leader_of(0));
  }
  bool is_voter(Index node) {
    return std::ranges::any_of(raft(leader()).view().voters,
                               [&](const Replica& voter) { return voter.node.bytes() == peers[node].node(); });
  }
  wire::Roster roster() { return ring.node(leader())->roster().known(); }
  wire::Roster::Node listed(Index node) {
    const auto known = roster();
    const auto* entry = find_in_roster(known, peers[node].node());
    EXPECT_NE(entry, nullptr);
    return entry != nullptr ? *entry : wire::Roster::Node();
  }

  RingWorld ring;
  World& world = ring.world();
  SimHost& console = world.add_host({.program = [this](Runtime& runtime, Transport& transport) {
    return std::make_unique<Command>(runtime, transport, ring.endpoints());
  }});
  std::vector<Index> order;  ///< The first leader of arc 0 is followed by its other voters, and then by the rest.
  std::vector<wire::Peer> peers;
};

}  // namespace chordfs
