chordfs_library(chordfs_cache
  SOURCES answers.cc kernel_cache.cc block_cache.cc delegated_changes.cc delegated_records.cc kept_locks.cc
    known_contents.cc listings.cc
    partitions.cc rope.cc snapshots.cc unsent.cc
  DEPENDS chordfs_client chordfs_handoff chordfs_snapshots chordfs_tree)
