# The swarm scenario: its oracle, and what happens to the ring.
chordfs_library(chordfs_swarm_oracle
  SOURCES block_oracle.cc config.cc mount.cc oracle/changes.cc oracle/failures.cc oracle/history.cc oracle/incidents.cc
    oracle/lock_table.cc oracle/model.cc
  DEPENDS chordfs_fs chordfs_ring_world)

chordfs_library(chordfs_swarm_load
  SOURCES audit.cc clients.cc file_calls.cc jobs.cc lock_calls.cc name_calls.cc program.cc
  DEPENDS chordfs_linearizable chordfs_swarm_oracle)

chordfs_library(chordfs_swarm_mirrors
  SOURCES mirrors/mirrors.cc mirrors/random_tree.cc
  DEPENDS chordfs_load chordfs_mirror chordfs_swarm_load)

chordfs_library(chordfs_swarm
  SOURCES administrator.cc chores/classes.cc chores/intrusion.cc chores/technician.cc faults.cc presets.cc reports.cc
    swarm.cc tolerated_faults.cc
  DEPENDS chordfs_fsck chordfs_load chordfs_overview chordfs_swarm_mirrors chordfs_tree_tools)
