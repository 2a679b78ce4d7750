find_package(GTest REQUIRED)

chordfs_folders(fuzz)
chordfs_precompile_more(chordfs_test_headers HEADERS <gmock/gmock.h> DEPENDS GTest::gmock)
chordfs_folders(proto daemon fuse tools sim mount)

# A ring in memory, for the tests of whatever stands on a Client.
chordfs_library(chordfs_local_client
  SOURCES local_client.cc
  DEPENDS chordfs_client chordfs_tree)
chordfs_test(local_client_test
  SOURCES local_client_test.cc
  DEPENDS chordfs_local_client chordfs_sim
  LABEL unit)
