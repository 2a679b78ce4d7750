chordfs_library(chordfs_mirror_sync
  SOURCES file_sync.cc foreign_changes.cc staging.cc transfer.cc tree_sync.cc tree_walk.cc
  DEPENDS chordfs_tree_tools)

chordfs_library(chordfs_mirror
  SOURCES broken_names.cc drain.cc history.cc keys.cc pairing.cc record.cc roles.cc site.cc states.cc verify.cc worker.cc
  DEPENDS chordfs_mirror_sync)
