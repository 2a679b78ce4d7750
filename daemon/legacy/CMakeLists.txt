chordfs_library(chordfs_legacy
  SOURCES block_sums.cc comparison.cc debts.cc legacy_blocks.cc reading.cc repair.cc replicator.cc
  DEPENDS chordfs_arc)
