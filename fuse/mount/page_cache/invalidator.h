#pragma once
// Invalidator: tells the kernel that pages it has of a file are old.
//
// The kernel waits for pages that are locked, and it keeps them locked while we serve the read or the write of them. So
// that happens on threads of its own; and who gives a lease back cannot wait for such pages: their request may itself
// wait for another mount that waits for us. What keeps them locked is told here (reading(), writing()):
// - Of a read: nobody sees these pages before it is answered, and it is read again if the file was recalled meanwhile
//   (fs::Files::read).
// - Of a write: the kernel keeps one page locked, and only if it is written in part and holds nothing that can be read.
//   Where it does not, the page can be dropped.
// - Of a mapped page that is written back: whoever dropped it waits for that. So do we, or it would be laid over what
//   another mount writes next; but not for ever, for that mount may be doing the same.
//
// A write past the kernel's pages (FOPEN_DIRECT_IO) leaves them as they were: Linux before 6.6 keeps those that it had,
// and later ones those that are read meanwhile. So the mount drops them itself, before and after (drop_pages_from()).
//
// Owner: Session. start() when there is a session; stop() while calls are still served. Thread: the Runtime's, except
// what is said of its own. Limits: kInvalidatorThreads; with as many pages locked at once the others wait. Of
// kFilesWithoutPagesMax files it is known that nothing is to be dropped.

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/base/lru.h"
#include "proto/base/task.h"
#include "proto/wire/limits.h"

namespace chordfs::mount {

inline constexpr std::size_t kInvalidatorThreads = 64;
inline constexpr std::size_t kFilesWithoutPagesMax = 4096;

class Invalidator {
 public:
  /// The kernel; tests have another one.
  struct Kernel {
    /// Drops the pages of the file from `begin` up to `end` (0: all that follow), in bytes; waits for locked ones.
    std::function<void(Ino ino, std::uint64_t begin, std::uint64_t end)> drop;
    /// Forgets the attributes of an inode that is in use, and waits for nothing.
    std::function<void(Ino ino)> forget;
    /// Does this thread of ours wait for a page?
    std::function<bool(pid_t thread)> waits;
    /// Raises the file's size to at least this. It waits for the last page if that is locked.
    std::function<void(Ino ino, std::uint64_t size)> raise_size = {};
    /// Each thread calls this first.
    std::function<void()> begin_thread = [] {};
  };

  explicit Invalidator(Runtime& runtime) : runtime_(runtime) {}
  ~Invalidator();
  Invalidator(const Invalidator&) = delete;

  void start(Kernel kernel);
  /// Returns when no program can read a page of it any more that was there when this was called. (Nothing happens once
  /// it is stopped, or was not started.)
  awaitable<void> drop_pages(Ino ino) { return drop(ino, 0); }
  /// Does the same, unless the kernel has no pages of the file. Then no reply with attributes is invalidated either.
  awaitable<void> drop_pages_if_any(Ino ino) { return drop_range(ino, 0, kFileBytesMax); }
  /// The same for the pages from this byte on, for a write past them: called before it, so that what programs changed
  /// of them through memory is written back first and not over it, and after it. Reads of them that are under way are
  /// to be done again (Locked::is_old). Returns at once if the kernel has no such pages, as most logs have none.
  awaitable<void> drop_pages_from(Ino ino, std::uint64_t offset);
  /// Drops only the pages from byte `first` to byte `last`, which may be kFileBytesMax.
  awaitable<void> drop_range(Ino ino, std::uint64_t first, std::uint64_t last);
  /// Returns true if neither drop_pages_from() nor settle() would have anything to do.
  bool is_settled_from(Ino ino, std::uint64_t offset) {
    return has_no_pages_from(ino, offset) && !has_background_drop(ino);
  }
  bool may_have_pages(Ino ino) { return !has_no_pages_from(ino, 0); }
  /// The file has just been created, so the kernel has no pages of it.
  void note_new_file(Ino ino) {
    if (!without_pages_.contains(ino) && !files_.contains(ino)) without_pages_.put(ino, 0);
  }
  /// What the kernel believes of its attributes may be old. Only while a call on it is served.
  void forget_attributes(Ino ino);
  /// The kernel ignores a reply with attributes if an invalidation has crossed it, and a read then ends at the old
  /// size. It does not ignore this.
  awaitable<void> raise_size(Ino ino, std::uint64_t size);
  /// Returns when the file has so few raises in flight that another may begin. Each may block a thread.
  awaitable<void> throttle_raises(Ino ino);
  /// Call this before the reply to a truncation, which a raise in flight would undo.
  awaitable<void> wait_for_raise(Ino ino);
  /// Returns true if a drop that somebody waits for is asleep in the kernel, and not merely slow.
  bool is_drop_blocked(Ino ino) const;
  bool has_background_drop(Ino ino) const { return later_.contains(ino); }
  /// From now on was_notified() tells whether the kernel has got an invalidation or a size for the file, or the reply
  /// to a write during a read.
  void watch(Ino ino);
  void unwatch(Ino ino) { watched_.erase(ino); }
  void note_write(Ino ino);
  /// Returns false for a file that is not watched.
  bool was_notified(Ino ino) const { return watched_.contains(ino) && watched_.at(ino); }
  /// Returns when the pages that earlier drops of any kind were to remove are gone.
  awaitable<void> finish_drops(Ino ino);
  /// drop_pages(), for who cannot wait for it: a program that writes these very pages, and waits for us.
  void drop_pages_later(Ino ino);
  /// Each drop makes the kernel ignore the replies with attributes that it is waiting for, so a read would end at the
  /// old size. This returns once the drops of drop_pages_later() cannot do that to the program's next call any more.
  awaitable<void> settle(Ino ino);
  /// Runs a system call that may wait for this mount on one of the threads. Does nothing once they are stopped.
  awaitable<void> call(std::function<void()> system_call);
  awaitable<void> stop();

