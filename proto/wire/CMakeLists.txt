foreach(proto check ring settings placement tree arc work rpc)
  chordfs_protoc(${proto} generated)
endforeach()

chordfs_library(chordfs_wire
  SOURCES block_shards.cc frame.cc placement_table.cc requests/led_arc.cc requests/request_words.cc mirrors.cc rights.cc settings.cc steps.cc
    storage_class.cc work.cc posix/acl.cc posix/lock_ranges.cc posix/names.cc
    ${generated}
  DEPENDS chordfs_id protobuf::libprotobuf)
