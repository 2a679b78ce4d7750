chordfs_library(chordfs_overview
  SOURCES block_health.cc class_health.cc domains.cc health.cc health_said.cc health_words.cc nodes.cc partial_failures.cc recovery.cc
  DEPENDS chordfs_client chordfs_state Boost::json)
