#pragma once

#include "proto/base/runtime.h"
#include "proto/id/id.h"

namespace chordfs {

inline Uuid random_uuid(Runtime& runtime) {
  // Arguments are evaluated in no fixed order, and a simulation must be the same with every compiler.
  const auto high = runtime.random();
  return {high, runtime.random()};
}

}  // namespace chordfs
