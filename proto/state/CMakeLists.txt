chordfs_library(chordfs_state
  SOURCES defects.cc
  DEPENDS chordfs_base)
