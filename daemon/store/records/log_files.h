#pragma once
// The files of RocksDB's log, written over zeros. To sync a file that has grown, ext4 and XFS also commit their
// journal, which takes three times as long as to sync bytes that replace others. So while the log is synced in small
// steps, zeros are written ahead of its end.
//
// A loss of power may then keep a later page of the log and not an earlier one. RocksDB takes zeros for padding and
// would read on behind them, so here it is told that the log is damaged there: recovery keeps only what came before.
// Thread: any; one at a time appends to a file.

#include <rocksdb/env.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "daemon/store/records/sync_mark.h"

namespace chordfs {

/// `below`, but for log files. `zeros_ahead`: so many are written at a time; 0: none. `mark` notes each sync of a
/// MANIFEST.
std::unique_ptr<rocksdb::Env> with_log_files(rocksdb::Env& below, std::size_t zeros_ahead,
                                             std::shared_ptr<SyncMark> mark = nullptr);

/// Returns nothing unless this is the path of a MANIFEST.
std::optional<std::uint64_t> manifest_number(std::string_view path);
/// Finds where the records of a log or MANIFEST stop matching their checksums.
rocksdb::Status count_sound_bytes(rocksdb::Env& env, const std::string& path, std::uint64_t& bytes);

/// How many zeros at a time are of use in this directory. 0 if its file system has no disk, or writes every page to a
/// new place (btrfs, ZFS).
std::size_t useful_zeros(const std::filesystem::path& directory, std::size_t memtable_bytes);

}  // namespace chordfs
