#pragma once
// Model: what programs were told about files and names, and the checks of what they find (W1 to W4 of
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
#include "tools/sim/swarm/oracle/history.h"

namespace chordfs::swarm {

/// What a file and a directory have in common.
struct Inode {
  Ino ino = 0;
  ChangePtr creation;  ///< Null if it is known to have been durable.
  bool may_be_removed = false;
  bool was_at_risk = false;                  ///< A mount may still have to report the loss of a change.
  std::vector<ChangePtr> name_changes = {};  ///< These have changed its link count or ctime, and may be lost too.
  bool is_damaged = false;                   ///< `chordfs recover` has left it unreadable.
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
  struct Lock {
    bool is_exclusive = false;
    Moment opened = 0;
    Moment taken = kNever;  ///< Then another mount was granted a conflicting lock.
  };
  std::map<const void*, Lock> locks;  ///< By holder.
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
};

/// A reader: a mount that looks now, or a snapshot that was taken within the window.
struct Reader {
  std::optional<std::size_t> mount;
  Window window;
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

  Moment now() { return ++clock_; }
  Window since(Moment begun) { return {begun, now()}; }

  // ---- Files and directories. One that is not known yet is empty. ----

  File& file(Ino ino);
  Directory& directory(Ino ino);
  bool is_directory(Ino ino) const { return directories_.contains(ino); }
  /// Programs work in these.
  std::vector<Directory*>& live_directories() { return live_; }
  std::vector<File*>& logs() { return logs_; }
  bool may_be_gone(const Inode& inode);

  // ---- Changes ----

  ChangePtr begin(std::size_t mount, std::vector<Inode*> inodes);
  /// An fsync of this inode covers the change too.
  void also_changes(const ChangePtr& change, Inode& inode);
  /// over_quota and the errors in `refusals` mean that nothing has happened.
  void end(const ChangePtr& change, Errc code, std::initializer_list<Errc> refusals = {});
  /// A successful fsync makes these changes durable: the mount's, of this inode or of any, that were acknowledged
  /// within the window.
  void synced(std::size_t mount, const Inode* inode, Window acknowledged);
  /// A close has flushed the mount's changes up to this moment. They are durable soon after, unless a fault comes
  /// first.
  void closed(std::size_t mount, const Inode& inode, Moment begun);

  // ---- Faults ----

  /// From now on calls may fail, and changes that are not durable may be lost.
  void disturb();
  void calm();
  bool was_disturbed_since(Moment moment) const { return disturbed_until_ > moment; }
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
  /// A call that began then has failed, and none of its own reasons applies.
  void check_error(std::string_view call, Moment begun, const Error& error);

  std::uint64_t bytes_checked() const { return bytes_checked_; }

 private:
  struct Pending {
    ChangePtr change;
    std::vector<Inode*> inodes;
    std::optional<Time> closed;
  };

  void put_at_risk(const Pending& pending);
  void note_seen(History& history, const History::Run& run, const History::Version& version, const Reader& reader);
  ChangePtr durable_change();
  void violation(std::string_view what, const History::Run& run, const Reader& reader);

  RingWorld& ring_;
  const std::size_t names_;
  Moment clock_ = 0, disturbed_until_ = 0;
  bool was_recovered_ = false;
  std::map<Ino, File> files_;
  std::map<Ino, Directory> directories_;
  std::vector<Directory*> live_;
  std::vector<File*> logs_;
  std::vector<ChangePtr> changes_;
  std::vector<Pending> pending_;  ///< These are not known to be durable.
  std::uint64_t bytes_checked_ = 0;
};

}  // namespace chordfs::swarm
