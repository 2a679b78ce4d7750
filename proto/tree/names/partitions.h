#pragma once
// Partitions: the parts of a directory that has grown, each a range of name hashes in an arc of its own
// (proto/wire/posix/names.h). The arc of the directory's inode has the list of them (Y), and what each adds to its
// links.
//
// A directory begins without any: its entries lie beside its inode. PartitionDirectory makes it one of a single
// partition, and from then on SplitPartition and TakePartition cut off pieces, by a transaction in which the inode's
// arc has its part (NotePartition). Partitions are never joined again; they go with their directory.
//
// Pure functions over records; any thread.

#include <concepts>
#include <cstdint>
#include <optional>
#include <vector>

#include "proto/tree/records/locks.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

/// Links that others say they have counted may be any number: after the last one comes the first.
template <std::integral Count>
constexpr Count with_more(Count count, std::int64_t more) {
  return static_cast<Count>(static_cast<std::uint64_t>(count) + static_cast<std::uint64_t>(more));
}

struct PartitionRecord {
  std::uint64_t end = 0;
  wire::Partition partition;
};

/// The partition of this arc in which the hash is.
std::optional<PartitionRecord> partition_of(const Records& records, std::uint64_t dir, std::uint64_t hash);
void put_partition(MutableRecords& records, std::uint64_t dir, const PartitionRecord& partition);

using MovedEntries = google::protobuf::RepeatedPtrField<wire::TakePartition::Entry>;
/// The entries of this arc whose hash is in [from, end].
MovedEntries entries_within(const Records& records, std::uint64_t dir, std::uint64_t from, std::uint64_t end);
std::int64_t directories_in(const MovedEntries& entries);

/// The transaction that is about to split, take or remove any partition with a hash in [from, end].
std::optional<wire::TxId> partition_lock(const Records& records, std::uint64_t dir, std::uint64_t from,
                                         std::uint64_t end);

/// What the inode's arc notes of a partition. The first one always lies in that arc itself, and needs no note.
struct NotedPartition {
  std::uint64_t from = 0;
  std::int64_t links = 0;
  std::uint64_t version = 0;
};
std::optional<NotedPartition> noted_partition(const Records& records, std::uint64_t dir, std::uint64_t from);
std::vector<NotedPartition> noted_partitions(const Records& records, std::uint64_t dir);
void put_noted_partition(MutableRecords& records, std::uint64_t dir, const NotedPartition& noted);

/// What a partition's record has to tell the arc of the inode.
wire::NotePartition note_of(const OwnArc& own_arc, std::uint64_t dir, const wire::Partition& partition);

/// If the first part splits a partition: fills in the entries that go to the other arc, and what the inode's arc is
/// told of both partitions. That stays right, because the transaction holds the whole partition from here on.
void fill_split(const OwnArc& own_arc, const Records& records, wire::Transaction& transaction);
void fill_split(const OwnArc& own_arc, const Records& records, wire::Part& part);

}  // namespace chordfs::tree
