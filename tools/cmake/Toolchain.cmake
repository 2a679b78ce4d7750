# Compiler, warnings and sanitizers. `chordfs_options` is the one target that everything links.

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

# GCC builds the releases. Clang builds what GCC cannot: the libFuzzer programs, and the cross build for arm64.
set(oldest_GNU 16)
set(oldest_Clang 22)
set(oldest "${oldest_${CMAKE_CXX_COMPILER_ID}}")
if(NOT oldest OR CMAKE_CXX_COMPILER_VERSION VERSION_LESS oldest)
  # CMake does not wrap a message that begins with a space.
  message(FATAL_ERROR " ${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION} cannot build ChordFS: install GCC ${oldest_GNU} or newer, "
    "then run cmake --fresh with -DCMAKE_CXX_COMPILER=PATH-OF-G++")
endif()

# Both compilers use the C++ library of that GCC. Left to itself, Clang would take that of Debian's older one.
if(NOT CHORDFS_GCC_DIR)
  set(gcc g++)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    set(gcc ${CMAKE_CXX_COMPILER})
  endif()
  execute_process(COMMAND ${gcc} -print-libgcc-file-name OUTPUT_VARIABLE libgcc COMMAND_ERROR_IS_FATAL ANY)
  cmake_path(GET libgcc PARENT_PATH CHORDFS_GCC_DIR)
  execute_process(COMMAND ${gcc} -print-file-name=libstdc++.so.6 OUTPUT_VARIABLE CHORDFS_LIBSTDCXX OUTPUT_STRIP_TRAILING_WHITESPACE)
endif()
cmake_path(GET CHORDFS_GCC_DIR FILENAME CHORDFS_GCC_VERSION)
if(CHORDFS_GCC_VERSION VERSION_LESS oldest_GNU)
  message(FATAL_ERROR " The C++ library of GCC ${CHORDFS_GCC_VERSION} is too old: put the g++ of GCC ${oldest_GNU} or newer first in PATH")
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options(--gcc-install-dir=${CHORDFS_GCC_DIR})
  add_link_options(--gcc-install-dir=${CHORDFS_GCC_DIR})
endif()

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "Debug, Release, RelWithDebInfo" FORCE)
endif()
set(CMAKE_CXX_FLAGS_RELEASE "-O2")
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g1")
set(CHORDFS_SANITIZE "" CACHE STRING "Sanitizers for the whole build, as -fsanitize takes them: address,undefined or thread")

# Each library or program is one translation unit, so that headers are parsed and templates compiled once for all its files.
# With -DCMAKE_UNITY_BUILD=OFF an edit recompiles only the files that it touches.
option(CMAKE_UNITY_BUILD "Compile the source files of a target as one" ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)
set(CMAKE_OPTIMIZE_DEPENDENCIES ON)

# The compiler is faster with jemalloc and huge pages, and the programs need that library anyway.
set(CMAKE_CXX_COMPILER_LAUNCHER env)
find_library(CHORDFS_COMPILER_MALLOC libjemalloc.so.2 HINTS /usr/lib/${CMAKE_HOST_SYSTEM_PROCESSOR}-linux-gnu NO_CMAKE_FIND_ROOT_PATH)
if(CHORDFS_COMPILER_MALLOC)
  list(APPEND CMAKE_CXX_COMPILER_LAUNCHER LD_PRELOAD=${CHORDFS_COMPILER_MALLOC} MALLOC_CONF=thp:always)
endif()
find_program(CCACHE ccache)
if(CCACHE)
  # In depend mode a miss does not run the preprocessor a second time.
  list(APPEND CMAKE_CXX_COMPILER_LAUNCHER CCACHE_DEPEND=1 CCACHE_SLOPPINESS=pch_defines,time_macros ${CCACHE})
endif()

set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

include(Libraries)

