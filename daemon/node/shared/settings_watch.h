#pragma once
// SettingsWatch: the ring's settings as this node knows them. Each request between nodes has the number that its sender
// knows, and a node that hears a higher one asks arc 0. So a member that receives a log entry has heard of the settings
// that its leader acted upon.
//
// Owner: Node. Thread: the Runtime's. start(), and stop() before destruction. Errors: what fails is asked again.

#include <functional>
#include <optional>

#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs {

class SettingsWatch {
 public:
  /// `changed` is called when other settings are known, or the same ones for sure.
  SettingsWatch(Client& client, std::function<void()> changed)
      : client_(client), changed_(std::move(changed)), tasks_(client.runtime()) {}

  void start() {
    tasks_.spawn("learn the ring's settings", learn());
    tasks_.spawn("confirm the ring's settings", confirm());
  }
  awaitable<void> stop();

  const wire::RingSettings& known() const { return settings_; }
  const wire::SnapshotTotals& snapshots() const { return snapshots_; }
  /// Arc 0 has answered since this node started, and no node has spoken of later settings. Whatever takes something
  /// away for good (copies, locks) waits for that.
  bool is_sure() const { return answered_ == asked_; }
  /// A majority of arc 0 also has them in its own records. The trash and trimming wait for that.
  bool is_confirmed() const { return is_sure() && confirmed_ == settings_.number(); }
  /// Another node knows these.
  void heard(std::uint64_t number);
  /// They may have changed.
  void look();
  /// Errors: busy.
  awaitable<Result<void>> wait_until_sure(Duration within);

 private:
  awaitable<void> learn();
  awaitable<void> confirm();

  Client& client_;
  const std::function<void()> changed_;
  wire::RingSettings settings_;
  wire::SnapshotTotals snapshots_;
  std::uint64_t highest_ = 0;               ///< That was heard of. After `chordfs recover` arc 0 may have a lower one.
  std::uint64_t asked_ = 1, answered_ = 0;  ///< Count the doubts, and those that an answer has ended.
  std::optional<std::uint64_t> confirmed_;
  Signal news_;
  TaskGroup tasks_;
};

}  // namespace chordfs
