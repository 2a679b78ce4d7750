chordfs_test(snapshots_promises_test
  SOURCES clocks_test.cc contents_test.cc cut_gate_test.cc diff_test.cc expiry_test.cc failures_test.cc
    link_repair_test.cc names_test.cc
    space_test.cc usage_test.cc verify_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim UNOPTIMIZED)
