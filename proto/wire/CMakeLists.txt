foreach(proto ring settings tree arc work rpc)
  chordfs_protoc(${proto} generated)
endforeach()

chordfs_library(chordfs_wire
  SOURCES acl.cc frame.cc lock_ranges.cc names.cc request_words.cc rights.cc settings.cc steps.cc work.cc ${generated}
  DEPENDS chordfs_id protobuf::libprotobuf)
