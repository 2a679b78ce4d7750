chordfs_library(chordfs_raft
  SOURCES ../membership/view_step.cc view.cc log.cc raft.cc raft_election.cc raft_fingerprint.cc raft_follower.cc raft_leader.cc
  DEPENDS chordfs_rpc chordfs_state)
