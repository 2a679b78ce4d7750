#pragma once
// The SelfCheck finds out whether this node is far slower than its peers: its link, first disk or share of a CPU. A
// slow node says so in all its messages. It then hands its arcs over, and gets requests for blocks last.
//
// The link is tested with pings of growing size while it is in use. Being busy is no fault: a link counts as at least
// as fast as its traffic, and time that this process spends working is no wait for a CPU.
//
// Owner: Node. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <array>
#include <map>

#include "daemon/node/cluster/roster_watch.h"
#include "proto/rpc/health/routing_transport.h"

namespace chordfs {

class SelfCheck {
 public:
  /// `changed` gets each new verdict.
  SelfCheck(RingClient& client, Transport& transport, const RosterWatch& roster, Endpoint self,
            std::function<Duration()> sync_time, std::function<void(bool)> changed);
  void start();
  awaitable<void> stop();

  bool is_slow() const { return is_slow_; }
  /// Adds this node's results to its reply to a ping with a payload of this size.
  void answer(wire::PingReply& reply, const wire::PingRequest& request);
  void add_work(wire::NodeWork& work) const;

 private:
  /// Rates are in bytes a second.
  struct Measured {
    Endpoint peer;
    std::uint64_t rate = 0, peers_rate = 0;
    bool is_inbound = false;  ///< The slow direction, if there is one.
  };
  struct Link {
    Duration round_trip = Duration::max();  ///< The shortest so far.
    int slow_tests = 0;                     ///< In a row.
    std::uint64_t rate = 0;
  };
  struct Sample {
    Time at{};
    Duration lag{};
    NetworkTraffic traffic;
  };
  static constexpr std::size_t kSamples = 15;

  awaitable<void> take_samples();
  Duration lag() const;
  bool is_starved() const;
  NetworkTraffic traffic_rates() const;
  awaitable<void> run();
  std::vector<Endpoint> next_peers();
  awaitable<void> test_cpu_and_disk();
  awaitable<void> test_links();
  awaitable<Result<Measured>> measure(Endpoint peer);
  awaitable<Result<std::uint64_t>> measure_one_way(Endpoint peer, bool is_inbound, Duration overhead);
  void judge_links(const std::vector<Measured>& all);
  void update_verdict();

  Runtime& runtime_;
  RingClient& client_;
  Transport& transport_;
  const RosterWatch& roster_;
  const Endpoint self_;
  const std::function<Duration()> sync_time_;
  const std::function<void(bool)> changed_;

  std::array<Sample, kSamples> samples_{};
  std::size_t sampled_ = 0, turn_ = 0;
  std::map<Endpoint, Link> links_;
  std::uint64_t best_rate_ = 0;
  bool is_asked_for_rate_ = false;
  Time tested_at_ = Time::min(), rate_dropped_at_ = Time::min(), test_at_{}, disk_sound_at_ = runtime_.now();
  int slow_rounds_ = 0, unsure_rounds_ = 0;
  wire::Slowness found_, cause_;  ///< The latest findings, and those that the verdict rests on.
  bool is_slow_ = false;
  Time found_at_ = Time::min();
  Duration hold_{};
  TaskGroup tasks_;
};

}  // namespace chordfs
