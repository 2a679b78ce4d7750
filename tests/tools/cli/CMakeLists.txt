chordfs_test(cli_test
  SOURCES ../../fuse/fs/mounts.cc activity_test.cc circle_test.cc command_line_test.cc examination_test.cc fingers_test.cc health_test.cc
    local_file_test.cc node_file_test.cc nodes_test.cc progress_test.cc recovery_test.cc restore_test.cc suggestion_test.cc text_test.cc transfer_test.cc tree_test.cc
    layouts_test.cc table_test.cc typed_test.cc
  DEPENDS chordfs_cli chordfs_fs chordfs_local_client chordfs_sim chordfs_client chordfs_rpc chordfs_wire Boost::json rapidcheck
  LABEL unit)
