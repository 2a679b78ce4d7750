#pragma once
// Program: one process that makes random calls on a mount, tells the Model what it changes, and has it check every
// answer. It keeps its files open, and goes on after errors.
// Owner: the swarm. Thread: the world's. Errors: to RingWorld::violation.

#include <list>
#include <optional>
#include <string>

#include "tools/sim/load/linearizable.h"
#include "tools/sim/swarm/config.h"
#include "tools/sim/swarm/mount.h"
#include "tools/sim/swarm/oracle/failures.h"

namespace chordfs::swarm {

struct Client;

/// What all parts of one run share.
struct Run {
  const Config& config;
  RingWorld& ring;
  Model& model;
  Ino top = 0;    ///< Everything happens below this directory.
  Ino arena = 0;  ///< Only in this other directory do programs race for names.
  bool has_quota = false;
  /// Call::lock is reported only if the program holds a lock afterwards.
  std::function<void(Call, Client&)> call_ended = [](Call, Client&) {};
  /// A job holds a delegation, and is about to use it. Returns true if its mount is cut off now.
  std::function<bool(Client&)> job_half_done = [](Client&) { return false; };
  /// This does nothing outside of the time of faults.
  std::function<void(Duration)> crash_node = [](Duration) {};
  std::function<void(File&)> file_changed = [](File&) {};
  /// The mount that was cut off last had been working on this entry. Other programs turn to it, and one redoes the job.
  struct Stranded {
    Entry* entry = nullptr;
    std::size_t mount = 0;
    bool is_redone = false;
  } stranded = {};
  chordfs::History flag = {};  ///< Of a name in the arena.
  std::size_t flag_failures = 0;
  std::uint64_t calls_ok = 0, calls_failed = 0;
  /// Until then a replica of each arc had injected damage, which `verify` rightly reports.
  std::map<ArcNumber, Moment> rotten_until = {};
  /// Until then a disk with the only replicas of blocks counted as failed, which it reports too.
  Moment only_replicas_failed_until = 0;
};

/// A mount, and what the kernel has reported of it.
struct Client : Mount {
  Client(Run& run, MountOptions options);
  /// Checks what the kernel would give a program that has the file open.
  void check_page_cache(Run& run, File& file);

  Failures failures;
  std::size_t machine = 0, programs = 0;
  std::map<Ino, std::size_t> write_handles;
  Entry* last_entry = nullptr;
  bool kills_programs = false, is_probed = false;
  bool is_closing = false;  ///< Its programs close their files and end.
};

class Program {
 public:
  Program(Run& run, Client& client, Rng rng) : run_(run), model_(run.model), client_(client), rng_(rng) {}

  awaitable<void> run();

 private:
  struct Open {
    Handle handle = 0;
    File* file = nullptr;
    Moment opened = 0;
    std::uint64_t position = 0;
    LockTable::Lock* lock = nullptr;
    std::weak_ptr<LockTable::Pages> dirty_pages = {};
  };
  /// Holds an inode's lock in the kernel, if that was free.
  class InodeLock {
   public:
    InodeLock(Mount& mount, Ino ino) : mount_(mount), ino_(mount.changing.insert(ino).second ? ino : 0) {
      mount_.pages.drop_clean(ino_);
    }
    ~InodeLock() { mount_.changing.erase(ino_); }
    InodeLock(const InodeLock&) = delete;
    explicit operator bool() const { return ino_ != 0; }

   private:
    Mount& mount_;
    const Ino ino_;
  };

  bool has_turn() const;
  awaitable<void> make(Call call);
  Reader reader(Moment begun) { return {client_.id(), model_.since(begun)}; }
  /// Begins a call. One on a handle also reports what has happened to the file since it was opened.
  Moment begin(std::string what, const Open* open = nullptr);
  ChangePtr begin_change(Footprint footprint);
  /// Makes the call that has begun. The program may be killed meanwhile, and then goes on as a new one.
  template <class Work>
  auto invoke(Work work) {
    return client_.call(std::move(work), draw_kill());
  }
  std::optional<Kill> draw_kill();
  /// Returns whether the call has succeeded. An error must be one of `reasons`, or be allowed by the manual.
  bool succeeded(const Error* error, std::initializer_list<Errc> reasons);
  template <class T>
  bool ok(const Result<T>& result, std::initializer_list<Errc> reasons = {}) {
    return succeeded(result ? nullptr : &result.error(), reasons);
  }
  void end_sync(Ino ino, const Result<void>& done);
  awaitable<void> sleep(Duration time) { co_await run_.ring.world().runtime().sleep(time); }
  /// Returns true if the error says that the inode is gone, and it may be.
  bool is_gone(const Inode& inode, Errc code) { return removed_meanwhile(code) && model_.may_be_gone(inode); }

