chordfs_library(chordfs_cluster
  SOURCES cluster_map.cc failure_domains.cc safety.cc
  DEPENDS chordfs_rpc)
