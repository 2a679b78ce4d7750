#pragma once
// A storage pod waits for other pods and for the API server for as long as it takes, and logs why.

#include <spdlog/spdlog.h>
#include <unistd.h>

#include <string>
#include <utility>

#include "proto/base/result.h"

namespace chordfs::csi {

/// Repeats the attempt until it succeeds, or fails with `invalid`, which no retry mends.
template <class Attempt>
auto until_done(Attempt attempt) {
  constexpr unsigned kRetryAfterSeconds = 2;
  for (std::string logged;; ::sleep(kRetryAfterSeconds)) {
    auto done = attempt();
    if (done || done.code() == Errc::invalid) return done;
    const auto& why = done.error().context;
    if (done.code() != Errc::stale && std::exchange(logged, why) != why) spdlog::warn("{}", why);
  }
}

}  // namespace chordfs::csi
