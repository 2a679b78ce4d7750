chordfs_library(chordfs_snapshots
  SOURCES catalog.cc ring_time.cc tree_diff.cc tree_view.cc
  DEPENDS chordfs_client chordfs_tree)
