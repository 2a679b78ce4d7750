cmake_minimum_required(VERSION 4.4)

project(ChordFS VERSION 0.5.0 LANGUAGES CXX)

option(CHORDFS_TESTS "Also build the simulator and the tests. The programs then contain planted defects" OFF)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/tools/cmake)
include(Toolchain)
include(Functions)
if(CHORDFS_TESTS)
  enable_testing()
endif()

add_subdirectory(proto)
add_subdirectory(daemon)
add_subdirectory(fuse)
add_subdirectory(tools)
add_subdirectory(packaging)
if(CHORDFS_TESTS)
  add_subdirectory(tests)
endif()
