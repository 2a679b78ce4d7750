#pragma once
// What commits say, and what becomes of an inode when one was answered, refused, or not answered. Nothing is asked or
// stored here: WriteBehind stores the blocks, sends the commit, and tells what came of it. Thread: the Runtime's.

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "fuse/fs/core/inode/inode_state.h"

namespace chordfs::fs {

using Pieces = std::vector<Unsent::Piece>;

// ---- The contents ----

/// The uploads of these pieces, each once, in the order in which they were sealed.
std::vector<std::shared_ptr<Upload>> uploads_of(const Pieces& pieces);
/// The pieces may go into the inode's record, as far as this mount knows. Also true if there are no pieces.
bool fits_record(const InodeState& inode, const Pieces& pieces);
/// So little that its bytes may stand in the commit itself, and no block of it is stored or on its way.
bool may_be_loose(const Pieces& pieces);
/// Returns true if the pieces are worth several loose extents to a program that waits for each commit.
bool is_small_write(const InodeState& inode, const Pieces& pieces);
/// Returns false if loose extents of this cost are too much for one commit, and need a block.
bool fits_commit(std::size_t loose_cost);

wire::Commit commit_in_record(const Pieces& pieces);

/// Loose extents of the file, at one version, to be packed into a block.
struct LooseCopy {
  Pieces pieces;
  std::uint64_t version = 0;  ///< 0: there are none.
};
/// The copy lies below the pieces, which are newer.
wire::Commit commit_in_extents(const LooseCopy& copy, const Pieces& pieces);

// ---- The rest of what it says ----

/// A commit that was sent, and what it said of the inode.
struct SentCommit {
  Pieces pieces;
  std::optional<wire::SetAttr> attributes;
  Upload::Blocks unnamed;
  bool in_extents = false;
  bool appended = false;
};

/// Adds to a commit that has the contents: size, times and other attributes, where appended bytes go, and whether this
/// mount stays the file's writer. `goes_on`: as far as is known, its programs write more.
SentCommit complete(wire::Commit& commit, InodeState& inode, Pieces pieces, bool goes_on);

// ---- What came of it ----

enum class CommitOutcome {
  done,
  stale,       ///< Not done: the contents are not where it was thought. To be planned again.
  unknown,     ///< Done, or not. A full node also refuses the retry of a request that it has carried out.
  impossible,  ///< Not done, and it never will be.
};
CommitOutcome outcome_of(const Result<wire::Answer>& answer);

/// Any outcome but `done`.
void commit_failed(InodeState& inode, SentCommit sent, CommitOutcome outcome);
/// After the inode has seen the answer; `attr`: the attributes in it, if there are any. False: the bytes stand
/// elsewhere than the kernel's pages say, because others have appended as well.
bool commit_done(InodeState& inode, const SentCommit& sent, const wire::Attr* attr, Time now);

}  // namespace chordfs::fs
