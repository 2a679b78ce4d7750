#pragma once
// A QuotaList keeps the fullest quotas of the ring for the status page. Reading them asks every arc, so that happens in
// the background, and only while somebody looks at the page.
//
// Owner: Web. Thread: the Runtime's. Call stop() before destruction.
// Limits: kQuotasRead are read and kQuotasShown of them are shown; the figures are up to kFreshFor old.

#include <boost/json/object.hpp>
#include <cstddef>
#include <cstdint>

#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs {

class QuotaList {
 public:
  explicit QuotaList(Client& client) : client_(client), tasks_(client.runtime()) {}
  awaitable<void> stop();

  /// Returns count, and fullest[path, bytes, bytes_max, files, files_max] where 0 is no limit. It waits only a moment
  /// for new figures, so that an arc without a majority does not hold up the page.
  awaitable<boost::json::object> get();

 private:
  static constexpr std::size_t kQuotasShown = 20;
  static constexpr Duration kFreshFor = 30s, kWaitMax = 500ms;

  awaitable<void> refresh();
  awaitable<Result<boost::json::object>> read();

  Client& client_;
  boost::json::object known_{{"count", 0}, {"fullest", boost::json::array()}};
  Time fresh_until_ = Time::min();
  Signal refreshed_;
  TaskGroup tasks_;
};

}  // namespace chordfs
