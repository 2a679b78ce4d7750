#pragma once
// DelegatedRecords is this mount's copy of the records that its directory delegations cover. It applies a change with
// the code that the arc will run on it later (fuse/fs/core/delegation/journal.h), so both get the same result.
//
// A delegated directory has all of its entries here. A file may be missing, or be here without its contents; the arc
// answers for those. A file's record may be dropped at any time, because the mount flushes the journal before it asks
// the arc about a dirty inode.
//
// Owner: Core. Thread: the Runtime's. Errors: those of the tree, in its answers.
// Limits: above the bytes that it is given, least_used() names a directory to return.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/client/client.h"
#include "proto/state/memory_records.h"
#include "proto/tree/tree.h"

namespace chordfs::fs {

class DelegatedRecords {
 public:
  /// `is_open` tells whether a program on this mount has the inode open.
  DelegatedRecords(Client& client, std::size_t bytes_max, std::function<bool(Ino)> is_open)
      : client_(client), bytes_max_(bytes_max), is_open_(std::move(is_open)) {}

  /// Call this with each grant, before its directories are added. Nodes before version 0.5 tell the level 0.
  void note_granted_level(ArcNumber arc, std::uint32_t level);
  /// Adds a directory whose delegation was just granted. `lease` is the stamp of the lease that came with the grant.
  void add_directory(const wire::Inode& directory, const std::vector<wire::DirEntry>& entries, std::uint64_t lease);
  /// Adds a file of a delegated directory. The caller has made sure that this mount has not changed it since it was
  /// read.
  void add_file(const wire::DelegatedPage::File& file);

  bool empty() const { return directories_.empty(); }
  bool holds(Ino dir) const { return directories_.contains(dir); }
  /// Returns true if the inode's record is here.
  bool has(Ino ino) const;
  bool has_contents(Ino file) const { return has(file) && !without_contents_.contains(file); }
  /// Returns a version that each later change by another mount exceeds, if the record is here. The record's own version
  /// also counts changes that the arc does not have yet.
  std::optional<std::uint64_t> base_version(Ino ino) const;
  /// Returns true if the file's record is here without its data, and a page with contents would bring that.
  bool lacks_inline_data(Ino file) const;
  /// Returns the delegated directory that covers this inode if its record is here, and otherwise 0.
  Ino directory_over(Ino ino) const;
  wire::Owned delegation_of(Ino dir) const;
  enum class Delegated : std::uint8_t { no, yes };
  /// Returns up to `max` subdirectories in the same arc, from this hash of a name on.
  std::vector<Ino> subdirectories(Ino dir, std::uint64_t from, std::size_t max, Delegated which = Delegated::no) const;
  /// Returns up to `max` directories that are not delegated, below those delegated siblings that follow `dir` in a
  /// listing. A walk through the tree comes to them next.
  std::vector<Ino> below_next_siblings(Ino dir, std::size_t max) const;

  /// Returns true if this mount would hear a recall in the arc.
  bool is_arc_leased(ArcNumber arc) const {
    const auto found = arcs_.find(arc);
    return found != arcs_.end() && client_.holds(arc, found->second.lease);
  }
  /// Does the same for the inode's arc, now and for the time `ahead`.
  bool is_leased(Ino ino, Duration ahead = {}) const;
  /// Returns true for an unused directory that was delegated at birth, and whose parent no longer is. Removing it
  /// returns the delegation first, and that has to wait for whatever the kernel has cached of it.
  bool is_stranded(const wire::Attr& directory) const;
  /// Returns true if the arc's lease had run out and another was granted. Once the arc has accepted check_for(), call
  /// renewed().
  bool has_lapsed(ArcNumber arc) const;
  /// Returns a part that changes nothing, and that the arc accepts only if all delegations there are still held.
  wire::Part check_for(ArcNumber arc) const;
  void renewed(ArcNumber arc, std::uint64_t lease);

  /// Returns the inode that the query is about if its records are here, and otherwise 0.
  Ino subject_of(const wire::Query& query) const;
  /// The records are current either because the lease is valid, or because the arc has just confirmed the delegation.
  enum class Valid { by_lease, by_arc };
  /// Returns null if the arc has to be asked.
  std::shared_ptr<const wire::QueryAnswer> answer(const wire::Query& query, Valid valid = Valid::by_lease);

  /// Applies a transaction if all that it touches is here, and returns nothing otherwise. On success the transaction
  /// has become what the arc must be sent: with times, and with the delegations that it depends on.
  std::optional<wire::Answer> apply(wire::Transaction& transaction);
  void note_closed(Ino ino);

  struct Dropped {
    struct Directory {
      Ino ino = 0;
      std::uint64_t changes = 0;  ///< So many were applied under its delegation.
      bool leased = false;        ///< The lease from the grant is still valid.
    };
    std::map<ArcNumber, std::vector<wire::Step>> steps;  ///< These end the delegations.
    std::vector<Directory> directories;
    std::vector<Ino> files;
  };
  /// Returns the inodes whose records must be dropped before the arcs apply this transaction.
  std::vector<Ino> touched_by(const wire::Transaction& transaction) const;
  /// Drops a file's record, or a directory with its files.
  Dropped drop(Ino ino);
  /// Also drops the directories below it that were last used before this time.
  Dropped drop_tree(Ino dir, Time used_before);
  Dropped drop_unused(Time used_before);
  Dropped drop_arc(ArcNumber arc);
  Dropped drop_all();
  /// Returns a directory only while the records take too much memory.
  std::optional<Ino> least_used() const;

 private:
  struct Arc {
    MemoryRecords records;
    std::uint64_t lease = 0;
    std::uint32_t level = 0;
  };
  struct Directory {
    std::uint64_t session = 0, written_as = 0;  ///< These two identify the delegation.
    std::uint64_t lease = 0;
    Time used{};
    std::uint64_t use = 0;  ///< This orders uses at the same time. It is 0 for a new directory until it is used.
    std::uint64_t changes = 0;
  };
  /// The fields are those of wire::DelegatedPage::File.
  struct MissingContents {
    bool short_map = false;
    bool is_inline = false;
  };
  /// Gives the records the arc's feature level, which may rise while a delegation is held.
  void follow_level(ArcNumber number);
  const Arc* arc_of(Ino ino) const;
  std::optional<wire::Attr> attr_of(Ino ino) const;
  bool holds_any_in(ArcNumber arc) const;
  void note_use(Ino dir);
  bool can_apply(const wire::Step& step, const std::vector<Ino>& made) const;
  wire::Answer execute(MemoryRecords& records, const wire::Part& part, std::int64_t now);
  void note_applied(MemoryRecords& records, const wire::Part& part, const wire::Answer& answer);
  void erase(MemoryRecords& records, Ino ino);
  /// Returns the subdirectories.
  std::vector<Ino> drop_directory(Ino dir, Dropped& dropped);
  Dropped drop_if(const std::function<bool(Ino, const Directory&)>& is_wanted);

  Client& client_;
  const std::size_t bytes_max_;
  const std::function<bool(Ino)> is_open_;
  std::set<ArcNumber> old_leaders_;  ///< The last grant in these arcs has told no level.
  std::optional<Tree> tree_;         ///< This is set once the ring is known.
  std::map<ArcNumber, Arc> arcs_;
  std::map<Ino, Directory> directories_;
  std::unordered_map<Ino, MissingContents> without_contents_;  ///< Only the arc has the contents of these files.
  std::map<Ino, Ino> unlinked_;  ///< These files are open and have lost their last name, which was in this directory.
  std::uint64_t uses_ = 0;
};

}  // namespace chordfs::fs
