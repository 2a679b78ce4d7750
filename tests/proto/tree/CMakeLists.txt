chordfs_test(tree_test
  SOURCES keys_test.cc members_test.cc overlay_test.cc entry_steps_test.cc inode_steps_test.cc data_steps_test.cc file_locks_test.cc writers_test.cc
          flags_test.cc session_test.cc transaction_test.cc query_test.cc garbage_test.cc partition_test.cc
          housekeeping_test.cc record_format_test.cc scans_test.cc world.cc contents_test.cc seldom_test.cc
          named_world.cc trash_test.cc sums_test.cc claims_test.cc
          snapshots/catalog_test.cc snapshots/cuts_test.cc snapshots/history_test.cc
  DEPENDS chordfs_tree
  LABEL unit)

chordfs_test(tree_model_test
  SOURCES model_test.cc chaos_test.cc hostile_test.cc world.cc
  DEPENDS chordfs_tree rapidcheck
  LABEL unit)
# rapidcheck draws its own seed, and prints what repeats a failure: RC_PARAMS="reproduce=…".
set_tests_properties(tree_model_test PROPERTIES ENVIRONMENT "RC_PARAMS=max_success=500")

# Not a test: prints how long single log entries hold up their arc. build-test/tests/entries_bench
add_executable(entries_bench EXCLUDE_FROM_ALL entries_bench.cc world.cc)
set_target_properties(entries_bench PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(entries_bench PRIVATE chordfs_arc chordfs_store chordfs_tree)
chordfs_precompile(entries_bench)
