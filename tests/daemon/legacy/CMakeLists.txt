chordfs_test(replicator_test
  SOURCES replicator_test.cc replicator_world.cc
  DEPENDS chordfs_legacy chordfs_sim chordfs_sim_disk
  LABEL unit)
