# chordfs_library(NAME SOURCES a.cc … DEPENDS lib …): one static library per folder, named after it.
# chordfs_program(NAME SOURCES … DEPENDS …): a program in build/bin.
# chordfs_test(NAME SOURCES … DEPENDS … LABEL … [FILTER …] [SHARDS n] [UNOPTIMIZED]): a GoogleTest program and its ctest entry.
#   UNOPTIMIZED compiles it like a unit test, which suits short simulations.
#   tests/README.md explains the labels. The target tests_LABEL builds all programs of a label.
# chordfs_test_entry(NAME PROGRAM … LABEL … [FILTER …] [SHARDS n]): a further entry for some tests of such a program.
#   FILTER is GoogleTest's. SHARDS divides the tests among n entries, so that a long program uses several cores.
# chordfs_fuzz(NAME SOURCES … DEPENDS … RUNS n): a libFuzzer program, built where CHORDFS_SANITIZE has fuzzer-no-link; its
#   ctest entry, label fuzz, runs the corpus tests/fuzz/corpus/NAME and then n changed inputs (tests/fuzz/run.sh).

function(chordfs_library name)
  cmake_parse_arguments(arg "" "" "SOURCES;DEPENDS" ${ARGN})
  add_library(${name} STATIC ${arg_SOURCES})
  target_link_libraries(${name} PUBLIC chordfs_options ${arg_DEPENDS})
  chordfs_precompile(${name})
endfunction()

# Compiles NAME.proto of this folder, and appends what comes of it to a list of sources.
function(chordfs_protoc name sources)
  set(from ${CMAKE_CURRENT_SOURCE_DIR}/${name}.proto)
  set(to ${CMAKE_CURRENT_BINARY_DIR}/${name}.pb)
  add_custom_command(OUTPUT ${to}.cc ${to}.h
    COMMAND protobuf::protoc --cpp_out=${PROJECT_BINARY_DIR} --proto_path=${PROJECT_SOURCE_DIR} ${from}
    DEPENDS ${from} COMMENT "protoc ${name}.proto")
  set_source_files_properties(${to}.cc PROPERTIES COMPILE_OPTIONS "-Wno-error;-w")
  set(${sources} ${${sources}} ${to}.cc ${to}.h PARENT_SCOPE)
endfunction()

function(chordfs_program name)
  cmake_parse_arguments(arg "" "" "SOURCES;DEPENDS" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  target_link_libraries(${name} PRIVATE chordfs_options chordfs_memory ${arg_DEPENDS})
  chordfs_precompile(${name})
endfunction()

function(chordfs_test name)
  cmake_parse_arguments(arg "UNOPTIMIZED" "SHARDS;FILTER" "SOURCES;DEPENDS;LABEL" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
  target_link_libraries(${name} PRIVATE chordfs_options ${arg_DEPENDS} GTest::gtest GTest::gmock GTest::gtest_main)
  if(arg_UNOPTIMIZED OR "unit" IN_LIST arg_LABEL)
    set(chordfs_precompiled chordfs_unit_test_headers)
    target_compile_options(${name} PRIVATE ${chordfs_unit_test_options})
  endif()
  chordfs_precompile(${name})
  chordfs_test_entry(${name} PROGRAM ${name} LABEL ${arg_LABEL} FILTER ${arg_FILTER} SHARDS ${arg_SHARDS})
endfunction()

function(chordfs_test_entry name)
  cmake_parse_arguments(arg "" "PROGRAM;SHARDS;FILTER" "LABEL" ${ARGN})
  set(command ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:${arg_PROGRAM}>)
  if(arg_FILTER)
    list(APPEND command --gtest_filter=${arg_FILTER})
  endif()
  if(arg_SHARDS)
    foreach(shard RANGE 1 ${arg_SHARDS})
      math(EXPR index "${shard} - 1")
      add_test(NAME ${name}_${shard} COMMAND ${command})
      set_tests_properties(${name}_${shard} PROPERTIES LABELS "${arg_LABEL}" TIMEOUT 3600 COST 100 ENVIRONMENT
        "GTEST_TOTAL_SHARDS=${arg_SHARDS};GTEST_SHARD_INDEX=${index}")
    endforeach()
  else()
    add_test(NAME ${name} COMMAND ${command})
    set_tests_properties(${name} PROPERTIES LABELS "${arg_LABEL}" TIMEOUT 3600)
  endif()
  foreach(label ${arg_LABEL})
    if(NOT TARGET tests_${label})
      add_custom_target(tests_${label})
    endif()
    add_dependencies(tests_${label} ${arg_PROGRAM})
  endforeach()
endfunction()

function(chordfs_fuzz name)
  cmake_parse_arguments(arg "" "RUNS" "SOURCES;DEPENDS" ${ARGN})
  if(NOT CHORDFS_SANITIZE MATCHES "fuzzer-no-link")
    return()
  endif()
  add_executable(${name} ${arg_SOURCES})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
  target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  target_link_libraries(${name} PRIVATE chordfs_options ${arg_DEPENDS})
  chordfs_precompile(${name})
  add_test(NAME ${name} COMMAND ${PROJECT_SOURCE_DIR}/tests/fuzz/run.sh $<TARGET_FILE:${name}>
    ${PROJECT_SOURCE_DIR}/tests/fuzz/corpus/${name} ${PROJECT_BINARY_DIR}/fuzz/${name} ${arg_RUNS})
  set_tests_properties(${name} PROPERTIES LABELS fuzz)
  if(NOT TARGET tests_fuzz)
    add_custom_target(tests_fuzz)
  endif()
  add_dependencies(tests_fuzz ${name})
endfunction()

# Precompiled headers: Asio, protobuf and GoogleTest cost seconds per source file otherwise.
function(chordfs_precompile name)
  if(name STREQUAL "chordfs_base")
    target_precompile_headers(${name} PRIVATE ${PROJECT_SOURCE_DIR}/tools/cmake/precompiled.h)
  else()
    target_precompile_headers(${name} REUSE_FROM ${chordfs_precompiled})
  endif()
endfunction()
set(chordfs_precompiled chordfs_base)

# chordfs_precompile_more(NAME HEADERS … DEPENDS … OPTIONS …): a library NAME whose precompiled header also has the messages and
# these headers. chordfs_precompile uses that of the library which the variable chordfs_precompiled names.
function(chordfs_precompile_more name)
  cmake_parse_arguments(arg "" "" "HEADERS;DEPENDS;OPTIONS" ${ARGN})
  file(CONFIGURE OUTPUT ${name}.cc CONTENT "")
  add_library(${name} STATIC ${CMAKE_CURRENT_BINARY_DIR}/${name}.cc)
  target_link_libraries(${name} PRIVATE chordfs_options chordfs_wire ${arg_DEPENDS})
  target_precompile_headers(${name} PRIVATE ${PROJECT_SOURCE_DIR}/tools/cmake/precompiled.h
    <algorithm> <deque> <filesystem> <set> <proto/base/lru.h> <proto/base/result.h> <proto/base/task.h> <proto/wire/rpc.pb.h>
    ${arg_HEADERS})
  target_compile_options(${name} PRIVATE ${arg_OPTIONS})
endfunction()

# Adds the folders named, in this order; one without a CMakeLists.txt (a folder of scripts) is passed over.
function(chordfs_folders)
  foreach(folder ${ARGN})
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
      add_subdirectory(${folder})
    endif()
  endforeach()
endfunction()
