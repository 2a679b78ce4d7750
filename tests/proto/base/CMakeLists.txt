chordfs_test(base_test
  SOURCES activity_test.cc at_end_test.cc at_once_test.cc bytes_test.cc latencies_test.cc log_limiter_test.cc printable_test.cc result_test.cc task_test.cc utf8_test.cc
  DEPENDS chordfs_rpc
  LABEL unit)
