# Every order of every step, over a few identifiers.
chordfs_library(chordfs_explore
  SOURCES explore.cc member.cc
    explore_members.cc explore_ours.cc explore_published.cc
  DEPENDS chordfs_raft_disk chordfs_ring)
