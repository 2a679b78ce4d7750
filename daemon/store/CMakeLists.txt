chordfs_library(chordfs_store
  SOURCES commit_when_room.cc real_disk.cc
    files/damaged_records.cc files/data_directory.cc files/device_kind.cc
    files/directory_lock.cc files/file_directory.cc files/os_error.cc files/real_volume.cc
    files/recent_files.cc files/room.cc files/room_cache.cc files/worker_pool.cc
    records/empty_ranges.cc records/log_files.cc records/log_record.cc records/memtables.cc records/real_scan.cc
    records/checked_iterator.cc records/gap_check.cc records/record_engine.cc records/retrying_files.cc records/sync_mark.cc
  DEPENDS chordfs_base chordfs_id PkgConfig::ROCKSDB)

chordfs_library(chordfs_block_store
  SOURCES blocks/block_disk.cc blocks/block_file.cc blocks/block_index.cc blocks/block_reader.cc blocks/block_store.cc
    blocks/block_store_files.cc blocks/disk_commands.cc blocks/disk_marker.cc blocks/disks.cc blocks/io_scheduler.cc blocks/reed_solomon.cc
    blocks/block_store_adoption.cc blocks/block_store_quarantine.cc blocks/tombstones.cc
    upkeep/disk_balancer.cc upkeep/scrubber.cc blocks/disk_writes.cc blocks/write_throttle.cc
  DEPENDS chordfs_rpc chordfs_state chordfs_store chordfs_wire)
