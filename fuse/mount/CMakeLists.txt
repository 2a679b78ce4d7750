chordfs_library(chordfs_invalidator
  SOURCES invalidator.cc
  DEPENDS chordfs_base)

chordfs_library(chordfs_mount
  SOURCES attributes.cc callbacks.cc directory.cc flags.cc kept.cc kernel_inodes.cc killed_calls.cc line.cc memory_file.cc moved_names.cc operations.cc
    owners.cc receive_buffer.cc replace.cc request.cc rights.cc serve.cc session.cc unanswered.cc whole_write.cc work.cc
    keeper.cc launch.cc mount_options.cc mount_point.cc options.cc unmount_helper.cc
  DEPENDS chordfs_fs chordfs_client chordfs_command_line chordfs_invalidator PkgConfig::FUSE3)

chordfs_program(chordfs-mount
  SOURCES main.cc
  DEPENDS chordfs_mount chordfs_fs chordfs_client chordfs_rpc)
