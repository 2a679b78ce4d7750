#pragma once
// Model: what programs were told about files and names, and the checks of what they find (W1 to W3 of
// tests/sim/INVARIANTS.md). Owner: the swarm. Thread: the world's. Errors: to RingWorld::violation.

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fuse/fs/ino.h"
#include "tools/sim/rings/ring_world.h"
#include "tools/sim/swarm/oracle/changes.h"
#include "tools/sim/swarm/oracle/lock_table.h"

namespace chordfs::swarm {

/// What a file and a directory have in common.
struct Inode {
  Ino ino = 0;
  ChangePtr creation;              ///< Null if it is known to have been durable.
  std::set<std::size_t> removers;  ///< These mounts may have removed its last name.
  bool is_damaged = false;         ///< `chordfs recover` has left it unreadable.
};

inline constexpr std::uint32_t kFirstMode = 0644;

struct File : Inode {
  History bytes;  ///< A value is 0 for zeros, or else a pattern of pattern_bytes().
  History size;   ///< A position has 1 if it lies before the end.
  History mode;   ///< Position 0 has the bits that differ from kFirstMode.
  History xattr;  ///< Position 0 has the length of the one extended attribute.
  /// This is only used for a log, to which programs append and do nothing else.
  struct Record {
    std::size_t length = 0;
    ChangePtr change;
  };
  std::vector<Record> records;
  bool is_log = false;
};

struct Directory;
struct Entry {
  Directory* directory = nullptr;
  std::string name;
  History ino;           ///< Position 0 has the inode's number, or 0.
  bool is_busy = false;  ///< One call at a time changes an entry, so that its result is known.
  bool is_damaged = false;
};

struct Directory : Inode {
  std::deque<Entry> entries;
  /// The mount that has made it. Other kernels cannot know it until one of them has looked it up.
  std::optional<std::size_t> known_only_to;
  Entry* made_as = nullptr;
  ChangePtr removal;

  void add_entries_up_to(std::size_t count);
};

/// Returns the bytes that a pattern has at these positions of a file. None of them is zero.
std::string_view pattern_bytes(History::Value pattern, std::uint64_t offset, std::size_t length);
History::Value draw_pattern(Rng& rng);
/// Returns the pattern that has at `to` what this one has at `from`.
History::Value moved_pattern(History::Value pattern, std::uint64_t from, std::uint64_t to);
std::string record_bytes(std::size_t number, std::size_t length);

class Model {
 public:
  Model(RingWorld& ring, std::size_t names_per_directory) : ring_(ring), names_(names_per_directory) {}

  Incidents& incidents() { return incidents_; }
  Changes& changes() { return changes_; }
  LockTable& locks() { return locks_; }
  Moment now() { return incidents_.now(); }
  Window since(Moment begun) { return {begun, now()}; }

  // ---- Files and directories. One that is not known yet is empty. ----

  File& file(Ino ino);
  Directory& directory(Ino ino);
  bool is_directory(Ino ino) const { return directories_.contains(ino); }
  bool knows(Ino ino) const { return is_directory(ino) || files_.contains(ino); }
  Inode& inode(Ino ino) { return is_directory(ino) ? static_cast<Inode&>(directory(ino)) : file(ino); }
  /// Programs work in these.
  std::vector<Directory*>& live_directories() { return live_; }
  std::vector<File*>& logs() { return logs_; }
  bool may_be_gone(const Inode& inode);

  // ---- Faults ----

  void begin_incident(Cause cause, std::optional<std::size_t> mount, Duration lasts);
  /// After `chordfs recover` any earlier state may be back. Inodes count as damaged until adopt() has seen them.
  void forget_durability();
  bool was_recovered() const { return was_recovered_; }
  /// What was read after `chordfs recover` must stay.
  void adopt(File& file, std::string_view contents);
  void adopt(Entry& entry, Ino ino);

  // ---- Checks ----

  /// `found`: the answer to a read of `asked` bytes.
  void check_read(File& file, std::uint64_t offset, std::size_t asked, std::string_view found, const Reader& reader);
  void check_attributes(File& file, const wire::Attr& attr, const Reader& reader);
  void check_value(File& file, History File::* attribute, History::Value found, const Reader& reader);
  void check_hole(const File& file, std::uint64_t from, std::uint64_t to, const Reader& reader);
  void check_log(const File& file, std::string_view found, const Reader& reader);
  void check_entry(Entry& entry, Ino found, const Reader& reader);
  /// A directory that is certainly removed has no entries.
  void check_removal(const Directory& directory);
  /// Commands make one attempt, so any outage since their start explains an error.
  void check_command_error(std::string_view command, Moment begun, const Error& error);

  std::uint64_t bytes_checked() const { return bytes_checked_; }

 private:
  /// Returns true if the reader has proved that the version is durable.
  bool note_seen(History& history, const History::Run& run, const History::Version& version, const Reader& reader);
  void violation(std::string_view what, const History::Run& run, const Reader& reader);

  RingWorld& ring_;
  const std::size_t names_;
  Incidents incidents_{ring_.world()};
  Changes changes_{ring_, incidents_};
  LockTable locks_{ring_, incidents_};
  bool was_recovered_ = false;
  std::map<Ino, File> files_;
  std::map<Ino, Directory> directories_;
  std::vector<Directory*> live_;
  std::vector<File*> logs_;
  std::map<Ino, ChangePtr> creations_;  ///< Of inodes that were found before a call had returned them.
  std::uint64_t bytes_checked_ = 0;
};

}  // namespace chordfs::swarm
