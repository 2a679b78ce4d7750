add_subdirectory(world)
add_subdirectory(rings)
add_subdirectory(load)
add_subdirectory(swarm)
add_subdirectory(failover)
add_subdirectory(scenarios)
add_subdirectory(explorer)
add_subdirectory(experiments)

chordfs_program(chordfs-sim
  SOURCES main.cc main_plot.cc
  DEPENDS chordfs_experiments chordfs_explore chordfs_scenarios)
