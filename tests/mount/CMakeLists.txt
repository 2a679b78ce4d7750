# Shell tests on real processes and real mounts; see ../README.md. They run in two lanes, one at a time in each
# (RESOURCE_LOCK). They start before other tests (COST), so that simulations can use the rest of the processors all the
# while.

# These keep the machine busy.
set(working basic counts beginnings keeper append append_whole privileges memory session web full_disk one_full full_ring hostile
  two_mounts coherence trash trash_room copies quotas snapshots snapshots_postgres overlay
  git make sqlite postgres rsync fio
  random_writes upgrade restart kill_all power_loss kill_one churn many_entries split many_tables big_file many_pieces tree_copy)
# These mostly wait.
set(waiting paused under_way errors cli status lost_node completion private garbage ring_gone hard which_ring cloned_node
  every_step locks new_addresses still_referred vim recover)
# These take both lanes. Most make a mount namespace, which would keep another test's mounts alive.
set(alone options bad_input keys relay user_namespace service machines addresses posix_basics relaxed soak bench busy
  old_kernel)

# timeout(1) ends a test that takes too long, because ctest would kill the script and leave its mounts and nodes behind.
set(seconds 1500)
math(EXPR seconds_at_most "${seconds} + 120")
foreach(test ${working} ${waiting} ${alone})
  set(lanes lane0 lane1)
  set(parity 0)
  if(test IN_LIST working)
    set(lanes lane0)
  elseif(test IN_LIST waiting)
    set(lanes lane1)
    set(parity 1)
  endif()
  add_test(NAME mount_${test} COMMAND timeout -k 60 ${seconds} ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(mount_${test} PROPERTIES
    LABELS mount COST 1000 RESOURCE_LOCK "${lanes}" SKIP_RETURN_CODE 77 TIMEOUT ${seconds_at_most}
    ENVIRONMENT "CHORDFS_BIN=${CMAKE_BINARY_DIR}/bin;CHORDFS_TEST_PORT_PARITY=${parity}")
endforeach()
# This test runs a Linux kernel as a program, some ten times slower than the machine. Beside simulations its calls would
# take seconds.
set_tests_properties(mount_old_kernel PROPERTIES RUN_SERIAL ON)
