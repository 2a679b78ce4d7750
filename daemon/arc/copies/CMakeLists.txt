chordfs_library(chordfs_copies
  SOURCES block_sums.cc comparison.cc copies.cc debts.cc reading.cc repair.cc tombstones.cc
  DEPENDS chordfs_block_store chordfs_raft chordfs_rpc)
