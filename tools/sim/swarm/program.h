#pragma once
// Program: one process that makes random calls on a mount, tells the Model what it changes, and has it check every
// answer. It keeps its files open, and goes on after errors.
// Owner: the swarm. Thread: the world's. Errors: to RingWorld::violation.

#include <list>
#include <optional>
#include <string>

#include "tools/sim/swarm/config.h"
#include "tools/sim/swarm/mount.h"
#include "tools/sim/swarm/oracle/model.h"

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
  std::uint64_t calls_ok = 0, calls_failed = 0;
  /// Until then a replica of each arc had injected damage, which `verify` rightly reports.
  std::map<ArcNumber, Moment> rotten_until = {};
};

/// A mount, and what the kernel has reported of it.
struct Client : Mount {
  using Mount::Mount;

  Moment mounted = 0;
  /// An fsync reports a failure once, so it says nothing about the changes before the last error.
  Moment last_error = 0;
  std::map<Ino, Moment> synced;  ///< When each directory was last synced.
  std::size_t machine = 0, programs = 0;
  bool has_page_over_quota = false;  ///< A quota has refused a mapped page, which its unmount reports as a loss.
  bool is_closing = false;           ///< Its programs close their files and end.
};

class Program {
 public:
  Program(Run& run, Client& client, Rng rng) : run_(run), model_(run.model), client_(client), rng_(rng) {}

  awaitable<void> run();

 private:
  struct Open {
    Handle handle = 0;
    File* file = nullptr;
    Moment opened = 0, last_error = 0;
    std::uint64_t position = 0;
    std::optional<wire::FileLock> lock = {};
    bool has_ignored_error = false;
  };
  /// Holds an inode's lock in the kernel, if that was free.
  class InodeLock {
   public:
    InodeLock(Mount& mount, Ino ino) : mount_(mount), ino_(mount.changing.insert(ino).second ? ino : 0) {
      mount_.pages.invalidate(ino_);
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
  Moment begin(std::string_view what);
  /// Returns whether the call has succeeded. An error must be one of `reasons`, or be explained by a fault.
  bool succeeded(const Error* error, Moment begun, std::initializer_list<Errc> reasons);
  template <class T>
  bool ok(const Result<T>& result, Moment begun, std::initializer_list<Errc> reasons = {}) {
    return succeeded(result ? nullptr : &result.error(), begun, reasons);
  }
  /// A handle that was open during a fault may go on failing. This is for calls that may report a write error.
  template <class T>
  bool ok(const Result<T>& result, Open& open, std::initializer_list<Errc> reasons = {}) {
    if (!result && std::ranges::count(reasons, result.code()) == 0 && result.code() != Errc::over_quota)
      open.last_error = model_.now();
    return ok(result, open.opened, reasons);
  }
  /// Returns true if the error says that the inode is gone, and it may be.
  bool is_gone(const Inode& inode, Errc code) {
    return (code == Errc::bad_handle || code == Errc::not_found) && model_.may_be_gone(inode);
  }

  // file_calls.cc
  awaitable<void> on_file(Call call, Open& open);
  awaitable<void> on_log(Call call, Open& open);
  awaitable<void> open(File& file);
  awaitable<void> close(Open& open);
  void end_flush(Open& open, Moment begun, const Result<void>& done);
  awaitable<void> read_once(File& file);
  awaitable<void> write(Open& open, std::uint64_t offset, std::size_t length, Source source = Source::call);
  /// The caller holds the inode's lock.
  awaitable<void> write_unserialized(Open& open, std::uint64_t offset, std::size_t length, Source source);
  awaitable<void> read(Open& open);
  void read_page_cache(Open& open);
  void fill_page_cache(Open& open, std::uint64_t generation, PageCache::Range range);
  awaitable<void> stat(Open& open);
  awaitable<void> seek(Open& open);
  awaitable<void> truncate(Open& open);
  awaitable<void> allocate(Open& open);
  awaitable<void> copy(Open& from, Open& to);
  awaitable<void> fsync(Open& open);
  awaitable<void> lock(Open& open);
  awaitable<void> lock_beside_write_back(Open& open);
  void check_fenced(const Open& open, const Change& write);
  awaitable<void> unlock(Open& open);
  awaitable<void> append(Open& open);
  awaitable<Errc> append_record(Open& open, ChangePtr change, std::size_t length, std::size_t rest);
  awaitable<void> set_attribute(Call call, Open& open);
  std::pair<std::uint64_t, std::uint64_t> draw_range();

  // name_calls.cc
  awaitable<void> on_entry(Call call, Entry& entry);
  awaitable<std::optional<Ino>> look_up(Entry& entry);
  awaitable<void> create(Entry& entry);
  awaitable<void> create_unnamed(Entry& entry);
  awaitable<void> mkdir(Entry& entry);
  awaitable<void> unlink(Entry& entry, Ino ino);
  awaitable<void> rmdir(Entry& entry, Directory& directory);
  awaitable<void> rename(Entry& from, Ino ino, Entry& to);
  awaitable<void> link(Entry& entry, File& file);
  awaitable<void> restore(Entry& entry);
  awaitable<void> list(Directory& directory);
  awaitable<void> sync_directory(Directory& directory);
  awaitable<void> sync_mount();
  awaitable<void> race();
  Entry& any_entry();
  Inode& inode(Ino ino);
  void end_name_change(const ChangePtr& change, Directory& directory, Errc code, std::initializer_list<Errc> refusals);

  Run& run_;
  Model& model_;
  Client& client_;
  Rng rng_;
  std::list<Open> open_;
  std::string call_;  ///< The call that is in flight, for messages.
  Time deadline_ = Time::max();
  bool has_failed_ = false;
};

}  // namespace chordfs::swarm
