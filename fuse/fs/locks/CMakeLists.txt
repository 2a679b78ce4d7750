target_sources(chordfs_fs PRIVATE
  deadlocks.cc file_locks.cc keeping.cc waiting.cc)
