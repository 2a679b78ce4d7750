chordfs_test(blocks_promises_test
  SOURCES disks_test.cc garbage_test.cc holders_test.cc real_files_test.cc repair_test.cc requests_test.cc
    scrub_test.cc status_test.cc survey_test.cc verify_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)
