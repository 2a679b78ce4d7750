chordfs_library(chordfs_mirror_sync
  SOURCES file_sync.cc map_cursor.cc staging.cc transfer.cc tree_sync.cc tree_walk.cc
  DEPENDS chordfs_fs)

chordfs_library(chordfs_mirror
  SOURCES record.cc roles.cc verify.cc worker.cc
  DEPENDS chordfs_mirror_sync)
