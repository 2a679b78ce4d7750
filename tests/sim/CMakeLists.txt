# Programs of their own, so that ctest can run them beside one another.
# Sanitizers see the code of the first two in ring_protocol_test and chord_world_test.
chordfs_test(ring_scenarios_test
  SOURCES ring_scenarios_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim slow)
chordfs_test(chord_scenarios_test
  SOURCES chord_scenarios_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim slow)
chordfs_test(files_scenarios_test
  SOURCES files_scenarios_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  SHARDS 3)
chordfs_test(new_addresses_test
  SOURCES new_addresses_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim)
chordfs_test(full_leader_test
  SOURCES full_leader_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim)
chordfs_test(leases_test
  SOURCES leases_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim)
chordfs_test(replicas_scenarios_test
  SOURCES replicas_scenarios_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  SHARDS 4)
chordfs_test(planted_test
  SOURCES planted_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim slow)
# Some seconds of CPU a test, and long under sanitizers, which see the same code in ring_protocol_test.
chordfs_test(lookup_test
  SOURCES lookup_test.cc ../daemon/ring/world.cc
  DEPENDS chordfs_ring
  LABEL sim slow)
