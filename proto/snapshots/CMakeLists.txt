chordfs_library(chordfs_snapshots
  SOURCES catalog.cc compare.cc map_cursor.cc ring_time.cc tree_diff.cc tree_view.cc
  DEPENDS chordfs_client chordfs_tree)
