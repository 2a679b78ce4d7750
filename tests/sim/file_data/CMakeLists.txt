chordfs_test(file_data_promises_test
  SOURCES attributes_test.cc blocks_test.cc flushes_test.cc pending_blocks_test.cc records_test.cc refusals_test.cc
          rollbacks_test.cc sharing_test.cc writes_test.cc ../../fuse/fs/mounts.cc
  DEPENDS chordfs_scenarios chordfs_local_client
  LABEL sim UNOPTIMIZED)
