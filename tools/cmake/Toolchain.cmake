# Compiler, warnings, sanitizers, libraries. `chordfs_options` is the one target that everything links.

if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 13)
  message(FATAL_ERROR "GCC below 13 miscompiles coroutines: use Clang 16 or newer (-DCMAKE_CXX_COMPILER=clang++-19)")
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
  message(FATAL_ERROR "Clang below 16 lacks the C++23 that ChordFS uses: -DCMAKE_CXX_COMPILER=clang++-19")
endif()

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE RelWithDebInfo CACHE STRING "Debug, Release, RelWithDebInfo" FORCE)
endif()
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -gline-tables-only")
set(CHORDFS_SANITIZE "" CACHE STRING "Sanitizers for the whole build, as -fsanitize takes them: address,undefined,fuzzer-no-link or thread")

# Up to twelve files a run of the compiler: a fresh build takes a fifth of the time. Off (-DCMAKE_UNITY_BUILD=OFF) it
# compiles only what has changed, which is what one wants while editing.
option(CMAKE_UNITY_BUILD "Compile several source files as one" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 12)

find_program(CCACHE ccache)
if(CCACHE)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_SLOPPINESS=pch_defines,time_macros ${CCACHE})
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

include(Libraries)

add_library(chordfs_options INTERFACE)
target_include_directories(chordfs_options INTERFACE ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR})
target_compile_definitions(chordfs_options INTERFACE BOOST_ASIO_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED
  CHORDFS_VERSION="${PROJECT_VERSION}")
target_compile_options(chordfs_options INTERFACE -Wall -Wextra -Werror -Wshadow -Wno-missing-field-initializers
  -fno-omit-frame-pointer -Xclang -fno-pch-timestamp)
target_link_options(chordfs_options INTERFACE -fuse-ld=lld)
target_link_libraries(chordfs_options INTERFACE Boost::headers spdlog::spdlog)
if(NOT CHORDFS_SANITIZE)
  target_link_libraries(chordfs_options INTERFACE PkgConfig::JEMALLOC)
  # The assertions in the headers of Boost and Protocol Buffers are checked under sanitizers. CHECK does not depend on this.
  target_compile_definitions(chordfs_options INTERFACE NDEBUG)
else()
  target_compile_options(chordfs_options INTERFACE -fsanitize=${CHORDFS_SANITIZE} -fno-sanitize-recover=all)
  target_link_options(chordfs_options INTERFACE -fsanitize=${CHORDFS_SANITIZE})
  # The compiler's time: half as much so. With -O0 for the tests' own code they run longer than that saves.
  target_compile_options(chordfs_options INTERFACE -O1)
  # To choose instructions as -O0 does takes a sixth off again.
  target_compile_options(chordfs_options INTERFACE $<$<CXX_COMPILER_ID:Clang>:-mllvm=-fast-isel>)
  if(CHORDFS_SANITIZE MATCHES "undefined")
    # What a null pointer or one beyond its object is used for ends in a report of AddressSanitizer's as well.
    target_compile_options(chordfs_options INTERFACE -fno-sanitize=null,vptr,object-size)
  endif()
endif()
