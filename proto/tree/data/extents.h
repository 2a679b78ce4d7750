#pragma once
// The map of one file: which bytes of it are which bytes of which block. One record per extent, sorted, never
// overlapping: whatever is put or cut trims, splits or removes what it overlaps. Beside it a count per block of the
// extents that name it; a block that is named no more goes to the outbox, to be deleted. A loose extent has a record
// with its bytes instead, and what they cost is counted in the inode. Extents within Cuts mean nothing any more.
//
// Owner: one step of an operation. Thread: the caller's. Limits: the cost of put() is that of the extents it meets;
// cut() removes kExtentsPerPortion, and leaves the rest to clean().

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "proto/tree/data/cuts.h"
#include "proto/tree/records/state.h"
#include "proto/wire/table_id.h"

namespace chordfs::tree {

/// Extents that reach into [from, to), whole and in order, until `visit` returns false. Loose ones without their bytes.
/// Records are looked for no further than a block beyond `to`: deleted ones cost time, too, until the store drops them.
void scan_extents(const Records& records, std::uint64_t ino, std::uint64_t from, std::uint64_t to,
                  const std::function<bool(const wire::Extent&)>& visit);

/// Returns true if these bytes of the file are still these bytes of this block.
bool has_extent(const Records& records, std::uint64_t ino, const wire::Extent& wanted);

/// A loose extent gets its bytes; false: they are not there.
bool add_data(const Records& records, std::uint64_t ino, wire::Extent& extent);
/// The same of loose extents alone, with their bytes.
void scan_loose(const Records& records, std::uint64_t ino, std::uint64_t from, std::uint64_t to,
                const std::function<bool(wire::Extent)>& visit);

/// The part of an extent within [from, to), which it overlaps.
wire::Extent clipped(wire::Extent extent, std::uint64_t from, std::uint64_t to);

/// Returns the file's allocated bytes by storage class. Those in its records count for the file's own class.
BytesByClass bytes_by_class(const wire::Inode& inode);

class ExtentMap {
 public:
  /// `size`: of the file before the step: no extent reaches beyond it, but for those that are cut.
  ExtentMap(State& state, wire::Inode& inode, std::uint64_t size);

  /// From now on these bytes are this extent's.
  void put(const wire::Extent& extent);
  /// [from, to) is a hole.
  void cut(std::uint64_t from, std::uint64_t to);
  /// Takes away extents from the front, at most `extents_max`, which becomes less by as many; false if some
  /// are left.
  bool remove_some(std::size_t& extents_max);
  bool has_cuts() const { return !cuts_.empty(); }
  /// Removes extents that are cut, at most `extents_max`.
  void clean(std::size_t extents_max);
  /// A block that was written for this file but that no extent names after all.
  void mention(const std::string& block) { counts_[block]; }
  /// Writes the cuts and the counts of blocks, and hands over what is named no more. Call once, last.
  void settle();

 private:
  /// How many bytes are in extents.
  std::uint64_t held() const { return inode_.attr().allocated() - inode_.inline_data().size(); }
  /// To be removed by the caller: they are not in `seen_`.
  std::vector<wire::Extent> take_overlapping(std::uint64_t from, std::uint64_t to, std::size_t extents_max);
  /// Removes what overlaps [from, to), at most `extents_max`, which becomes less by as many. Returns up to where.
  std::uint64_t remove_within(std::uint64_t from, std::uint64_t to, std::size_t& extents_max);
  /// All that stood here was taken: nothing needs to be looked for.
  void none_left();
  void store(const wire::Extent& extent);
  void remove(const wire::Extent& extent);
  void count_loose(std::int64_t more);
  void count_class(ClassNumber number, std::int64_t more);

  State& state_;
  wire::Inode& inode_;
  std::map<std::string, std::int64_t> counts_;  ///< By how much the count of each block touched has changed.
  Cuts cuts_;
  std::string cuts_before_;
  std::uint64_t reach_;  ///< No extent reaches beyond it.
  /// The extents that end in [seen_from_, seen_to_), by their end, without bytes. A commit of many small extents passes
  /// the deleted records around them once, and not for each of them.
  std::map<std::uint64_t, wire::Extent> seen_;
  std::uint64_t seen_from_ = 0, seen_to_ = 0;
};

}  // namespace chordfs::tree