 private:
  struct Range {
    std::uint64_t begin = 0, end = 0;
    bool surely = false;   ///< Locked; otherwise perhaps.
    bool back = false;     ///< Written through memory, and on its way to the file.
    bool old = false;      ///< Read while somebody wrote past these pages.
    bool skipped = false;  ///< An invalidation has left these pages out.
    std::uint64_t number = 0;
  };
  struct Job;
  struct File {
    std::list<Range> locked;
    std::uint64_t arrivals = 0;  ///< Of requests that lock pages.
    std::uint64_t fills = 0;     ///< Of requests that give the kernel pages.
    /// Those in progress by their numbers, each with the job for the pages that are not locked.
    std::map<std::uint64_t, std::shared_ptr<Job>> drops;
  };
  using Files = std::map<Ino, File>;

 public:
  /// A request whose pages are locked; until it has been answered.
  class Locked {
   public:
    Locked() = default;
    Locked(Invalidator& owner, Files::iterator file, std::list<Range>::iterator range)
        : owner_(&owner), file_(file), range_(range) {}
    Locked(Locked&& other) noexcept
        : owner_(std::exchange(other.owner_, nullptr)), file_(other.file_), range_(other.range_) {}
    ~Locked() { release(); }
    /// The reply needs nothing more from the event loop, so a drop may wait for these pages.
    void release();
    /// Something was written past these pages since the last call: what was read for them is to be read again.
    bool is_old() { return owner_ && std::exchange(range_->old, false); }
    /// Call this before a short reply whose padding the kernel might show. Returns false if the read is to fail
    /// instead, which has the kernel repeat it.
    awaitable<bool> prepare_short_reply();

   private:
    Invalidator* owner_ = nullptr;
    Files::iterator file_;
    std::list<Range>::iterator range_;
  };
  /// Through the kernel's pages, not past them.
  [[nodiscard]] Locked reading(Ino ino, std::uint64_t offset, std::uint64_t size);
  /// `back`: of a page that a program has written to through memory.
  [[nodiscard]] Locked writing(Ino ino, std::uint64_t offset, std::uint64_t size, bool back);

 private:
  struct Job {
    std::function<void()> work;
    std::function<void(Job&)> on_done;  ///< The Runtime's thread calls this.
    std::atomic<pid_t> thread = 0;      ///< Once it has begun.
    bool done = false;                  ///< The Runtime's thread's.
    int waits = 0;                      ///< For how many looks in a row.
  };
  using Jobs = std::vector<std::shared_ptr<Job>>;
  /// The drops of a file that nobody waits for.
  struct Background {
    Jobs jobs;
    bool once_more = false;
  };

  Locked lock(Ino ino, Range range);
  void let_go(Files::iterator file);
  /// The kernel gets pages of the file, up to this byte.
  void fills(Ino ino, std::uint64_t end);
  bool has_no_pages_from(Ino ino, std::uint64_t offset);
  /// A `to` of 0 stands for the end of the file.
  awaitable<void> drop(Ino ino, std::uint64_t from, std::uint64_t to = 0);
  /// One for all of these pages that are not locked, and one for each that perhaps is.
  Jobs begin(Ino ino, const File& file, std::uint64_t from, std::uint64_t to);
  bool is_over(const Jobs& jobs);
  /// Looks at the job's thread once more. Returns true if it waits for a page that a request keeps locked.
  bool is_blocked(Job& job);
  awaitable<void> wait_for_written_back(Files::iterator file);
  std::shared_ptr<Job> begin_drop(Ino ino, std::vector<Range> ranges);
  void begin_background_drop(Ino ino);
  void note_notification(Ino ino);
  std::shared_ptr<Job> enqueue(std::function<void()> work, std::function<void(Job&)> on_done = {});
  void start_thread_if_needed();
  void run();

  Runtime& runtime_;
  Kernel kernel_;
  Files files_;                                                   ///< With pages locked, or being dropped.
  Lru<Ino, std::uint64_t> without_pages_{kFilesWithoutPagesMax};  ///< From this byte on the kernel has none.
  std::uint64_t drops_begun_ = 0;
  Signal progress_;
  std::vector<std::thread> threads_;
  std::optional<Runtime::TimerId> retry_;  ///< A thread could not be started.
  std::map<Ino, Background> later_;
  std::map<Ino, bool> watched_;
  std::map<Ino, std::map<std::uint64_t, std::shared_ptr<Job>>> raises_;  ///< By the size that they raise to.
  std::size_t ended_ = 0;                                                ///< Threads.
  std::mutex mutex_;
  std::condition_variable something_;
  std::deque<std::shared_ptr<Job>> jobs_;  ///< Guarded by mutex_, as are:
  std::size_t idle_ = 0;
  bool ending_ = true;
};

/// Returns the calling thread's number in /proc, which may be that of another PID namespace.
pid_t thread_in_proc();
/// Of a thread of this process, as /proc tells.
bool waits_uninterruptibly(pid_t thread);

}  // namespace chordfs::mount
