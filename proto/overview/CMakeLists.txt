chordfs_library(chordfs_overview
  SOURCES domains.cc health.cc health_said.cc health_words.cc nodes.cc
  DEPENDS chordfs_client Boost::json)
