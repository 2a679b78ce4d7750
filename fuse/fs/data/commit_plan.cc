#include "fuse/fs/data/commit_plan.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "proto/base/tunable.h"
#include "proto/wire/posix/preallocation.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

namespace {
/// The simulator may lower the limit for commits further than that for extents.
TUNABLE(std::size_t, kLooseCommitBytesMax, kBlockBytesMax, 128);
/// A write of up to this size goes into the log, which takes one sync instead of the three of a block and its own.
constexpr std::size_t kLoggedWriteBytesMax = 64U << 10;

void add_extent(wire::Commit& commit, const Unsent::Piece& piece) {
  if (piece.upload->block.empty()) return add_loose_extents(commit, piece.offset, piece.bytes().view());
  if (commit.extents_size() > static_cast<int>(commit.copies())) {
    auto& last = *commit.mutable_extents(commit.extents_size() - 1);
    const bool goes_on = last.block() == piece.upload->block && last.offset() + last.length() == piece.offset &&
                         last.block_offset() + last.length() == piece.block_offset;
    if (goes_on) return last.set_length(last.length() + piece.length);
  }
  auto& extent = *commit.add_extents();
  extent.set_offset(piece.offset);
  extent.set_length(piece.length);
  extent.set_block(piece.upload->block);
  extent.set_block_offset(piece.block_offset);
  extent.set_block_length(static_cast<std::uint32_t>(piece.upload->contents.size()));
  CHECK(piece.upload->crc, "block {} is named before it has a checksum", hex(piece.upload->block));
  extent.set_block_crc(*piece.upload->crc);
}

void add_attributes(wire::Commit& commit, const wire::SetAttr& set) {
  if (set.has_mode()) commit.set_mode(set.mode());
  if (set.has_uid()) commit.set_uid(set.uid());
  if (set.has_gid()) commit.set_gid(set.gid());
  if (set.has_atime()) commit.set_atime(set.atime());
  commit.set_cached_at(set.cached_at());
}
}  // namespace

// ---- The contents ----

std::vector<std::shared_ptr<Upload>> uploads_of(const Pieces& pieces) {
  std::vector<std::shared_ptr<Upload>> uploads;
  for (const auto& piece : pieces) uploads.push_back(piece.upload);
  std::ranges::sort(uploads, {}, &Upload::number);
  uploads.erase(std::ranges::unique(uploads).begin(), uploads.end());
  return uploads;
}

bool fits_record(const InodeState& inode, const Pieces& pieces) {
  if (pieces.empty()) return true;
  // Inline data has no holes, so the zeros before a preallocated range would begin to count in quotas.
  if (!inode.attr.preallocated().empty() && not_preallocated(inode.attr, 0, pieces.back().end()) > 0) return false;
  const bool may_be_there = inode.contents.layout() != Layout::in_blocks && !inode.appending.beyond_record();
  return may_be_there && pieces.back().end() <= kInlineBytesMax;
}

bool fits_commit(std::size_t loose_cost) {
  return loose_cost <= std::min(kLooseCommitBytesMax, kLooseExtentBytesMax);
}

bool may_be_loose(const Pieces& pieces) {
  std::size_t cost = 0;
  for (const auto& piece : pieces) {
    cost += piece.length + kLooseExtentCost;
    if (!piece.upload->block.empty() || !fits_commit(cost)) return false;
  }
  return true;
}

bool is_small_write(const InodeState& inode, const Pieces& pieces) {
  std::size_t bytes = 0, cost = 0;
  for (const auto& piece : pieces) {
    bytes += piece.length;
    cost += kLooseExtentCost;
    if (!piece.upload->block.empty()) return false;
  }
  // Loose extents of a smaller file would never be packed.
  return inode.attr.allocated() > kLooseMax && fits_commit(cost) &&
         bytes <= std::min(kLoggedWriteBytesMax, kLooseCommitBytesMax);
}

wire::Commit commit_in_record(const Pieces& pieces) {
  wire::Commit commit;
  for (const auto& piece : pieces) {
    auto& added = *commit.add_pieces();
    added.set_offset(piece.offset);
    added.set_data(std::string(piece.bytes().view()));
  }
  return commit;
}

wire::Commit commit_in_extents(const LooseCopy& copy, const Pieces& pieces) {
  wire::Commit commit;
  for (const auto& piece : copy.pieces) add_extent(commit, piece);
  commit.set_copies(static_cast<std::uint32_t>(commit.extents_size()));
  commit.set_copied_at(copy.version);
  for (const auto& piece : pieces) add_extent(commit, piece);
  return commit;
}

