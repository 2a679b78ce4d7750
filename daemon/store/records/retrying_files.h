#pragma once
// RocksDB's files, with calls repeated after a transient EIO, ENOSPC, ENOMEM or EMFILE. RocksDB itself takes most
// errors for final, and some for corruption. A sync is never repeated: the second one would report success.
// A sector that stays unreadable, and a table that is missing, are reported as corruption.
// Thread: any; a call blocks while it is repeated.

#include <rocksdb/env.h>

#include <chrono>
#include <memory>

namespace chordfs {

/// A call fails once it has been repeated for `timeout`.
std::unique_ptr<rocksdb::Env> with_retries(rocksdb::Env& below, std::chrono::milliseconds timeout);

}  // namespace chordfs
