chordfs_test(handoff_promises_test
  SOURCES calls_test.cc demotions_test.cc handles_test.cc locks_test.cc write_back_test.cc requests_test.cc
  DEPENDS chordfs_mirror chordfs_mount chordfs_rpc chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)
