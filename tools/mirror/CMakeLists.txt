chordfs_library(chordfs_mirror_sync
  SOURCES sync/file_sync.cc sync/foreign_changes.cc sync/staging.cc sync/transfer.cc sync/tree_sync.cc sync/tree_walk.cc
  DEPENDS chordfs_tree_tools)

chordfs_library(chordfs_mirror
  SOURCES broken_names.cc drain.cc history.cc keys.cc pairing.cc record.cc roles.cc site.cc states.cc verify.cc worker.cc
  DEPENDS chordfs_fsck chordfs_mirror_sync)
