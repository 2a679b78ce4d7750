#include "fuse/mount/page_cache/invalidator.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/post.hpp>
#include <filesystem>
#include <fstream>

#include "fuse/mount/kernel/threads.h"
#include "proto/base/at_end.h"
#include "proto/base/check.h"

namespace chordfs::mount {

namespace {
/// While pages are being dropped: how often the Invalidator looks whether its threads wait for locked pages, and
/// whether requests came that lock others.
constexpr Duration kLookEvery = 2ms;
/// A thread that is seen waiting so many times in a row waits for a page that a request keeps locked. The kernel itself
/// locks pages too, but only for a moment.
constexpr int kLooks = 2;
/// How long a drop waits for pages that are being written back. An arc's leader waits longer than this for a mount to
/// give back a lease (kLeaseHold).
constexpr Duration kWrittenBackWithin = 400ms;
constexpr Duration kSettleLookEvery = 200us, kSettleMax = 100ms;
/// Each may block a thread for as long as a read of the file takes.
constexpr std::size_t kBackgroundDropsPerFile = 2, kRaisesPerFile = 8;

std::uint64_t page_bytes() {
  static const auto bytes = static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  return bytes;
}

std::uint64_t page_of(std::uint64_t offset) {
  return offset / page_bytes() * page_bytes();
}
}  // namespace

pid_t thread_in_proc() {
  std::error_code error;
  const auto link = std::filesystem::read_symlink("/proc/thread-self", error);
  return error ? gettid() : std::stoi(link.filename().native());
}

bool waits_uninterruptibly(pid_t thread) {
  std::ifstream file(fmt::format("/proc/self/task/{}/stat", thread));
  std::string line;
  std::getline(file, line);
  // The line is "NUMBER (NAME) STATE …". The name may contain brackets itself, so the last one ends it.
  const auto name_end = line.rfind(')');
  return name_end != std::string::npos && line.compare(name_end, 4, ") D ") == 0;
}

Invalidator::~Invalidator() {
  CHECK(threads_.empty(), "stop() was not called");
}

void Invalidator::start(Kernel kernel) {
  kernel_ = std::move(kernel);
  ending_ = false;
}

// ---- What is locked ----

void Invalidator::Locked::release() {
  if (!owner_) return;
  if (range_->back) owner_->progress_.notify_all();
  file_->second.locked.erase(range_);
  std::exchange(owner_, nullptr)->let_go(file_);
}

awaitable<bool> Invalidator::Locked::prepare_short_reply() {
  // Only read-ahead asks for several pages, and no program sees its errors (filemap_update_page).
  if (range_->end - range_->begin <= page_bytes()) {
    if (range_->skipped) owner_->drop_pages_later(file_->first);
    co_return true;
  }
  // The repetition must not be crossed too.
  auto& runtime = owner_->runtime_;
  for (const auto until = runtime.now() + kSettleMax; !file_->second.drops.empty() && runtime.now() < until;)
    co_await owner_->progress_.wait_for(runtime, kSettleLookEvery);
  co_await owner_->settle(file_->first);
  co_return false;
}

void Invalidator::let_go(Files::iterator file) {
  if (file->second.locked.empty() && file->second.drops.empty()) files_.erase(file);
}

Invalidator::Locked Invalidator::lock(Ino ino, Range range) {
  auto file = files_.try_emplace(ino).first;
  range.number = ++file->second.arrivals;
  range.skipped = !file->second.drops.empty();
  return {*this, file, file->second.locked.insert(file->second.locked.end(), range)};
}

void Invalidator::fills(Ino ino, std::uint64_t end) {
  if (const auto file = files_.find(ino); file != files_.end()) ++file->second.fills;
  if (auto* from = without_pages_.find(ino)) *from = std::max(*from, page_of(end + page_bytes() - 1));
}

Invalidator::Locked Invalidator::reading(Ino ino, std::uint64_t offset, std::uint64_t size) {
  fills(ino, offset + size);
  return lock(ino, {offset, offset + size, true});
}

Invalidator::Locked Invalidator::writing(Ino ino, std::uint64_t offset, std::uint64_t size, bool back) {
  const auto end = offset + size, page = end == 0 ? 0 : page_of(end - 1);
  fills(ino, end);
  if (back) return lock(ino, {offset, page + page_bytes(), true, true});
  if (offset <= page && end == page + page_bytes()) return {};
  return lock(ino, {page, page + page_bytes(), false});
}

// ---- Dropping ----

Invalidator::Jobs Invalidator::begin(Ino ino, const File& file, std::uint64_t from, std::uint64_t to) {
  Jobs jobs;
  std::vector<Range> locked(file.locked.begin(), file.locked.end()), others;
  std::ranges::sort(locked, {}, &Range::begin);
  for (const auto& range : locked) {
    if (range.end <= from || (to != 0 && range.begin >= to)) continue;
    if (range.begin > from) others.push_back({from, range.begin});
    from = std::max(from, range.end);
    const bool read_too = std::ranges::any_of(
        locked, [&](const Range& other) { return other.surely && other.begin < range.end && range.begin < other.end; });
    if (!range.surely && !read_too) jobs.push_back(begin_drop(ino, {range}));
  }
  if (to == 0 || from < to) others.push_back({from, to});
  jobs.push_back(begin_drop(ino, std::move(others)));
  return jobs;
}

bool Invalidator::is_over(const Jobs& jobs) {
  return std::ranges::all_of(jobs, [&](const auto& job) {
    if (job->done) return true;
    return job != jobs.back() && is_blocked(*job);
  });
}

bool Invalidator::is_blocked(Job& job) {
  const pid_t thread = job.thread;
  job.waits = thread != 0 && kernel_.waits(thread) ? job.waits + 1 : 0;
  return job.waits >= kLooks;
}

bool Invalidator::is_drop_blocked(Ino ino) const {
  const auto file = files_.find(ino);
  return file != files_.end() && std::ranges::any_of(file->second.drops, [this](const auto& running) {
           const auto& job = running.second;
           return job && !job->done && job->thread != 0 && kernel_.waits(job->thread);
         });
}

bool Invalidator::has_no_pages_from(Ino ino, std::uint64_t offset) {
  const auto* none = without_pages_.find(ino);
  return none != nullptr && *none <= page_of(offset);
}

awaitable<void> Invalidator::drop_pages_from(Ino ino, std::uint64_t offset) {
  if (has_no_pages_from(ino, offset)) co_return;
  const auto from = page_of(offset);
  auto left = from;
  if (auto file = files_.find(ino); file != files_.end())
    for (auto& range : file->second.locked) {
      if (range.end <= from) continue;
      range.old = true;
      left = std::max(left, range.end);
    }
  without_pages_.put(ino, left);  // Before the wait, because reads during it raise this limit.
  co_await drop(ino, from);
}

awaitable<void> Invalidator::drop_range(Ino ino, std::uint64_t first, std::uint64_t last) {
  const auto to = last < kFileBytesMax ? page_of(last) + page_bytes() : 0;
  if (!has_no_pages_from(ino, first) || files_.contains(ino)) co_await drop(ino, page_of(first), to);
}

awaitable<void> Invalidator::finish_drops(Ino ino) {
  // A background drop may wait for any locked page.
  if (has_background_drop(ino)) co_return co_await drop_pages_if_any(ino);
  const auto is_dropping = [this, ino, last = drops_begun_] {
    const auto file = files_.find(ino);
    return file != files_.end() && !file->second.drops.empty() && file->second.drops.begin()->first <= last;
  };
  while (is_dropping()) co_await progress_.wait();
}

awaitable<void> Invalidator::drop(Ino ino, std::uint64_t from, std::uint64_t to) {
  const auto file = files_.try_emplace(ino).first;
  const auto number = ++drops_begun_;
  auto& last_job = file->second.drops[number];
  // These pages are left out, and stay cached if msync(2) has sent them.
  for (auto& range : file->second.locked) {
    range.old |= range.back;
    range.skipped = true;
  }
  const AtEnd dropped([this, file, number] {
    file->second.drops.erase(number);
    progress_.notify_all();
    let_go(file);
  });
  for (;;) {
    if (ending_) co_return;
    const auto arrivals = file->second.arrivals;
    const auto fills = file->second.fills;
    const bool drops_all = from == 0 && to == 0 && file->second.locked.empty();
    const auto jobs = begin(ino, file->second, from, to);
    last_job = jobs.back();
    // The last job covers the pages that no request had locked. If a request came since, it may have locked some of
    // them, and the job waits for it: then the drop begins again and leaves those pages out.
    do {
      if (is_over(jobs)) {
        if (drops_all && file->second.fills == fills) without_pages_.put(ino, 0);
        co_return co_await wait_for_written_back(file);
      }
      co_await progress_.wait_for(runtime_, kLookEvery);
    } while (file->second.arrivals == arrivals || jobs.back()->done);
  }
}

awaitable<void> Invalidator::wait_for_written_back(Files::iterator file) {
  const auto last = file->second.arrivals;
  const auto until = runtime_.now() + kWrittenBackWithin;
  auto is_on_its_way = [last](const Range& range) { return range.back && range.number <= last; };
  while (!ending_ && runtime_.now() < until && std::ranges::any_of(file->second.locked, is_on_its_way))
    co_await progress_.wait_for(runtime_, until - runtime_.now());
}

void Invalidator::forget_attributes(Ino ino) {
  if (ending_) return;
  if (const auto file = files_.find(ino); file != files_.end())
    for (auto& range : file->second.locked) range.skipped = true;
  note_notification(ino);
  kernel_.forget(ino);
}

void Invalidator::watch(Ino ino) {
  const auto file = files_.find(ino);
  const bool is_crossing = file != files_.end() &&
                           (!file->second.drops.empty() || std::ranges::any_of(file->second.locked, &Range::skipped));
  watched_[ino] = is_crossing || later_.contains(ino) || raises_.contains(ino);
}

void Invalidator::note_write(Ino ino) {
  const auto is_read = [](const Range& range) { return range.surely && !range.back; };
  if (watched_.contains(ino) && files_.contains(ino) && std::ranges::any_of(files_.at(ino).locked, is_read))
    note_notification(ino);
}

void Invalidator::note_notification(Ino ino) {
  if (const auto watched = watched_.find(ino); watched != watched_.end()) watched->second = true;
}

void Invalidator::drop_pages_later(Ino ino) {
  if (ending_) return;
  auto& drops = later_[ino];
  drops.once_more = !drops.jobs.empty();
  if (!drops.once_more) begin_background_drop(ino);
}

void Invalidator::begin_background_drop(Ino ino) {
  const auto on_done = [this, ino](Job& job) {
    auto& drops = later_.at(ino);
    std::erase_if(drops.jobs, [&](const auto& one) { return one.get() == &job; });
    if (std::exchange(drops.once_more, false) && !ending_) begin_background_drop(ino);
    if (drops.jobs.empty()) later_.erase(ino);
  };
  note_notification(ino);
  later_[ino].jobs.push_back(enqueue([this, ino] { kernel_.drop(ino, 0, 0); }, on_done));
}

/// The kernel invalidates the attributes before it waits for any page (fuse_reverse_inval_inode).
awaitable<void> Invalidator::settle(Ino ino) {
  const auto is_waiting = [this](const auto& job) { return job->thread != 0 && kernel_.waits(job->thread); };
  const auto until = runtime_.now() + kSettleMax;
  for (auto found = later_.find(ino); found != later_.end() && !ending_ && runtime_.now() < until;
       found = later_.find(ino)) {
    auto& drops = found->second;
    // The first drop may be waiting for a page of this very call.
    if (drops.jobs.size() < kBackgroundDropsPerFile && std::exchange(drops.once_more, false))
      begin_background_drop(ino);
    else if (std::ranges::all_of(drops.jobs, is_waiting))
      co_return;
    co_await progress_.wait_for(runtime_, kSettleLookEvery);
  }
}

awaitable<void> Invalidator::raise_size(Ino ino, std::uint64_t size) {
  if (ending_) co_return;
  note_notification(ino);
  // Each job may block a thread for as long as the last page is locked.
  if (auto& job = raises_[ino][size]; !job)
    job = enqueue([this, ino, size] { kernel_.raise_size(ino, size); },
                  [this, ino, size](Job&) {
                    raises_.at(ino).erase(size);
                    if (raises_.at(ino).empty()) raises_.erase(ino);
                  });
  co_await wait_for_raise(ino);
}

awaitable<void> Invalidator::throttle_raises(Ino ino) {
  while (raises_.contains(ino) && raises_.at(ino).size() >= kRaisesPerFile && !ending_)
    co_await progress_.wait_for(runtime_, kLookEvery);
}

/// The kernel raises the size before it waits for the page.
awaitable<void> Invalidator::wait_for_raise(Ino ino) {
  if (!raises_.contains(ino)) co_return;
  const auto raises = raises_.at(ino);
  for (const auto& [size, job] : raises)
    while (!job->done) {
      co_await progress_.wait_for(runtime_, kSettleLookEvery);
      if (!job->done && is_blocked(*job)) break;
    }
}

// ---- Threads ----

std::shared_ptr<Invalidator::Job> Invalidator::begin_drop(Ino ino, std::vector<Range> ranges) {
  note_notification(ino);
  return enqueue([this, ino, ranges = std::move(ranges)] {
    for (const auto& range : ranges) kernel_.drop(ino, range.begin, range.end);
  });
}

awaitable<void> Invalidator::call(std::function<void()> system_call) {
  if (ending_) co_return;
  const auto job = enqueue(std::move(system_call));
  while (!job->done) co_await progress_.wait();
}

std::shared_ptr<Invalidator::Job> Invalidator::enqueue(std::function<void()> work, std::function<void(Job&)> on_done) {
  auto job = std::make_shared<Job>();
  job->work = std::move(work);
  job->on_done = std::move(on_done);
  {
    std::lock_guard lock(mutex_);
    jobs_.push_back(job);
  }
  if (!retry_) start_thread_if_needed();
  something_.notify_one();
  return job;
}

void Invalidator::start_thread_if_needed() {
  const bool is_retry = std::exchange(retry_, std::nullopt).has_value();
  const std::lock_guard lock(mutex_);
  if (idle_ >= jobs_.size() || threads_.size() >= kInvalidatorThreads) return;
  auto thread = try_to_start_thread([this] { run(); }, is_retry ? Attempt::repeated : Attempt::first);
  // More jobs may have come meanwhile.
  if (!thread || is_retry)
    retry_ = runtime_.schedule(runtime_.now() + kStartThreadAgainAfter, [this] { start_thread_if_needed(); });
  if (thread) threads_.push_back(*std::move(thread));
}

void Invalidator::run() {
  kernel_.begin_thread();
  const auto thread = thread_in_proc();
  std::unique_lock lock(mutex_);
  for (;;) {
    ++idle_;
    something_.wait(lock, [this] { return ending_ || !jobs_.empty(); });
    --idle_;
    if (jobs_.empty()) break;
    auto job = std::move(jobs_.front());
    jobs_.pop_front();
    lock.unlock();
    job->thread = thread;
    job->work();
    asio::post(runtime_.executor(), [this, job] {
      job->done = true;
      progress_.notify_all();
      if (job->on_done) job->on_done(*job);
    });
    lock.lock();
  }
  asio::post(runtime_.executor(), [this] {
    ++ended_;
    progress_.notify_all();
  });
}

awaitable<void> Invalidator::stop() {
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(ending_, true)) co_return;
  }
  if (const auto retry = std::exchange(retry_, std::nullopt)) runtime_.cancel(*retry);
  something_.notify_all();
  while (ended_ < threads_.size()) co_await progress_.wait();
  for (auto& thread : threads_) thread.join();
  threads_.clear();
}

}  // namespace chordfs::mount
