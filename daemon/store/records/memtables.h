#pragma once
// How RocksDB keeps the newest records in memory: in its own skip list, searched with less effort. To search that list
// is a third of what a node does for a name. Nothing on disk depends on this. Thread: any.

#include <rocksdb/options.h>

namespace chordfs {

/// Only for column families whose keys are ordered by their bytes. Call it once `write_buffer_size` is set.
void tune_memtables(rocksdb::ColumnFamilyOptions& options);

}  // namespace chordfs
