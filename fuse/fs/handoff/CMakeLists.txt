chordfs_protoc(memo generated)

chordfs_library(chordfs_handoff
  SOURCES memos.cc outcomes.cc session_memo.cc slots.cc written.cc ${generated}
  DEPENDS chordfs_client)
