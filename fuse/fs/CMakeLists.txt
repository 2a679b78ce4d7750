# From the bottom up: each folder may include only those before it, and calls.h, ino.h and interruption.h.
chordfs_folders(memos remembered core data locks entries)

chordfs_library(chordfs_fs
  SOURCES coherence.cc files.cc filesystem.cc resumption.cc
  DEPENDS chordfs_entries chordfs_locks chordfs_data)
