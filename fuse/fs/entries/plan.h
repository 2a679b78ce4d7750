#pragma once
// Plans: which transaction does what a program asks for, given what stands where. Pure: what was looked up goes in, a
// transaction comes out. Its expectations are checked again by the arcs; if they do not hold, look up and plan anew.

#include <optional>
#include <string>
#include <vector>

#include "fuse/fs/calls.h"
#include "proto/client/whole_ring.h"

namespace chordfs::fs {

class Partitions;

/// Collects steps, one part for each arc, in the order in which the arcs are first met. The arc of the first step
/// coordinates the transaction.
class Plan {
 public:
  explicit Plan(Partitions& partitions) : partitions_(partitions) {}

  /// `remover`: the entry that is replaced, or removed, goes into the trash; null: it gets another name.
  void insert(const EntryPlace& place, Found what, Ino expected, const wire::Remover* remover = nullptr);
  void remove(const EntryPlace& place, Ino expected, const wire::Remover* remover = nullptr);
  void create(const EntryPlace& place, wire::Inode inode, bool goes_on);
  void link(const EntryPlace& place, Ino ino);
  void revive(const EntryPlace& place, const Removed& removed);
  void unlink(const EntryPlace& place, Ino ino, wire::UnlinkInode::Kind kind);
  void moved(Found what, const EntryPlace& from, const EntryPlace& to);
  /// A directory moves to another parent.
  void move_directory(Ino ino, Ino new_parent);
  wire::Transaction take() { return std::move(transaction_); }

 private:
  wire::Step& step(ArcNumber arc);
  wire::Step& step_at(Ino ino);

  Partitions& partitions_;
  wire::Transaction transaction_;
};

/// `goes_on`: the program that makes the file is about to write it.
wire::Transaction plan_make(Partitions& partitions, const EntryPlace& place, wire::Inode inode, bool goes_on);
wire::Transaction plan_link(Partitions& partitions, const EntryPlace& place, Found what);
wire::Transaction plan_restore(Partitions& partitions, const EntryPlace& place, const Removed& removed);
/// unlink(2) or rmdir(2) by `remover`, in the precedence of errors that Linux has.
Result<wire::Transaction> plan_unlink(Partitions& partitions, const EntryPlace& place, Found found,
                                      wire::UnlinkInode::Kind kind, const wire::Remover& remover = {});

struct RenameAsk {
  EntryPlace from, to;
  Rename how = Rename::plain;
  std::optional<wire::Inode> leaves = {};  ///< A whiteout for the old place. Not with an exchange.
  wire::Remover remover = {};              ///< The trash notes this for an entry that is replaced.
};
/// The transaction has no parts if there is nothing to do. Of moves that would make a loop, only that of a directory
/// directly into itself is refused here.
Result<wire::Transaction> plan_rename(Partitions& partitions, const RenameAsk& ask, Found source, Found target);

}  // namespace chordfs::fs