// ---- The rest of what it says ----

SentCommit complete(wire::Commit& commit, InodeState& inode, Pieces pieces, bool goes_on) {
  const auto& writing = inode.writing;
  SentCommit sent{.pieces = std::move(pieces), .attributes = writing.unsent().attributes()};
  const bool wrote = !sent.pieces.empty();
  sent.in_extents = commit.extents_size() > 0;
  sent.appended = wrote && inode.appending.is_on();

  commit.set_ino(inode.ino);
  commit.set_may_queue(!inode.locks.is_mapped() && !writing.unsent().owes());
  if (wrote || sent.attributes) commit.set_ctime(writing.changed_at());
  if (sent.attributes) add_attributes(commit, *sent.attributes);
  if (wrote) commit.set_size_at_least(sent.pieces.back().end());
  const bool sets_mtime = wrote || (sent.attributes && sent.attributes->has_mtime());
  commit.set_mtime(sets_mtime ? writing.written_at() : inode.attr.mtime());

  const bool stays = goes_on && inode.writer.may_go_on();
  // This mount also stays the writer if programs were told of writes that this commit does not contain: the arc asks
  // only the file's writer for what is not committed yet.
  commit.set_goes_on(stays || writing.unsent().owes_beside(sent.pieces));
  if (!stays) inode.writer.stop_keeping();
  // `behind`: the arc refuses these bytes if others have written since. Appended bytes go behind those of others and
  // need no such check.
  commit.set_behind(writing.unsent().owes() && !sent.appended);
  if (wrote) commit.set_unchanged_since(writing.refused_at());
  if (sent.appended) inode.appending.place(commit, sent.pieces.front().offset, inode.attr);
  if (inode.writer.former() != 0) {
    // The expired session may have appended these bytes already. The arc takes them only if it can tell.
    commit.set_behind(writing.unsent().owes() || sent.appended);
    if (!sent.appended || commit.alone_since() != 0) commit.set_former(inode.writer.former());
  }

  for (const auto& upload : uploads_of(sent.pieces)) upload->sent = true;
  sent.unnamed = std::exchange(*writing.unnamed(), {});
  commit.mutable_unnamed()->Add(sent.unnamed.begin(), sent.unnamed.end());
  return sent;
}

// ---- What came of it ----

CommitOutcome outcome_of(const Result<wire::Answer>& answer) {
  if (answer) return static_cast<Errc>(answer->error()) == Errc::stale ? CommitOutcome::stale : CommitOutcome::done;
  switch (answer.code()) {
    case Errc::not_found:
    case Errc::bad_handle:
    case Errc::is_directory:
    case Errc::invalid:
    case Errc::file_too_large:
    case Errc::overtaken:
      return CommitOutcome::impossible;
    case Errc::stale:
      return CommitOutcome::stale;
    default:
      return CommitOutcome::unknown;
  }
}

void commit_failed(InodeState& inode, SentCommit sent, CommitOutcome outcome) {
  std::ranges::move(sent.unnamed, std::back_inserter(*inode.writing.unnamed()));
  if (outcome == CommitOutcome::stale) {
    // The file may be longer than it seems from here, so that appended bytes do not fit into its record. The next
    // commit does not try that again.
    if (!sent.in_extents && sent.appended) inode.appending.refused_for_record();
    inode.contents.are(sent.in_extents || sent.appended ? Layout::unknown : Layout::in_blocks);
  } else if (outcome == CommitOutcome::impossible) {
    inode.writing.clear();
    inode.failures.lose_data();
  } else if (outcome == CommitOutcome::unknown) {
    // If the commit was done, others may have written over these bytes since, and the arc may have deleted the blocks.
    // So the bytes are stored again, in other blocks.
    for (const auto& upload : uploads_of(sent.pieces)) {
      if (upload->state != Upload::State::stored) continue;
      upload->state = Upload::State::kept;
      upload->block.clear();
    }
  }
}

bool commit_done(InodeState& inode, const SentCommit& sent, const wire::Attr* attr, Time now) {
  for (const auto& piece : sent.pieces) piece.upload->named = !piece.upload->block.empty();
  inode.appending.committed();
  inode.writing.committed(sent.pieces, sent.attributes, now);
  inode.writer.committed();
  // Also if the answer told no attributes: what was known of the contents is old.
  if (sent.pieces.empty())
    inode.contents.forget_map();
  else if (!sent.in_extents)
    inode.contents.are(Layout::in_record);
  if (!sent.appended || !attr || attr->size() == sent.pieces.back().end()) return true;
  inode.pages.are_wrong();
  return false;
}

}  // namespace chordfs::fs
