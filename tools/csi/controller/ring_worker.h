#pragma once
// The RingWorker runs the controller's work on one event loop. Each piece of work has its own connection and session,
// so it uses the current key, its locks exclude the others, and an idle controller sends nothing. Owner: the role
// `controller`, until its process ends. Thread: any.

#include <condition_variable>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "proto/rpc/os/asio_runtime.h"
#include "tools/csi/controller/volume_directory.h"

namespace chordfs::csi {

class RingWorker {
 public:
  /// Returns the serialized response.
  using Work = std::function<awaitable<Result<std::string>>(VolumeDirectory&)>;
  /// Copies have a queue of their own, so that they hold up no other call.
  enum class Queue { calls, copies };
  struct Call {
    std::string key;
    std::string subject;  ///< The name of its volume or snapshot. A listing has none.
  };

  RingWorker(std::vector<Endpoint> via, std::string directory);

  /// Fails with `busy` if the work takes long. It then goes on, and a call with the same key waits for it again, or
  /// gets its result.
  Result<std::string> run(const Call& call, Queue queue, Work work);

 private:
  struct Outcome {
    std::string subject;
    std::optional<Result<std::string>> result;
    bool is_late = false;      ///< A caller has stopped waiting for it.
    bool is_outdated = false;  ///< Another call may have undone its success.
  };

  awaitable<void> finish(std::string key, Queue queue, Work work, std::shared_ptr<Outcome> outcome);
  void forget(const std::string& key, const std::shared_ptr<Outcome>& outcome);
  awaitable<Result<std::string>> in_session(Work work);
  awaitable<void> keep_purging();

  const std::vector<Endpoint> via_;
  const std::string directory_;
  asio::io_context io_{1};
  AsioRuntime runtime_{io_, AsioRuntime::Suspension::counts};
  TaskGroup tasks_{runtime_};
  Semaphore calls_, copies_, copy_slots_;
  bool is_purge_due_ = true;
  Signal purge_wanted_;
  std::mutex mutex_;  ///< It guards the outcomes; all above belongs to the event loop.
  std::condition_variable finished_;
  std::map<std::string, std::shared_ptr<Outcome>> outcomes_;
  std::thread thread_;
};

}  // namespace chordfs::csi
