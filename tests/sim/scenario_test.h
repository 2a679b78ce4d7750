#pragma once
// ScenarioTest runs a scenario with one seed after the other; seeds.h says with which.
// Owner, thread: GoogleTest's.

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include <string>

#include "tests/sim/seeds.h"
#include "tools/sim/scenarios/scenarios.h"

namespace chordfs {

inline std::string seed_name(const testing::TestParamInfo<std::uint64_t>& info) {
  return fmt::format("seed{}", info.param);
}

class ScenarioTest : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }

  /// What a person needs who sees it fail: what was wrong, the end of the trace, one line to paste.
  static ScenarioReport run(std::string_view name, ScenarioOptions options) {
    auto report = find_scenario(name)->run(options);
    std::string numbers;
    for (const auto& [what, number] : report.numbers) numbers += fmt::format("{} {}, ", number, what);
    fmt::print("{} seed {}: {}trace {:016x}\n", name, options.seed, numbers, report.trace_hash);
    if (report.ok()) return report;
    fmt::print("{}", report.trace);
    std::string wrong;
    for (const auto& violation : report.violations) wrong += violation + "\n";
    ADD_FAILURE() << wrong
                  << fmt::format("again: build-test/bin/chordfs-sim run {} --seed {}{} --verbose", name, options.seed,
                                 options.nodes ? fmt::format(" --nodes {}", *options.nodes) : "");
    return report;
  }
};

}  // namespace chordfs