  // file_calls.cc
  awaitable<void> on_file(Call call, Open& open);
  awaitable<void> on_log(Call call, Open& open);
  awaitable<std::optional<Handle>> open_handle(File& file, Access access);
  awaitable<Open*> open(File& file);
  Open& add_open(Handle handle, File& file);
  awaitable<void> close(Open& open);
  awaitable<void> flush(Open& open, Call how);
  awaitable<void> flush_pages(const File& file);
  awaitable<void> read_once(File& file);
  awaitable<void> write(Open& open, std::uint64_t offset, std::size_t length, Source source = Source::call);
  awaitable<void> write_pages(const Open& open, PageCache::Range range, ChangePtr change);
  awaitable<void> read(Open& open);
  awaitable<void> stat(Open& open);
  awaitable<void> seek(Open& open);
  awaitable<void> truncate(Open& open, std::uint64_t size);
  awaitable<void> allocate(Open& open);
  awaitable<void> copy(Open& from, Open& to);
  awaitable<void> fsync(Open& open);
  awaitable<void> append(Open& open);
  awaitable<Errc> append_record(Open& open, ChangePtr change, std::size_t length, std::size_t rest, bool is_whole);
  awaitable<void> set_attribute(Call call, Open& open);
  void end_write(const Open& open, const ChangePtr& change, Errc code);
  std::pair<std::uint64_t, std::uint64_t> draw_range();

  // lock_calls.cc
  awaitable<void> on_lock(Open& open);
  wire::FileLock draw_lock(const Open& open);
  awaitable<void> lock(Open& open);
  awaitable<void> test_lock(Open& open);
  awaitable<void> lock_beside_write_back(Open& open);
  awaitable<void> release_lock(Open& open, wire::FileLock::Type type = wire::FileLock::NONE);

  // name_calls.cc
  awaitable<void> on_entry(Call call, Entry& entry);
  awaitable<std::optional<Ino>> look_up(Entry& entry);
  awaitable<Open*> create(Entry& entry);
  awaitable<void> create_unnamed(Entry& entry);
  awaitable<void> mkdir(Entry& entry);
  awaitable<void> unlink(Entry& entry, Ino ino);
  awaitable<void> rmdir(Entry& entry, Directory& directory);
  awaitable<void> rename(Entry& from, Ino ino, Entry& to);
  awaitable<void> link(Entry& entry, File& file);
  awaitable<void> restore(Entry& entry);
  awaitable<void> list(Directory& directory);
  awaitable<void> sync_directory(Ino dir);
  Entry& any_entry();
  /// Returns the entry, or the one on its path that this mount has to look up first.
  Entry& way_to(Entry& entry) const;
  /// Keeps other programs from changing the entry until this call has ended, if none of them does now.
  bool reserve(Entry& entry);
  void release_entries();
  std::set<Ino> possible_inodes(const Entry& entry);
  void note_removal(const Entry& entry, Ino found);
  ChangePtr begin_name_change(const std::set<Ino>& named, Cached cached = Cached::in_journal);
  void end_name_change(const std::vector<Entry*>& entries, const ChangePtr& change, Errc code, Errc refusal = Errc::ok);

  // jobs.cc
  awaitable<void> rewrite(File& file);
  awaitable<void> write_new_file(Call call, Entry& entry);
  awaitable<void> touch(Entry& entry);
  awaitable<void> build(Entry& place);
  awaitable<void> build_in(Directory& directory);
  awaitable<void> redo(Entry& entry);
  awaitable<void> race();
  awaitable<void> race_for_flag();

  Run& run_;
  Model& model_;
  Client& client_;
  Rng rng_;
  std::list<Open> open_;
  std::vector<Entry*> reserved_;
  Moment reserved_since_ = 0;
  // These belong to the call that is in flight.
  FailedCall call_;
  ChangePtr change_;
  Time deadline_ = Time::max(), killed_at_ = Time::max();
  bool has_failed_ = false;
};

}  // namespace chordfs::swarm
