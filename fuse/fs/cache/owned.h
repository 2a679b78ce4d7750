#pragma once
// Owned: what stands in the directories that this mount owns (wire::Own). So it has their arc's records of them here,
// and does with these what the arc will do with its own when it hears of it (fuse/fs/core/delegation/journal.h): one
// code, one result. What is asked of them is answered from here.
//
// Of a directory that the mount has made, and nobody else has seen since, everything is here. One that was filled
// before has all its names here, but of its files only those that are reserved, and of these only the attributes:
// enough to give, take and change their names.
//
// Owner: Core. Thread: the Runtime's. Errors: those of the tree, in its answers.
// Limits: the bytes that it is given: then directories that were used long ago are to be given up.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/client/client.h"
#include "proto/state/memory_records.h"
#include "proto/tree/tree.h"

namespace chordfs::fs {

class Owned {
 public:
  /// `is_open`: whether a program here has the inode open.
  Owned(Client& client, std::size_t bytes_max, std::function<bool(Ino)> is_open)
      : client_(client), bytes_max_(bytes_max), is_open_(std::move(is_open)) {}

  /// The session owns this empty directory now. `lease`: the stamp of the lease under which this mount hears if anybody
  /// else asks for it. What lapsed in the same arc has been given up before.
  void adopt(wire::Inode directory, std::uint64_t lease);
  /// The same for a directory with these names in it.
  void adopt(wire::Inode directory, const std::vector<wire::DirEntry>& entries, std::uint64_t lease);
  /// It has a name in such a directory, and is reserved for the session.
  void reserved(Ino dir, const wire::Attr& attr);
  bool is_reserved(Ino ino) const { return reserved_.contains(ino); }
  /// Such a file of a directory in this arc can be reserved: it is in the same one, and neither known here nor open.
  bool can_reserve(ArcNumber arc, Ino ino, wire::FileType type) const;
  /// Files of this owned directory that are to be reserved before this name can go: its own, and those after it, `max`
  /// at most. Empty: nothing is missing.
  std::vector<Ino> to_reserve(Ino dir, const std::string& name, std::size_t max) const;
  bool empty() const { return directories_.empty(); }
  bool owns(Ino dir) const { return directories_.contains(dir); }
  /// Its record is here.
  bool knows(Ino ino) const;
  bool is_leased(ArcNumber arc) const {
    const auto found = arcs_.find(arc);
    return found != arcs_.end() && client_.holds(arc, found->second.lease);
  }
  /// What is known of it holds now, and for so long from now on unless it is recalled.
  bool holds(Ino ino, Duration ahead = {}) const;

  /// In which arc lies what is asked for, if it is owned.
  std::optional<ArcNumber> has(const wire::Query& query) const;
  /// Why what is known here is right: a lease holds; or the arc has just said that all is still owned.
  enum class Sure { by_lease, by_arc };
  /// Null: the arc has to be asked.
  std::shared_ptr<const wire::QueryAnswer> answer(const wire::Query& query, Sure sure = Sure::by_lease);

  /// Does a transaction here if all that it is about is owned. Nothing: it is for the arcs. If the answer has no error,
  /// the transaction is now what the arc is to be told: with times, and with what it rests upon.
  std::optional<wire::Answer> take(wire::Transaction& transaction);
  /// It gives a new name in a directory that was filled before: in such a one hosts may look for one another's lock
  /// files. So nobody is told of the name before the arc has it.
  bool is_certain(const wire::Transaction& transaction) const;
  /// No program here has it open any more.
  void closed(Ino ino);

  /// The arcs do this transaction. Which directories must they have whole before?
  std::vector<Ino> concerned(const wire::Transaction& transaction) const;

  struct GivenUp {
    std::map<ArcNumber, std::vector<wire::Step>> steps;  ///< What the arcs are to be told.
    std::vector<Ino> inodes;                             ///< That were known until now, and without a lease.
  };
  /// A directory, or an inode that is reserved. `below`: with all directories in it.
  GivenUp give_up(Ino ino, bool below);
  GivenUp give_up_all();
  GivenUp give_up_arc(ArcNumber arc);
  /// What is reserved in this arc.
  GivenUp give_up_reserved(ArcNumber arc);
  /// If the arc takes this part, which changes nothing, all that is owned there still is.
  wire::Part still_owned(ArcNumber arc) const;
  /// Returns true if the arc's lease had run out and another was granted. Once still_owned() is taken, call renewed().
  bool has_lapsed(ArcNumber arc) const;
  void renewed(ArcNumber arc, std::uint64_t lease) { arcs_[arc].lease = lease; }
  /// If there is too little memory: the directory that was used longest ago.
  std::optional<Ino> superfluous() const;
  /// The session is over. Returns what was known.
  std::vector<Ino> clear();

 private:
  struct Arc {
    MemoryRecords records;
    std::uint64_t lease = 0;
  };
  const Arc* arc_of(Ino ino) const;
  bool is_here(const wire::Step& step, const std::vector<Ino>& made) const;
  static void add_owned(wire::Part& part, Ino ino, const MemoryRecords& records);
  void forget(MemoryRecords& records, Ino ino);
  /// `linked`: gets the arcs in which a file that was given up has other names.
  void give_up(Ino dir, bool below, GivenUp& given_up, std::set<ArcNumber>& linked);
  void give_up_reserved(Ino ino, GivenUp& given_up);

  Client& client_;
  const std::size_t bytes_max_;
  const std::function<bool(Ino)> is_open_;
  std::optional<Tree> tree_;  ///< Once the ring is known.
  std::map<ArcNumber, Arc> arcs_;
  std::map<Ino, std::uint64_t> directories_;  ///< With the number of its last use; 0: not used yet.
  /// Of each file a directory that it has a name in: the arc changes the file only as long as that is owned.
  std::unordered_map<Ino, Ino> homes_;
  std::unordered_set<Ino> filled_;  ///< Of the directories: those that had names in them.
  std::unordered_map<Ino, wire::FileType> reserved_;
  std::set<Ino> nameless_;  ///< These files have lost their last name and are still open. They can be restored.
  std::uint64_t uses_ = 0;
};

}  // namespace chordfs::fs
