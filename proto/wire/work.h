#pragma once
// What a program has counted, as it tells others of it (work.proto). Pure.

#include <string_view>

#include "proto/base/latencies.h"
#include "proto/wire/work.pb.h"

namespace chordfs::wire {

/// With all parts of the latencies, or with their number and sum only.
enum class Parts { all, none };
Timed to_wire(std::string_view what, const Latencies& latencies, Parts parts);

/// How long one took; 0 if there was none.
Duration mean(std::uint64_t count, std::uint64_t microseconds);

/// Adds up the counts and times of all kinds of work.
inline Timed sum_of(const google::protobuf::RepeatedPtrField<Timed>& kinds) {
  Timed sum;
  for (const auto& timed : kinds) {
    sum.set_count(sum.count() + timed.count());
    sum.set_microseconds(sum.microseconds() + timed.microseconds());
  }
  return sum;
}

}  // namespace chordfs::wire
