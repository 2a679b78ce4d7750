chordfs_test(cluster_test
  SOURCES block_health_test.cc eviction_test.cc safety_test.cc
  DEPENDS chordfs_cluster chordfs_node chordfs_overview
  LABEL unit)
