#pragma once
// Scenarios: what happens to a ring in the virtual world, told from a seed, and whether it bore it. The tests in
// tests/sim and the program chordfs-sim run the same ones.
// Pure as far as the caller can see: the same scenario, seed and size give the same report. Thread: the caller's; a
// scenario owns its world. Errors: in the report.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "tools/sim/rings/ring_world.h"

namespace chordfs {

struct ScenarioOptions {
  std::uint64_t seed = 1;
  std::optional<std::size_t> nodes;  ///< Default: the scenario draws it from the seed.
};

struct ScenarioReport {
  std::vector<std::string> violations;
  std::map<std::string, std::uint64_t> numbers;  ///< What was counted: "operations ok", "seconds to settle" …
  std::uint64_t trace_hash = 0;
  std::string trace;  ///< The last lines; only of a run with violations.

  bool ok() const { return violations.empty(); }
};

struct Scenario {
  std::string_view name;
  std::string_view what;
  std::function<ScenarioReport(const ScenarioOptions&)> run;
};

std::span<const Scenario> scenarios();
const Scenario* find_scenario(std::string_view name);

/// Rings of 1 to 100 nodes under joins, leaves, crashes and restarts that Zave's theorem allows.
ScenarioReport run_ring(const ScenarioOptions& options);
/// Rings of 1 to 1,000 nodes that are nothing but rings, within Zave's theorem or in any storm (chord_scenario.cc).
ScenarioReport run_chord(const ScenarioOptions& options);
// Each of these is described in its own file.
ScenarioReport run_beginnings(const ScenarioOptions& options);
ScenarioReport run_existing(const ScenarioOptions& options);
ScenarioReport run_neighbours(const ScenarioOptions& options);
ScenarioReport run_trash(const ScenarioOptions& options);
ScenarioReport run_quotas(const ScenarioOptions& options);
ScenarioReport run_snapshots(const ScenarioOptions& options);
ScenarioReport run_status(const ScenarioOptions& options);
ScenarioReport run_placement(const ScenarioOptions& options);
ScenarioReport run_coding(const ScenarioOptions& options);

/// In every other seed a handful of entries is enough for a directory to be split.
std::uint64_t entries_max(std::uint64_t seed);
/// So many nodes, settled.
void found_calmly(RingWorld& ring, std::size_t nodes);
/// What every scenario ends with.
ScenarioReport report_of(RingWorld& ring);

}  // namespace chordfs
