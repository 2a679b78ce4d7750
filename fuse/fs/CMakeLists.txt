# From the bottom up: each folder may include only those before it, and calls.h, ino.h and interruption.h.
chordfs_folders(handoff cache)

# The folders from core upwards form one library, because all their files include the large core/core.h.
chordfs_library(chordfs_fs
  SOURCES coherence.cc files.cc filesystem.cc resumption.cc
  DEPENDS chordfs_handoff chordfs_cache)
chordfs_folders(core data locks entries)
