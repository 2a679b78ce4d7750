chordfs_library(chordfs_tree
  SOURCES keys.cc overlay.cc seldom.cc state.cc locks.cc members.cc file_locks.cc lock_sheets.cc cuts.cc extents.cc steps.cc inode_steps.cc data_steps.cc partition_steps.cc partitions.cc preallocation.cc sessions.cc
          transactions.cc housekeeping.cc queries.cc record_format.cc tree.cc
          inode_names.cc trash.cc shares.cc sums.cc quotas.cc history.cc trimming.cc ring_settings.cc
  DEPENDS chordfs_state chordfs_wire)
