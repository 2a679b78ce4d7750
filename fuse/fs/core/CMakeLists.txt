chordfs_library(chordfs_core
  SOURCES appending.cc core.cc failures.cc inode_locks.cc journal.cc names_behind.cc taking_over.cc writing.cc
  DEPENDS chordfs_memos chordfs_remembered)
