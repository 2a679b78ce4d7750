chordfs_test(store_test
  SOURCES block_file_test.cc block_store_test.cc crash_test.cc data_directory_test.cc disk_contract_test.cc empty_ranges_test.cc log_files_test.cc log_record_test.cc many_tables_test.cc
    real_disk_test.cc record_engine_test.cc room_test.cc scan_test.cc sim_disk_test.cc sync_mark_test.cc
  DEPENDS chordfs_store chordfs_sim_disk
  LABEL unit tsan)

# Not a test: prints what the machine's disk gives through RealDisk. build-test/tests/store_bench [directory]
add_executable(store_bench EXCLUDE_FROM_ALL store_bench.cc)
set_target_properties(store_bench PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(store_bench PRIVATE chordfs_store)
chordfs_precompile(store_bench)
