# The failover scenario: a mirror between two rings.
chordfs_library(chordfs_failover
  SOURCES administrator.cc failover.cc rules.cc sim_site.cc
  DEPENDS chordfs_overview chordfs_swarm_mirrors)
