# These shell tests run real processes and real mounts; see ../README.md. As root each has its own mount and network
# namespace (lib/lib.sh), so any test may run beside any other.

# The long tests start first, so that none of them runs alone at the end.
set(long machines upgrade posix_basics ring_gone recover still_referred service split postgres snapshots_postgres snapshots
  status full_ring sqlite coherence kill_one quotas hostile garbage every_step churn locks lost_node redundancy guards power_loss
  damaged_metadata upgrade_0e667dd upgrade_52decf3 upgrade_1938fd8 disks weights coding_convert coding_disks coding_small torture
  maintenance reboots sick_disks mirror_rounds mirror_drill mirror_life damage old_kernel_torture classes classes_apply classes_page)
set(short addresses append append_whole bad_input basic beginnings bench big_file busy cli cloned_node killed_calls completion copies counts
  errors fio full_disk git hard keeper keys kill_all make many_entries many_pieces many_tables memory new_addresses old_kernel
  one_full options overlay paused private privileges random_writes relaxed relay restart rsync session soak trash
  trash_room tree_copy two_mounts under_way user_namespace vim web which_ring across_mounts comebacks fallocate paths restore
  unmount quick_start backups image machine_keys nat subdir tmpfile typed volumes overwritten bench_round_trip lock_files
  local_reads system_calls docker mirror interfaces flushes write_verifier leave_keeps_voters foreign_blocks garbage_mounted
  forget_disk last_replica verify verify_lost verify_old recover_behind no_space returning adopt repair_limits sharing
  mirror_refusals drain_damaged narrow_uplink worker trace stalled_calls page_cache disk_cache device_flushes
  container_root classes_full classes_down vanished_disks)

# These tests do noticeably more with CHORDFS_TEST_FULL=1. For full_ring, lost_node, memory, new_addresses and ring_gone
# that is only the default number of arcs.
set(sized device_flushes backups append append_whole beginnings big_file busy churn coherence copies counts every_step fio full_ring garbage git hostile
  damaged_metadata keeper kill_all kill_one locks lost_node make many_entries many_pieces many_tables memory new_addresses old_kernel one_full
  overlay posix_basics postgres power_loss quotas random_writes recover relaxed restart ring_gone snapshots snapshots_postgres
  soak split sqlite trash trash_room tree_copy two_mounts upgrade vim redundancy upgrade_0e667dd weights overwritten lock_files
  system_calls coding_convert coding_disks upgrade_52decf3 upgrade_1938fd8 torture reboots mirror_rounds mirror_drill damage
  drain_damaged old_kernel_torture classes_apply)
# The quick tier leaves out these sized tests, which take the most CPU time. The deep tier runs them at full size.
set(deep busy churn coding_convert coding_disks every_step full_ring hostile lost_node many_entries many_tables memory
  old_kernel overwritten postgres power_loss redundancy snapshots_postgres soak split sqlite upgrade upgrade_0e667dd weights
  reboots mirror_drill old_kernel_torture)
# These tests assert limits in seconds with CHORDFS_TEST_TIMED=1, and need the machine for themselves then. At full size
# busy and old_kernel need that too: one overloads the machine, and the other is some ten times slower than the machine.
set(timed busy counts device_flushes kill_all kill_one locks many_pieces new_addresses old_kernel old_kernel_torture split system_calls
  upgrade web)
# These tests also run against programs that were built with sanitizers.
set(sanitized basic keeper kill_one two_mounts append cli trash disks overwritten coding_small trace disk_cache)

# These tests run with I/O threads, which a machine with two processors would not start by itself.
set(threaded basic big_file coherence disks fio hostile keeper kill_one memory paused two_mounts upgrade_0e667dd coding_convert
  upgrade_52decf3 upgrade_1938fd8)

# These tests also run on the lived-in ring (lib/lived_in_lib.sh). The others make rings of their own, count what is in the
# ring, or name paths from its root.
set(lived_in across_mounts append append_whole coherence fallocate fio git locks make overlay posix_basics postgres privileges
  restore rsync sqlite two_mounts vim every_step kill_one many_entries snapshots_postgres split still_referred backups
  sharing)

set(folders posix coherence apps crashes membership space security commands containers mirrors classes)
foreach(test ${long} ${short})
  set(script ${test})
  set(arguments)
  if(test MATCHES "^upgrade_(.+)$")
    set(script upgrade)
    set(arguments ${CMAKE_MATCH_1})
  elseif(test STREQUAL old_kernel_torture)
    set(script old_kernel)
    set(arguments torture)
  elseif(test STREQUAL quick_start)
    set(script session)
    set(arguments packaging/manual/quick-start.md)
  endif()
  # A test's folder is one of its labels.
  set(labels mount)
  foreach(folder ${folders})
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/${script}.sh)
      set(command ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/${script}.sh ${arguments})
      list(APPEND labels ${folder})
    endif()
  endforeach()
  if(labels STREQUAL mount)
    message(FATAL_ERROR "${script}.sh is in none of the folders of tests/mount")
  endif()
  foreach(label sized deep timed sanitized lived_in)
    if(test IN_LIST ${label})
      list(APPEND labels ${label})
    endif()
  endforeach()
  if(test IN_LIST deep AND NOT test IN_LIST sized)
    message(FATAL_ERROR "${test} is deep and not sized, so no tier would run it")
  endif()
  set(cost 1000)
  if(test IN_LIST long)
    set(cost 2000)
  endif()
  set(environment CHORDFS_BIN=${CMAKE_BINARY_DIR}/bin)
  if(test IN_LIST threaded)
    list(APPEND environment CHORDFS_IO_THREADS=2)
  endif()
  # timeout(1) ends a test that hangs, because ctest would kill the script and leave its mounts and nodes behind.
  set(seconds 1500)
  if(test STREQUAL damage)
    set(seconds 3000)  # Its 300 rounds take 40 minutes on a busy machine.
    set(cost 3000)
  endif()
  math(EXPR seconds_at_most "${seconds} + 120")
  add_test(NAME mount_${test} COMMAND timeout -k 60 ${seconds} ${command})
  set_tests_properties(mount_${test} PROPERTIES
    LABELS "${labels}" COST ${cost} SKIP_RETURN_CODE 77 TIMEOUT ${seconds_at_most}
    ENVIRONMENT "${environment}")
endforeach()
# These tests keep whole processors busy even at the short size, so fewer tests run beside them.
set_tests_properties(mount_busy mount_old_kernel mount_old_kernel_torture PROPERTIES PROCESSORS 2)
