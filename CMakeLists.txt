cmake_minimum_required(VERSION 3.25)

# GCC 12 miscompiles coroutines (see tools/cmake/Toolchain.cmake), so Clang 19 is the default, not merely a choice.
if(NOT DEFINED CMAKE_CXX_COMPILER AND NOT DEFINED ENV{CXX})
  set(CMAKE_CXX_COMPILER clang++-19)
endif()
project(ChordFS VERSION 0.2.0 LANGUAGES CXX)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/tools/cmake)
include(Toolchain)
include(Functions)
enable_testing()

add_subdirectory(proto)
chordfs_precompile_more(chordfs_headers HEADERS <proto/base/lru.h>)
add_subdirectory(daemon)
add_subdirectory(fuse)
add_subdirectory(tools)
add_subdirectory(packaging)
add_subdirectory(tests)
