add_subdirectory(raft)
add_subdirectory(copies)

chordfs_protoc(arc generated)

chordfs_library(chordfs_arc
  SOURCES applier.cc arc_records.cc arcs.cc arcs_drive.cc arcs_replicas.cc condition_news.cc log_writer.cc messenger.cc news_log.cc node_news.cc room_watch.cc seeker.cc snapshots.cc view_changer.cc ${generated}
  DEPENDS chordfs_copies chordfs_raft chordfs_rpc chordfs_store)
