add_subdirectory(raft)
add_subdirectory(copies)

set(from ${CMAKE_CURRENT_SOURCE_DIR}/arc.proto)
set(to ${PROJECT_BINARY_DIR}/daemon/arc/arc.pb)
add_custom_command(OUTPUT ${to}.cc ${to}.h
  COMMAND protobuf::protoc --cpp_out=${PROJECT_BINARY_DIR} --proto_path=${PROJECT_SOURCE_DIR} ${from}
  DEPENDS ${from} COMMENT "protoc arc.proto")

chordfs_library(chordfs_arc
  SOURCES applier.cc arc_records.cc arcs.cc arcs_drive.cc arcs_replicas.cc log_writer.cc messenger.cc news_log.cc node_news.cc room_watch.cc seeker.cc snapshots.cc view_changer.cc ${to}.cc
  DEPENDS chordfs_copies chordfs_raft chordfs_rpc chordfs_store)
