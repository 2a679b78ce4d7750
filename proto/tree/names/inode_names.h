#pragma once
// The names that an inode knows of itself: one in its record (Attr.parent, name_hash), the others in records of their
// own. They are a set, so the walk that enters the names of older inodes may meet a step that has entered the same.
// Pure functions over records; any thread. Limits: kUnnamedAtOnce, kWalkedAtOnce.

#include "proto/base/tunable.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

/// In one answer of list_unnamed(): so many entries, of so many that it looks at.
TUNABLE(int, kUnnamedAtOnce, 512, 2);
TUNABLE(int, kWalkedAtOnce, 2000, 2);

// These do nothing at the first level, or with a place that names no directory.
void add_name(State& state, wire::Inode& inode, const wire::NamePlace& place);
/// Call it after `nlink` was lowered.
void remove_name(State& state, wire::Inode& inode, const wire::NamePlace& place);
void move_name(State& state, wire::Inode& inode, const wire::NamePlace& from, const wire::NamePlace& to);

bool has_name(const Records& records, const wire::Attr& attr, const wire::NamePlace& place);
/// Returns up to `names_max` of them. They are complete if there are as many as the inode has links.
std::vector<wire::NamePlace> names_of(const Records& records, const wire::Attr& attr, std::size_t names_max = SIZE_MAX);

/// Returns the directory whose delegation would cover the inode, or 0. A directory is covered by its own. A mount
/// caches a file under delegations only while it holds those of all its names, so the first name is enough to look at.
std::uint64_t covering_directory(const OwnArc& own_arc, const wire::Attr& attr);

/// `locked` while a partition is on its way to this arc: the walk would miss its entries.
wire::QueryAnswer list_unnamed(const OwnArc& own_arc, const Records& records);
wire::Answer note_walked(MutableRecords& records, const wire::Walked& operation);
bool is_splitting(const Records& records);

}  // namespace chordfs::tree
