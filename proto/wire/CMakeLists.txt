set(protos ring tree arc work rpc)
foreach(proto ${protos})
  set(from ${CMAKE_CURRENT_SOURCE_DIR}/${proto}.proto)
  set(to ${PROJECT_BINARY_DIR}/proto/wire/${proto}.pb)
  add_custom_command(OUTPUT ${to}.cc ${to}.h
    COMMAND protobuf::protoc --cpp_out=${PROJECT_BINARY_DIR} --proto_path=${PROJECT_SOURCE_DIR} ${from}
    DEPENDS ${from} COMMENT "protoc ${proto}.proto")
  list(APPEND generated ${to}.cc ${to}.h)
endforeach()

chordfs_library(chordfs_wire
  SOURCES acl.cc frame.cc lock_ranges.cc names.cc request_words.cc rights.cc steps.cc work.cc ${generated}
  DEPENDS chordfs_id protobuf::libprotobuf)
set_source_files_properties(${generated} PROPERTIES COMPILE_OPTIONS "-Wno-error;-w")
