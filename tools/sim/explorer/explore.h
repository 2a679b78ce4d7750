#pragma once
// Exhaustive exploration of a protocol in a small world: every order of every step, breadth first, so that what it
// finds is a shortest history.
//
// Of rings over a small identifier space, two protocols are explored by the same code: the one that was published (ToN
// 2003, with the list maintenance of PODC 2002), which must fail, and ours, which must not. That shows that the checker
// finds mistakes (C21). Steps are atomic, and nodes read each other's state instead of sending messages, as in Zave's
// model. If one of our operations takes several steps, what it remembers between them is part of the state, and the
// invariant counts the successor lists that it holds (C6). Limits: identifiers 0…7, kExploredListLength.
//
// Of one arc whose members change (explore_members.cc): with messages, disks, crashes.
//
// Pure, one thread. Errors: in the report. Limits: memory grows with the states reached, about 150 bytes each.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proto/state/defects.h"

namespace chordfs {

/// How many entries a successor list has in the rings that are explored (r in the papers).
inline constexpr int kExploredListLength = 2;

class Explored {
 public:
  /// One byte string for each state; equal states have equal strings.
  using State = std::string;
  struct Step {
    std::string name;     ///< "stabilize 2"
    bool repair = false;  ///< Not a join, not a failure.
    State next;
  };

  virtual ~Explored() = default;
  /// Where to begin.
  virtual std::vector<State> starts() const = 0;
  virtual std::vector<Step> steps(const State& state) const = 0;
  /// What must hold and does not; empty if all is well.
  virtual std::string broken(const State& state) const = 0;
  /// True for a state that repair should lead to.
  virtual bool right(const State& state) const = 0;
  virtual std::string text(const State& state) const = 0;
};

class ExploredProtocol : public Explored {
 public:
  /// A ring of one, identifier 0, as create() makes it.
  virtual State alone() const = 0;
  /// The ideal ring of these.
  virtual State ideal(const std::vector<int>& members) const = 0;
  /// alone(), and the ideal ring of 0, 1, 2.
  std::vector<State> starts() const override;
  /// The state after a step that a person names in the published protocol's words: "join 1", "stabilize 0", "fail 1",
  /// "update 0", "reconcile 2". If this protocol has other operations, the one that does the same runs to its end. A
  /// node fails even where the theorem forbids it. Nothing if no such step is possible now.
  virtual std::optional<State> act(const State& state, std::string_view words) const = 0;
};

/// `alive_check`: with the correction that is usually made first: no node adopts a pointer without asking whether its
/// target lives.
std::unique_ptr<ExploredProtocol> published_protocol(int ids, bool alive_check);
/// Every decision is taken by daemon/ring/ring_state.h itself.
std::unique_ptr<ExploredProtocol> our_protocol(int ids);

/// One arc on three or four nodes that changes its members, every decision taken by Raft and next_step(). What happens
/// and what must hold: explore_members.cc.
std::unique_ptr<Explored> arc_members(int nodes);
/// Planted mistakes that it finds, and with how many nodes.
struct FoundInMembers {
  Defect defect;
  int nodes;
};
std::span<const FoundInMembers> found_in_members();

/// A history that breaks the published protocol for good (daemon/ring/DESIGN.md), found by exploring it; four
/// identifiers.
struct BreakingHistory {
  std::string_view name;
  bool alive_check;  ///< Against the protocol with the check that adopted pointers live.
  bool from_ideal;   ///< Begins with the ideal ring of 0, 1, 2; else with 0 alone.
  std::vector<std::string_view> words;
};
const std::vector<BreakingHistory>& breaking_histories();

/// Everything that repair alone can make of a state.
struct Repairs {
  std::size_t states = 0;
  std::size_t hopeless = 0;  ///< Of these, those from which no repair leads to the right ring.
  /// What is broken stays broken, whatever repair does.
  bool permanent() const { return hopeless == states; }
};
Repairs exhaust_repairs(const Explored& protocol, const Explored::State& from);

struct ExploreOptions {
  std::vector<Explored::State> starts;
  std::size_t states_max = 1'000'000;
  /// Go on where something is broken that repair can still mend: the published protocol claims no more.
  bool forgive_repairable = false;
  /// If all states are expanded: count those from which no repair leads to the right ring.
  bool count_hopeless = false;
  std::function<void(std::size_t reached, std::size_t expanded)> progress = {};
};

struct ExploreReport {
  std::size_t reached = 0, expanded = 0;
  std::uint64_t steps = 0;
  bool complete = false;
  std::size_t forgiven = 0;
  std::size_t hopeless = 0;
  /// The first state that is broken (for good): what is wrong, the steps that lead there, and the state itself.
  std::string broken;
  std::vector<std::string> history;
  std::string state;
};
ExploreReport explore(const Explored& protocol, const ExploreOptions& options);

}  // namespace chordfs
