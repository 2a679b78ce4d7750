#pragma once
// Counts: how often a program has done what takes time, since it started, and how long others waited for its answers.
// For people who look into the program, and for tests, which hold each call of a program to its budget
// (tests/mount/commands/counts.sh): unlike times, counts are the same on a busy machine. Owner: Runtime. Thread: the
// Runtime's.

#include <cstdint>
#include <map>
#include <string_view>

#include "proto/base/latencies.h"

namespace chordfs {

class Counts {
 public:
  /// `what`: a string literal, in words for people. The first call begins at 0.
  std::uint64_t& of(std::string_view what) { return counts_[what]; }
  const std::map<std::string_view, std::uint64_t>& all() const { return counts_; }

  /// What others ask of this program: requests of a node, calls of the kernel of a mount. `kind`: lives as long as the
  /// program; letters and "_".
  Latencies& answers(std::string_view kind) { return answers_[kind]; }
  const std::map<std::string_view, Latencies>& all_answers() const { return answers_; }

 private:
  std::map<std::string_view, std::uint64_t> counts_;
  std::map<std::string_view, Latencies> answers_;
};

}  // namespace chordfs
