#pragma once
// RocksDB takes damage in its MANIFEST or write-ahead log for the end of that file, and opens without what follows.
// This check finds such gaps, and changes nothing. ../FORMAT.md has the rules. Thread: any; blocking.

#include <rocksdb/db.h>

#include <string>

#include "daemon/store/records/sync_mark.h"

namespace chordfs {

/// Returns Corruption if the database lacks something that was synced.
rocksdb::Status check_for_gaps(rocksdb::Options options, const std::string& directory, const Synced& synced);

}  // namespace chordfs
