# Whether a history could have happened at one place.
chordfs_library(chordfs_linearizable
  SOURCES linearizable.cc
  DEPENDS chordfs_sim)

# Clients and checks that several scenarios share.
chordfs_library(chordfs_load
  SOURCES books.cc found_tree.cc intruder.cc
  DEPENDS chordfs_fs chordfs_ring_world)
