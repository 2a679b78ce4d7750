target_sources(chordfs_fs PRIVATE
  deadlocks.cc file_locks.cc holder_mappings.cc keeping.cc pending_releases.cc waiting.cc)
