chordfs_library(chordfs_startup
  SOURCES entrance.cc identity_note.cc note_keeper.cc start.cc store_replacement.cc twins.cc
  DEPENDS chordfs_node)

chordfs_program(chordfs-node
  SOURCES identity_host.cc main.cc options.cc
  DEPENDS chordfs_command_line chordfs_startup chordfs_web PkgConfig::SYSTEMD)
