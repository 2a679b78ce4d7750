chordfs_test(wire_test
  SOURCES acl_test.cc block_shards_test.cc corpus_test.cc ctime_test.cc frame_test.cc lock_ranges_test.cc names_test.cc request_words_test.cc rights_test.cc settings_test.cc
    storage_class_test.cc
  DEPENDS chordfs_wire
  LABEL unit)
