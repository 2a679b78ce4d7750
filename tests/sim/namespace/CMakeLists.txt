chordfs_test(namespace_promises_test
  SOURCES calls_test.cc delegations_test.cc lease_keeper_test.cc replay_test.cc splits_test.cc transactions_test.cc
    exclusion_test.cc grants_test.cc races_test.cc records_test.cc restores_test.cc
    ../../proto/tree/named_world.cc ../../proto/tree/world.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)
