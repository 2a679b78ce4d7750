chordfs_library(chordfs_store
  SOURCES block_file.cc block_store.cc commit_when_room.cc data_directory.cc directory_lock.cc empty_ranges.cc file_directory.cc log_files.cc log_record.cc memtables.cc os_error.cc real_disk.cc
    real_scan.cc recent_files.cc record_engine.cc room.cc sync_mark.cc worker_pool.cc
  DEPENDS chordfs_base chordfs_id PkgConfig::ROCKSDB)
