chordfs_test(store_test
  SOURCES block_file_test.cc block_store_test.cc checked_iterator_test.cc crash_test.cc data_directory_test.cc disk_contract_test.cc empty_ranges_test.cc log_files_test.cc log_record_test.cc many_tables_test.cc
    device_kind_test.cc disk_writes_test.cc io_scheduler_test.cc real_disk_test.cc record_damage_test.cc record_engine_test.cc reed_solomon_test.cc room_test.cc scan_test.cc sim_disk_test.cc sync_mark_test.cc
  DEPENDS chordfs_block_store chordfs_sim_disk
  LABEL unit tsan)
# crash_test.cc starts its own program, which the kernel cannot do after a cross build.
if(CMAKE_CROSSCOMPILING_EMULATOR)
  target_compile_definitions(store_test PRIVATE CHORDFS_EMULATOR="${CMAKE_CROSSCOMPILING_EMULATOR}")
endif()

# These are no tests. Build one by its name; its first lines say what it measures.
foreach(bench store_bench index_bench)
  add_executable(${bench} EXCLUDE_FROM_ALL ${bench}.cc)
  set_target_properties(${bench} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
  target_link_libraries(${bench} PRIVATE chordfs_block_store)
  chordfs_precompile(${bench})
endforeach()
