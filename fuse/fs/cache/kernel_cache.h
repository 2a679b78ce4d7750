#pragma once
// KernelCache decides for how long the kernel may cache a dentry and its inode's attributes (`entry_timeout`). The
// cache saves a request for each part of a path, and for each further call on one file, as `ls -l` makes them. A
// timeout is granted only while the entry and the attributes are leased, and a recall waits until it has expired. After
// a recall the inode gets none for kUncachedFor, so that a directory that changes often is not waited for each time.
//
// The kernel starts the timeout when the calling program runs again. If that program gets no CPU for more than 10 ms
// just then, its machine caches the answer for so much longer than this mount waits.
//
// A longer timeout would only speed up a `git status` that follows another immediately. It would have to be ended by a
// notification, and none suits. FUSE_NOTIFY_INC_EPOCH (Linux 6.16) makes the kernel unmount whatever is mounted on this
// mount's directories. One for a single name waits for the directory's lock, and misses a reply that the kernel has not
// entered yet, which would then stay cached for the whole timeout.
//
// Owner: Core. Thread: the Runtime's.

#include <boost/unordered/unordered_flat_map.hpp>
#include <string>

#include "fuse/fs/cache/answers.h"

namespace chordfs::fs {

inline constexpr Duration kEntryTimeout = 4ms;
/// The kernel counts in ticks of up to 10 ms, so an entry may live this long.
inline constexpr Duration kEntryLifetimeMax = kEntryTimeout + 2 * 10ms + 6ms;
inline constexpr Duration kUncachedFor = 5s;

class KernelCache {
 public:
  KernelCache(Client& client, Answers& answers) : client_(client), answers_(answers) {}

  /// Returns the timeout for an inode that was just looked up, and for its name in `dir`; zero forbids caching. With
  /// `dir` 0 it covers only the attributes, and only those of a directory.
  Duration grant(const wire::Attr& attr, Ino dir, const std::string& name);
  /// This mount has moved an inode to another directory, where the kernel's dentry keeps its timeout. Returns true if
  /// that has expired, or if the new name is leased: then a recall of the directory waits for the timeout.
  bool follow_move(Ino ino, const EntryPlace& to);
  /// Waits for the timeout instead. For a while the files of `from` get none, so that further moves need not wait.
  awaitable<void> wait_after_move(Ino ino, Ino from);
  /// Another mount is about to change the inode. Returns false if the caller must wait_for() it.
  bool recalled(Ino ino);
  awaitable<void> wait_for(Ino ino);
  /// Returns when the inode's last timeout expires.
  Time until(Ino ino) const;
  /// The kernel has just been told its attributes, and no other mount can have changed them since.
  bool holds(Ino ino) const;
  /// Forgets what is over.
  void tidy();

 private:
  struct Entry {
    Time until{};
    Time uncached_until{};
    Ino file_of = 0;  ///< Of a file: the directory in which it was found.
  };
  using Entries = boost::unordered_flat_map<Ino, Entry>;
  bool is_uncached(const Entries& entries, Ino ino) const;

  Client& client_;
  Answers& answers_;
  Entries entries_;
  Entries files_;  ///< The files of these directories get no timeout.
};

}  // namespace chordfs::fs
