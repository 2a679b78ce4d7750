#pragma once
// Builds the steps of a transaction, and tells what they touch. Pure; any thread.

#include <cstdint>
#include <map>
#include <string_view>

#include "proto/id/id.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

/// The inode whose attributes, contents or entries the step changes, or makes; 0: none.
std::uint64_t changed_inode(const wire::Step& step);
/// Returns the same, or the inode whose access time the step sets or whose writer it ends.
std::uint64_t touched_inode(const wire::Step& step);
/// Returns the file whose contents or locks the step changes, or 0. A revocation of locks fences such steps.
std::uint64_t fenced_inode(const wire::Step& step);
/// The directory in which the step gives or takes a name; 0: it does neither.
std::uint64_t directory_of(const wire::Step& step);
/// True if one entry in one log is enough. It is not when a directory moves: its new ancestors may lie in any arc, and
/// must be checked.
bool is_alone(const wire::Transaction& transaction);
/// Returns the new parent of each directory that moves. An exchange moves two, of which the transaction names one.
std::map<std::uint64_t, std::uint64_t> directory_moves(const wire::Transaction& transaction);
/// Adds a step to this arc's part, which is added if the transaction has none. The first part's arc coordinates.
wire::Step& step_in(wire::Transaction& transaction, ArcNumber arc);
wire::NamePlace name_place(std::uint64_t dir, std::uint64_t hash);
/// The session is the inode's writer, as of that registration, no longer.
wire::Step end_of_writing(std::uint64_t ino, std::uint64_t writer, std::uint64_t written_as);
/// Adds these bytes to the commit itself, in as few loose extents as possible.
void add_loose_extents(wire::Commit& commit, std::uint64_t offset, std::string_view bytes);

/// A directory that has a name again cannot be restored.
wire::Removal::State state_in_trash(const wire::Inode& inode);

}  // namespace chordfs
