chordfs_library(chordfs_base
  SOURCES activity.cc activity_report.cc asio.cc at_once.cc bytes.cc check.cc formatter.cc log_format.cc log_limiter.cc mount_table.cc printable.cc private_process.cc range_set.cc result.cc state_directory.cc task.cc utf8.cc
  DEPENDS fmt::fmt PkgConfig::ISAL protobuf::libprotobuf)

chordfs_library(chordfs_command_line
  SOURCES command_line.cc
  DEPENDS chordfs_base CLI11::CLI11)

# Linked as objects. From an archive the linker would leave this out, because no code but the allocator's refers to it.
add_library(chordfs_memory OBJECT memory.cc)
target_link_libraries(chordfs_memory PRIVATE chordfs_options)
chordfs_precompile(chordfs_memory)
