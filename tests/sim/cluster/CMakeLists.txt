chordfs_test(cluster_promises_test
  SOURCES ../../../daemon/main/identity_host.cc ../../../daemon/main/options.cc
    damage_test.cc health_test.cc keys_test.cc leadership_test.cc membership_test.cc options_test.cc overload_test.cc
    placement_test.cc recover_test.cc sick_node_test.cc start_test.cc transfer_test.cc upgrade_test.cc web_test.cc
  DEPENDS chordfs_command_line chordfs_scenarios chordfs_startup chordfs_web
  LABEL sim UNOPTIMIZED)
