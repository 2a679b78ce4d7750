# The Chord paper's experiments, by our own ring.
chordfs_library(chordfs_experiments
  SOURCES command.cc experiment.cc exploration.cc picture.cc ring_bed.cc static_ring.cc
    churn.cc failures.cc latency.cc load.cc path_length.cc speed.cc storage.cc stretch.cc
  DEPENDS chordfs_explore chordfs_order chordfs_planner chordfs_raft chordfs_ring chordfs_sim Boost::json)