add_library(chordfs_options INTERFACE)
target_include_directories(chordfs_options INTERFACE ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR})
# Asio would build a source location at every co_await, and it would only ever name a line of Asio's own headers.
# Its cache of two coroutine frames mostly misses, and then takes a slower path through jemalloc than operator new does.
target_compile_definitions(chordfs_options INTERFACE BOOST_ASIO_SEPARATE_COMPILATION BOOST_ASIO_NO_DEPRECATED
  BOOST_ASIO_DISABLE_BOOST_SOURCE_LOCATION BOOST_ASIO_DISABLE_AWAITABLE_FRAME_RECYCLING CHORDFS_VERSION="${PROJECT_VERSION}")
target_compile_options(chordfs_options INTERFACE -Wall -Wextra -Wno-missing-field-initializers -fno-omit-frame-pointer)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC's -Wshadow would also reject a parameter that is named after the member which it initializes. In a unity build it takes
  # every source for a header, and so warns of each coroutine that holds a lambda.
  target_compile_options(chordfs_options INTERFACE -Wshadow=local -Wno-subobject-linkage)
  # The optimizer warns wrongly of a local that unlinks itself from an intrusive list, and of the move of a small_vector.
  target_compile_options(chordfs_options INTERFACE -Wno-dangling-pointer -Wno-stringop-overread)
  # A unit takes a fifteenth less time if the compiler does not collect garbage below 2 GiB.
  target_compile_options(chordfs_options INTERFACE --param=ggc-min-heapsize=2097152)
else()
  target_compile_options(chordfs_options INTERFACE -Wshadow "SHELL:-Xclang -fno-pch-timestamp")
endif()
target_link_libraries(chordfs_options INTERFACE Boost::headers spdlog::spdlog)

include(CheckLinkerFlag)
check_linker_flag(CXX -fuse-ld=lld CHORDFS_HAS_LLD)
if(CHORDFS_HAS_LLD)
  target_link_options(chordfs_options INTERFACE -fuse-ld=lld)
endif()

# A new warning of a newer compiler or library fails the tests, but must not keep a user from building the programs.
if(CHORDFS_TESTS)
  target_compile_options(chordfs_options INTERFACE -Werror)
  target_compile_definitions(chordfs_options INTERFACE CHORDFS_PLANTED_DEFECTS)
else()
  # Packaged programs must not depend on where they were built. Test builds keep whole paths, which llvm-cov needs.
  target_compile_options(chordfs_options INTERFACE -ffile-prefix-map=${PROJECT_SOURCE_DIR}/= -ffile-prefix-map=${PROJECT_BINARY_DIR}/=)
endif()

if(NOT CHORDFS_SANITIZE)
  target_link_libraries(chordfs_options INTERFACE PkgConfig::JEMALLOC)
  # The assertions in the headers of Boost and Protocol Buffers are checked under sanitizers. CHECK does not depend on this.
  target_compile_definitions(chordfs_options INTERFACE NDEBUG)
else()
  target_compile_options(chordfs_options INTERFACE -fsanitize=${CHORDFS_SANITIZE} -fno-sanitize-recover=all -g1)
  target_link_options(chordfs_options INTERFACE -fsanitize=${CHORDFS_SANITIZE})
  # Instrumented code compiles faster with -O1. GCC's optimizer warns of paths that only the instrumentation has made.
  target_compile_options(chordfs_options INTERFACE -O1 -Wno-error)
  if(CHORDFS_SANITIZE MATCHES "undefined")
    # AddressSanitizer reports the use of a null or out-of-bounds pointer as well.
    target_compile_options(chordfs_options INTERFACE -fno-sanitize=null,vptr,object-size)
    # As a shared library beside libasan, GCC's libubsan ignores log_path, and a daemon has no standard error.
    target_link_options(chordfs_options INTERFACE "$<$<CXX_COMPILER_ID:GNU>:-static-libasan;-static-libubsan>")
  endif()
endif()
