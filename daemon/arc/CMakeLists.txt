add_subdirectory(raft)

chordfs_protoc(arc generated)

chordfs_library(chordfs_arc
  SOURCES applier.cc arc_records.cc arcs.cc arcs_cross_check.cc arcs_damage.cc arcs_drive.cc arcs_replicas.cc arcs_verifier.cc
    consistency_checker.cc log_reader.cc log_writer.cc messenger.cc quiescence.cc room_watch.cc
    snapshot_source.cc snapshots.cc
    membership/seeker.cc membership/view_changer.cc
    news/condition_news.cc news/news_log.cc news/node_news.cc
    ${generated}
  DEPENDS chordfs_block_store chordfs_raft chordfs_rpc chordfs_store)
