#pragma once
// WorkerPool: threads for calls that block, which start when jobs have to wait. Jobs with the same key run one after
// the other in order of add(). Owner: RealDisk. Thread: stop() from the owner's thread, add() from any until then.
// Limits: none on the queue; the callers of Disk limit how much is under way.

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace chordfs {

/// A disk gets a deep queue of reads, and a filesystem commits the syncs that wait together with one flush.
inline constexpr int kReadThreadsMax = 32, kWriteThreadsMax = 32;

class WorkerPool {
 public:
  struct Job {
    std::string key;                         ///< Empty: in any order.
    std::move_only_function<void()> run;     ///< On a thread of the pool.
    std::move_only_function<void()> cancel;  ///< Instead, on the owner's thread, if the pool stops first.
  };

  explicit WorkerPool(int threads_max);
  ~WorkerPool() { stop(); }
  WorkerPool(const WorkerPool&) = delete;

  void add(Job job);
  /// Lets jobs that run end, cancels the others.
  void stop();

 private:
  void work();
  /// Call this with the mutex.
  void grow();
  /// The first job that may run now; end() if there is none.
  std::deque<Job>::iterator next();

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Job> jobs_;
  std::set<std::string> running_;  ///< Keys.
  bool stopping_ = false;
  std::size_t threads_max_, idle_ = 0;
  std::vector<std::thread> threads_;
};

}  // namespace chordfs
