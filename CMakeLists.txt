cmake_minimum_required(VERSION 3.25)

# tools/cmake/Toolchain.cmake says why only Clang builds ChordFS, and refuses whatever else is found here.
if(NOT DEFINED CMAKE_CXX_COMPILER AND NOT DEFINED ENV{CXX})
  find_program(CMAKE_CXX_COMPILER NAMES clang++-19 clang++ c++)
endif()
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
