#pragma once
// Queries: what a client or a leader asks of an arc's records at one moment. What an undecided transaction is about to
// change is answered `locked`, with the holder: so a transaction is atomic to every reader. Pure; any thread.
// Limits: kDirEntriesPerPageMax; kNamesPerPageMax; kExtentsPerAnswerMax.

#include <cstdint>

#include "proto/base/tunable.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

/// A page without attributes may hold a whole partition of a directory. With the longest names it takes 2.3 MB.
inline constexpr std::uint32_t kNamesPerPageMax = 8192;
/// GetInode with `open` sends the map of so much of a file along.
TUNABLE(std::uint64_t, kOpenMapBytes, 1U << 20, 8192);
/// An answer with more would not fit into a frame: it ends there, without `end`; ask again from there.
TUNABLE(int, kExtentsPerAnswerMax, 20'000, 4);
/// The same for the bytes of loose extents in an answer; and in one that GetInode with `open` gets.
TUNABLE(std::size_t, kLooseBytesPerAnswerMax, 2U << 20, 4096);
TUNABLE(std::size_t, kOpenLooseBytes, 64U << 10, 1024);

wire::QueryAnswer answer_query(const OwnArc& own_arc, const Records& records, const wire::Query& query);

}  // namespace chordfs::tree
