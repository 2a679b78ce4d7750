#include "daemon/node/shared/settings_watch.h"

#include <algorithm>

#include "proto/client/whole_ring.h"
#include "proto/snapshots/catalog.h"

namespace chordfs {

namespace {
constexpr Duration kSettingsAgainAfter = 500ms;
}

awaitable<void> SettingsWatch::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

void SettingsWatch::heard(std::uint64_t number) {
  if (number <= highest_) return;
  highest_ = number;
  look();
}

void SettingsWatch::look() {
  ++asked_;
  news_.notify_all();
}

awaitable<Result<void>> SettingsWatch::wait_until_sure(Duration within) {
  auto& runtime = client_.runtime();
  const auto until = runtime.now() + within;
  for (const auto doubt = asked_; answered_ < doubt;) {
    if (runtime.now() >= until)
      co_return Error{Errc::busy, "this node has not received the ring's settings from arc 0 yet"};
    co_await news_.wait_for(runtime, until - runtime.now());
  }
  co_return Result<void>();
}

awaitable<void> SettingsWatch::learn() {
  for (;;) {
    while (is_sure()) co_await news_.wait();
    const auto doubt = asked_;
    auto settings = co_await read_settings(client_);
    // A ring of the first level has none.
    if (!settings && settings.code() != Errc::not_supported) {
      co_await client_.runtime().sleep(client_.runtime().jitter(kSettingsAgainAfter));
      continue;
    }
    if (settings) settings_ = *std::move(settings);
    snapshots_ = snapshot_totals(settings_);
    // `chordfs recover` may have taken the number back, and the next changes must not pass for old ones.
    highest_ = asked_ == doubt ? settings_.number() : std::max(highest_, settings_.number());
    answered_ = doubt;
    changed_();
    news_.notify_all();
  }
}

awaitable<void> SettingsWatch::confirm() {
  wire::Query query;
  query.mutable_snapshots()->mutable_find_cuts();
  for (;;) {
    while (!is_sure() || is_confirmed()) co_await news_.wait();
    const auto number = settings_.number();
    const auto answer = co_await client_.query(0, query, feature::kSnapshotCatalog);
    // A ring that does not know the question has no cross-checks either.
    if (answer ? answer->snapshots().settings() == number : answer.code() == Errc::not_supported) {
      confirmed_ = number;
      continue;
    }
    if (answer && answer->snapshots().settings() != settings_.number()) look();
    co_await client_.runtime().sleep(client_.runtime().jitter(kSettingsAgainAfter));
  }
}

}  // namespace chordfs
