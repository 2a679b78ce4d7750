chordfs_library(chordfs_invalidator
  SOURCES kernel/threads.cc page_cache/invalidator.cc
  DEPENDS chordfs_base)

chordfs_library(chordfs_mount
  SOURCES caller/caller_mounts.cc caller/kernel_file.cc caller/mappings.cc caller/rights.cc caller/signals.cc
    caller/system_call.cc
    disk_cache/cache_directory.cc disk_cache/local_disk_cache.cc
    kernel/attributes.cc kernel/directory.cc kernel/flags.cc kernel/kernel_inodes.cc kernel/moved_names.cc
    kernel/newer_protocol.cc kernel/owners.cc kernel/private_device.cc kernel/request.cc kernel/subtree.cc
    kernel/sync_option.cc kernel/whole_write.cc
    page_cache/direct_reads.cc page_cache/direct_writes.cc page_cache/kernel_sizes.cc page_cache/page_twins.cc
    page_cache/size_probe.cc page_cache/stalled_read_ahead.cc
    restart/fd_passing.cc restart/keeper.cc restart/kept.cc restart/line.cc restart/memory_file.cc restart/receive_buffer.cc
    restart/replace.cc restart/unanswered.cc
    serve/call_trace.cc serve/callbacks.cc serve/interrupted_calls.cc serve/operations.cc serve/serve.cc serve/session.cc
    serve/file_io.cc serve/privileges.cc serve/tracers.cc serve/work.cc
    startup/launch.cc startup/mount_options.cc startup/mount_point.cc startup/options.cc startup/unmount_helper.cc
  DEPENDS chordfs_fs chordfs_client chordfs_command_line chordfs_invalidator PkgConfig::FUSE3)

chordfs_program(chordfs-mount
  SOURCES main.cc
  DEPENDS chordfs_mount chordfs_fs chordfs_client chordfs_rpc)
