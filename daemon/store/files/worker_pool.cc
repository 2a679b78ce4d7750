#include "daemon/store/files/worker_pool.h"

#include <algorithm>
#include <system_error>

namespace chordfs {

WorkerPool::WorkerPool(int threads_max) : threads_max_(static_cast<std::size_t>(threads_max)) {
  threads_.emplace_back([this] { work(); });
}

void WorkerPool::grow() {
  if (stopping_ || jobs_.size() <= idle_ || threads_.size() >= threads_max_) return;
  try {
    threads_.emplace_back([this] { work(); });
  } catch (const std::system_error&) {
    // The process has reached its limit of tasks.
    threads_max_ = threads_.size();
  }
}

void WorkerPool::add(Job job) {
  {
    std::lock_guard lock(mutex_);
    jobs_.push_back(std::move(job));
    grow();
  }
  changed_.notify_one();
}

void WorkerPool::stop() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  for (auto& thread : threads_) thread.join();
  threads_.clear();
  for (auto& job : std::exchange(jobs_, {})) job.cancel();
}

std::deque<WorkerPool::Job>::iterator WorkerPool::next() {
  return std::ranges::find_if(jobs_, [this](const Job& job) { return !running_.contains(job.key); });
}

void WorkerPool::work() {
  std::unique_lock lock(mutex_);
  while (true) {
    ++idle_;
    changed_.wait(lock, [this] { return stopping_ || next() != jobs_.end(); });
    --idle_;
    if (stopping_) return;
    auto at = next();
    auto job = std::move(*at);
    jobs_.erase(at);
    if (!job.key.empty()) running_.insert(job.key);
    lock.unlock();
    job.run();
    lock.lock();
    if (job.key.empty()) continue;
    running_.erase(job.key);
    // A job may have waited for the key. This thread takes one job itself, which need not be that one.
    if (jobs_.size() > 1) changed_.notify_one();
  }
}

}  // namespace chordfs
