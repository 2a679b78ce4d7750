chordfs_test(base_test
  SOURCES activity_test.cc at_end_test.cc at_once_test.cc bytes_test.cc latencies_test.cc log_limiter_test.cc printable_test.cc result_test.cc task_test.cc utf8_test.cc
    await_test.cc config_file_test.cc quantities_test.cc run_queue_test.cc
  DEPENDS chordfs_command_line chordfs_rpc rapidcheck
  LABEL unit)
