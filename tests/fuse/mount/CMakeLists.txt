chordfs_test(fuse_mount_test
  SOURCES ../fs/mounts.cc attributes_test.cc directory_test.cc flags_test.cc kernel_file_test.cc kernel_inodes_test.cc mount_point_test.cc
    options_test.cc owners_test.cc polling_test.cc receive_buffer_test.cc rights_test.cc subtree_test.cc whole_write_test.cc
    direct_io_test.cc page_twins_test.cc mapped_writes_test.cc mappings_test.cc requests_test.cc signals_test.cc
  DEPENDS chordfs_mount chordfs_local_client chordfs_rpc chordfs_sim
  LABEL unit)

chordfs_test(disk_cache_test
  SOURCES cache_directory_test.cc
  DEPENDS chordfs_mount chordfs_rpc
  LABEL unit)

chordfs_test(invalidator_test
  SOURCES invalidator_test.cc
  DEPENDS chordfs_invalidator chordfs_rpc
  LABEL unit tsan)
