#pragma once
// A WorkQueue hands items to one thread, which takes them in groups. It wakes the thread through a POSIX semaphore,
// because glibc's condition variables make a further system call each time that they hand the mutex back.
// Thread: take() on the consumer, the rest on any thread.

#include <semaphore.h>

#include <cerrno>
#include <deque>
#include <mutex>
#include <utility>
#include <vector>

namespace chordfs {

template <class Item>
class WorkQueue {
 public:
  WorkQueue() { ::sem_init(&wakeups_, 0, 0); }
  ~WorkQueue() { ::sem_destroy(&wakeups_); }
  WorkQueue(const WorkQueue&) = delete;
  WorkQueue& operator=(const WorkQueue&) = delete;
  WorkQueue(WorkQueue&&) = delete;
  WorkQueue& operator=(WorkQueue&&) = delete;

  void add(Item item) {
    std::unique_lock lock(mutex_);
    items_.push_back(std::move(item));
    wake(std::move(lock));
  }

  /// Waits for items, and returns the first ones until their costs reach `limit`. After stop() it returns none.
  template <class Cost>
  std::vector<Item> take(std::size_t limit, Cost cost_of) {
    std::unique_lock lock(mutex_);
    while (!is_stopped_ && items_.empty()) {
      is_waiting_ = true;
      lock.unlock();
      while (::sem_wait(&wakeups_) != 0 && errno == EINTR) {
      }
      lock.lock();
    }
    std::vector<Item> group;
    for (std::size_t cost = 0; !is_stopped_ && !items_.empty() && cost < limit; items_.pop_front()) {
      cost += cost_of(items_.front());
      group.push_back(std::move(items_.front()));
    }
    return group;
  }

  /// Returns the items that the consumer has not taken.
  std::deque<Item> stop() {
    std::unique_lock lock(mutex_);
    is_stopped_ = true;
    auto left = std::exchange(items_, {});
    wake(std::move(lock));
    return left;
  }

 private:
  void wake(std::unique_lock<std::mutex> lock) {
    if (!std::exchange(is_waiting_, false)) return;
    lock.unlock();
    ::sem_post(&wakeups_);
  }

  std::mutex mutex_;
  std::deque<Item> items_;
  bool is_waiting_ = false, is_stopped_ = false;
  sem_t wakeups_{};
};

}  // namespace chordfs
