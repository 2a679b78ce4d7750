chordfs_test(raft_test
  SOURCES raft_test.cc raft_death_test.cc raft_relaxed_test.cc view_test.cc view_step_test.cc
  DEPENDS chordfs_raft
  LABEL unit)

chordfs_test(node_news_test
  SOURCES node_news_test.cc
  DEPENDS chordfs_arc
  LABEL unit)

# Alone, without nodes: cheap enough for hundreds of seeds with every change, and for a million in a night.
chordfs_test(raft_sim_test
  SOURCES raft_sim_test.cc raft_world.cc raft_world_checks.cc raft_world_life.cc
  DEPENDS chordfs_linearizable chordfs_raft_disk
  LABEL sim asan
  FILTER -*Planted*:*by_hand)
chordfs_test_entry(raft_planted_test PROGRAM raft_sim_test LABEL exhaustive FILTER *Planted*)
