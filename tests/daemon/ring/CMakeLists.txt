chordfs_test(ring_unit_test
  SOURCES fingers_test.cc invariant_test.cc invariant_tracker_test.cc ring_state_test.cc
  DEPENDS chordfs_ring
  LABEL unit)

chordfs_test(ring_protocol_test
  SOURCES protocol_test.cc world.cc
  DEPENDS chordfs_ring
  LABEL sim asan)
