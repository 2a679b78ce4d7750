#pragma once
// LiveCuts tells whether a snapshot still exists, after a read of it. The old values of one that was removed may be
// gone, and the records would then tell something else. A node hears of the removal before it applies a Trim, so it is
// enough to look afterwards. Owner: TreeService. Thread: the Runtime's.

#include <utility>

#include "daemon/node/shared/settings_watch.h"
#include "proto/base/lru.h"

namespace chordfs {

class LiveCuts {
 public:
  LiveCuts(Client& client, SettingsWatch& settings) : client_(client), settings_(settings) {}

  /// `dir` may be kAnyDirectory. Errors: bad_handle (it was removed); those of Client.
  awaitable<Result<void>> check(std::uint64_t dir, std::uint64_t cut, Duration within);

 private:
  static constexpr std::size_t kKnownMax = 10'000;

  awaitable<Result<bool>> exists(std::uint64_t dir, std::uint64_t cut);

  Client& client_;
  SettingsWatch& settings_;
  /// Each existed after so many removals.
  Lru<std::pair<std::uint64_t, std::uint64_t>, std::uint64_t> known_{kKnownMax};
};

}  // namespace chordfs
