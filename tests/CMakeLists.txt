find_package(GTest REQUIRED)
find_package(rapidcheck REQUIRED)
# Its templates use std::aligned_storage, and Clang warns of that although they are in system headers.
target_compile_options(rapidcheck INTERFACE $<$<CXX_COMPILER_ID:Clang>:-Wno-deprecated-declarations>)
# GoogleTest's assertions end with an else, of which GCC warns in `if (x) EXPECT_TRUE(y);`.
add_compile_options(-Wno-dangling-else)

# Optimizing a unit test takes far longer than running it. Under sanitizers the opposite is true.
if(NOT CHORDFS_SANITIZE)
  set(chordfs_unit_test_options -O0)
endif()
chordfs_precompile_more(chordfs_unit_test_headers HEADERS <gmock/gmock.h> DEPENDS GTest::gmock
  OPTIONS ${chordfs_unit_test_options})

chordfs_folders(fuzz proto daemon fuse tools sim mount kubernetes gateways packaging runner mutants)

# A ring in memory, for the tests of whatever stands on a Client.
chordfs_library(chordfs_local_client
  SOURCES local_client.cc
  DEPENDS chordfs_client chordfs_tree)
chordfs_test(local_client_test
  SOURCES local_client_test.cc
  DEPENDS chordfs_local_client chordfs_sim
  LABEL unit)
