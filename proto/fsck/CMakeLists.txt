chordfs_library(chordfs_fsck
  SOURCES arc_queries.cc block_probe.cc copies.cc finding.cc holder_check.cc link_check.cc link_repair.cc paths.cc
    record_scan.cc replica_check.cc ring_check.cc tree_walk.cc
  DEPENDS chordfs_client chordfs_snapshots)
