#pragma once
// Trash: says for how long removed files stay in the arcs led here (proto/tree/lifetime/trash.h), and removes them
// then.
//
// The trash gives way when writers need space: when one is refused, or goes on writing while much of the ring is nearly
// full. The node that sees this counts up a number that every request between nodes carries: blocks lie all over the
// ring, so every leader has to hear of it. At each step that they hear of, leaders halve the time that they keep. So
// the oldest files go first, and not many more than are needed. Each storage class has its own count, which concerns
// the classes with its tag. A shortage on all disks counts for a tag only if that is short of space too.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction. Errors stay inside: what failed is
// tried again in the next round.

#include <array>
#include <functional>
#include <map>
#include <optional>
#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "daemon/node/shared/ring_clock.h"
#include "daemon/node/shared/settings_watch.h"
#include "proto/base/lru.h"
#include "proto/wire/rpc.pb.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

class Trash final : public LeaderJob {
 public:
  struct Options {
    Duration keep{};                                       ///< Unless the ring's settings say otherwise.
    std::function<void(ClassNumber, std::uint64_t)> tell;  ///< Passes the count of shortages on to other nodes.
    std::function<bool(ClassNumber)> is_ring_nearly_full, is_short_of_space;
  };
  Trash(Runtime& runtime, Arcs& arcs, const SettingsWatch& settings, RingClock& clock, Options options,
        Propose propose);

  void start() override { tasks_.spawn("empty the trash", rounds()); }
  awaitable<void> stop() override;

  /// What was removed after this time is to stay, in some storage class at least.
  std::int64_t keep_after() const;
  /// A name has gone into the arc's trash.
  void filled(ArcNumber arc);
  /// What the arc's trash holds has to be found out anew.
  void look_at(ArcNumber arc) { unknown_.insert(arc); }
  void began_to_lead(ArcNumber arc) override { look_at(arc); }
  /// Something removed is about to make room, or to come into the trash: a writer at a full disk had better wait.
  void expect_room() { freed_at_ = runtime_.now(); }
  /// A program has written through this node, or has been refused for lack of space. `block` is empty for metadata.
  void saw_writer(ClassNumber number, bool was_refused, const std::string& block);
  /// Takes the counts of shortages that another node knows.
  void heard(const wire::Request& request);
  /// When this node last heard of one.
  Time short_at() const;
  /// When the trash last took in bytes that snapshots may hold.
  Time held_at() const { return held_at_; }
  void add_status(wire::Status& status) const;
  /// Returns what a purge would free in the arcs that this node leads.
  std::uint64_t bytes(ClassNumber number) const;

 private:
  struct ClassState {
    std::uint64_t shortages = 0;
    Time short_at = Time::min(), writer_at = Time::min();
    bool has_refused = false;
    std::int64_t given_up_to = 0;  ///< What was removed before goes because room was needed.
  };

  awaitable<void> rounds();
  void look_at_own_disks(ClassNumber number);
  void heard(ClassNumber number, std::uint64_t shortages);
  void give_way(ClassNumber to);
  /// Returns null if the arc's trash has nothing in this list.
  const wire::TrashUsage* usage_of(ArcNumber arc, ClassNumber list) const;
  Duration keep() const;
  std::int64_t keep_after(ClassNumber number) const;
  awaitable<bool> look(ArcNumber arc);
  awaitable<void> expire(ArcNumber arc, ClassNumber list);

  Runtime& runtime_;
  Arcs& arcs_;
  const SettingsWatch& settings_;
  RingClock& clock_;
  const Options options_;
  const Propose propose_;
  std::map<ArcNumber, wire::TrashUsage> filled_;
  std::set<ArcNumber> unknown_;
  std::optional<ArcNumber> looking_;
  std::array<ClassState, kClassesMax> classes_;
  static constexpr std::size_t kRefusedMax = 1024;
  Lru<std::string, bool> refused_{kRefusedMax};  ///< These blocks have found no space.
  Time freed_at_ = Time::min(), logged_at_ = Time::min(), held_at_ = Time::min();
  TaskGroup tasks_;
};

}  // namespace chordfs
