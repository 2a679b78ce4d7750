# What happens to rings, and what must hold then.
chordfs_library(chordfs_scenarios
  SOURCES beginnings_scenario.cc neighbours_scenario.cc quotas_scenario.cc scenarios.cc snapshots_scenario.cc stage.cc trash_scenario.cc
    chord_scenario.cc ring_scenario.cc status_scenario.cc
    existing_scenario.cc placement_judge.cc placement_scenario.cc
  DEPENDS chordfs_chord_world chordfs_failover chordfs_load chordfs_overview chordfs_swarm)
