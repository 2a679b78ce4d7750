chordfs_test(blocks_promises_test
  SOURCES classes_test.cc coordinator_test.cc disks_test.cc duplicate_files_test.cc garbage_test.cc holders_test.cc
    real_files_test.cc real_space_test.cc repair_test.cc requests_test.cc scrub_test.cc slots_test.cc status_test.cc
    survey_test.cc tags_test.cc verify_races_test.cc verify_test.cc
  DEPENDS chordfs_scenarios chordfs_local_client chordfs_tree_tools
  LABEL sim UNOPTIMIZED)
target_link_options(blocks_promises_test PRIVATE LINKER:--wrap=statvfs,--wrap=geteuid,--wrap=syscall)
