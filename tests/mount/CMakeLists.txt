# Shell tests on real processes and real mounts; see ../README.md. Only one of them runs at a time (RESOURCE_LOCK),
# because each keeps the machine busy. They start before other tests (COST), so that simulations can use the rest of the
# processors all the while.
foreach(test basic counts beginnings keeper paused under_way append append_whole privileges options memory errors session cli status lost_node web completion bad_input private keys relay full_disk one_full full_ring garbage ring_gone hard hostile
    which_ring cloned_node user_namespace service machines
    two_mounts coherence locks
    trash trash_room copies quotas snapshots snapshots_postgres
    overlay new_addresses addresses still_referred
    git make sqlite postgres rsync vim fio
    old_kernel posix_basics random_writes upgrade recover restart relaxed kill_all kill_one soak churn many_entries split many_tables big_file many_pieces tree_copy busy bench)
  # timeout(1) ends a test that takes too long, because ctest would kill the script and leave its mounts and nodes
  # behind.
  set(seconds 1500)
  math(EXPR seconds_at_most "${seconds} + 120")
  add_test(NAME mount_${test} COMMAND timeout -k 60 ${seconds} ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(mount_${test} PROPERTIES
    LABELS mount COST 1000 RESOURCE_LOCK machine SKIP_RETURN_CODE 77 TIMEOUT ${seconds_at_most}
    ENVIRONMENT CHORDFS_BIN=${CMAKE_BINARY_DIR}/bin)
endforeach()
# This test runs a Linux kernel as a program, some ten times slower than the machine. Beside simulations its calls would
# take seconds.
set_tests_properties(mount_old_kernel PROPERTIES RUN_SERIAL ON)
