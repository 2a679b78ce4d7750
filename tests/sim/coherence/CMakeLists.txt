chordfs_test(coherence_promises_test
  SOURCES answers_test.cc caches_test.cc client_test.cc grants_test.cc leader_test.cc lock_records_test.cc
    lock_waits_test.cc locks_test.cc news_test.cc open_inodes_test.cc pages_test.cc session_watch_test.cc silence_test.cc
  DEPENDS chordfs_scenarios
  LABEL sim
  UNOPTIMIZED)
