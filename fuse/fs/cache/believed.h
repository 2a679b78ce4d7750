#pragma once
// Believed: for how long the kernel may go on believing what it was told of a name, and of its inode's attributes. So
// a path is walked without a question about each of its parts, and a program that does three things with one file (ls:
// its attributes, its label, its access control list) looks its name up once. The kernel may only while name and
// attributes are leased. Before another mount changes them, this mount waits until the kernel believes them no more.
// For kDoubtedFor the kernel then has to ask each time: a directory that changes often is not waited for again and
// again.
//
// The kernel counts from when the program that asked runs on. If that program gets no processor for more than 10 ms
// just then, programs on its machine believe the answer for so much longer than this mount waits.
//
// A longer timeout would only speed up a `git status` that follows another immediately.
// It would have to be ended by a notification, and none suits. FUSE_NOTIFY_INC_EPOCH (Linux 6.16) makes
// the kernel unmount whatever is mounted on this mount's directories. One for a single name waits for the directory's
// lock, and misses an answer that the kernel has not yet entered, which would then be believed for the whole time.
//
// Owner: Core. Thread: the Runtime's.

#include <boost/unordered/unordered_flat_map.hpp>
#include <string>

#include "fuse/fs/cache/answers.h"

namespace chordfs::fs {

/// What the kernel is told.
inline constexpr Duration kBelievedFor = 4ms;
/// For how long it may believe it in fact, because it counts in ticks of up to 10 ms.
inline constexpr Duration kBelievedMax = kBelievedFor + 2 * 10ms + 6ms;
inline constexpr Duration kDoubtedFor = 5s;

class Believed {
 public:
  Believed(Client& client, Answers& answers) : client_(client), answers_(answers) {}

  /// Of an inode that was just asked about: for how long its name in `dir` and its attributes may be believed. `dir` 0:
  /// only the attributes, and only those of a directory. 0: not at all.
  Duration tell(const wire::Attr& attr, Ino dir, const std::string& name);
  /// This mount has moved an inode to another directory, where the kernel's dentry keeps its timeout. Returns true if
  /// that has expired, or if the new name is leased: then a recall of the directory waits for the timeout.
  bool follow_move(Ino ino, const EntryPlace& to);
  /// Waits for the timeout instead. For a while the files of `from` get none, so that further moves need not wait.
  awaitable<void> wait_after_move(Ino ino, Ino from);
  /// Another mount is about to change it. False: wait_for() it.
  bool recalled(Ino ino);
  awaitable<void> wait_for(Ino ino);
  /// From when on the kernel believes nothing of it any more.
  Time until(Ino ino) const;
  /// The kernel has just been told its attributes, and no other mount can have changed them since.
  bool holds(Ino ino) const;
  /// Forgets what is over.
  void tidy();

 private:
  struct Told {
    Time until{};
    Time doubted_until{};
    Ino file_of = 0;  ///< Of a file: the directory in which it was found.
  };
  using Beliefs = boost::unordered_flat_map<Ino, Told>;
  bool is_doubted(const Beliefs& beliefs, Ino ino) const;

  Client& client_;
  Answers& answers_;
  Beliefs told_;
  Beliefs files_;  ///< Directories whose files are all doubted.
};

}  // namespace chordfs::fs
