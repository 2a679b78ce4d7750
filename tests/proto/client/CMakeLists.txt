chordfs_test(proto_client_test
  SOURCES arc_call_test.cc candidates_test.cc introductions_test.cc locations_test.cc lookup_test.cc outages_test.cc
    patience_test.cc walk_test.cc
    write_verifier_test.cc
  DEPENDS chordfs_client chordfs_sim
  LABEL unit)
