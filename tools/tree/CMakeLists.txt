chordfs_library(chordfs_tree_tools
  SOURCES attributes.cc caller.cc class_definitions.cc class_walk.cc paths.cc reconcile.cc roll_back.cc roll_back_plan.cc
    snapshot_pin.cc sums.cc undo.cc
  DEPENDS chordfs_cli_output chordfs_fs chordfs_overview)
