chordfs_library(chordfs_store
  SOURCES block_file.cc block_store.cc commit_when_room.cc real_disk.cc
    files/data_directory.cc files/directory_lock.cc files/file_directory.cc files/os_error.cc files/recent_files.cc
    files/room.cc files/worker_pool.cc
    records/empty_ranges.cc records/log_files.cc records/log_record.cc records/memtables.cc records/real_scan.cc
    records/record_engine.cc records/sync_mark.cc
  DEPENDS chordfs_base chordfs_id PkgConfig::ROCKSDB)
