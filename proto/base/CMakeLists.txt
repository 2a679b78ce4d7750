chordfs_library(chordfs_base
  SOURCES activity.cc activity_report.cc asio.cc at_once.cc bytes.cc check.cc range_set.cc result.cc run_queue.cc task.cc
    process/log_format.cc process/log_limiter.cc process/mount_table.cc process/private_process.cc
    process/state_directory.cc
    text/formatter.cc text/printable.cc text/quantities.cc text/utf8.cc text/words.cc
  DEPENDS fmt::fmt PkgConfig::ISAL protobuf::libprotobuf)

chordfs_library(chordfs_command_line
  SOURCES process/command_line.cc process/config_file.cc
  DEPENDS chordfs_base CLI11::CLI11)
# toml++ is compiled from its headers, so that the packages need not bundle its shared library.
target_include_directories(chordfs_command_line SYSTEM PRIVATE ${TOML_INCLUDE_DIRS})

# Linked as objects. From an archive the linker would leave this out, because no code but the allocator's refers to it.
add_library(chordfs_memory OBJECT process/memory.cc)
target_link_libraries(chordfs_memory PRIVATE chordfs_options)
chordfs_precompile(chordfs_memory)
