# The CSI driver is optional: it exists only where gRPC is installed, and a release build makes it only when asked to.
# pkg-config would need half a minute for the dependencies among Abseil's libraries.
find_library(CHORDFS_GRPC grpc++)
find_library(CHORDFS_GPR gpr)
find_library(CHORDFS_ABSL_SYNCHRONIZATION absl_synchronization)
find_program(CHORDFS_GRPC_PLUGIN grpc_cpp_plugin)
if(NOT CHORDFS_GRPC OR NOT CHORDFS_GRPC_PLUGIN)
  return()
endif()
if(NOT CHORDFS_TESTS)
  set_directory_properties(PROPERTIES EXCLUDE_FROM_ALL ON)
endif()

set(generated)
foreach(name protocol/csi protocol/registration)
  chordfs_protoc(${name} generated)
  set(from ${CMAKE_CURRENT_SOURCE_DIR}/${name}.proto)
  set(to ${CMAKE_CURRENT_BINARY_DIR}/${name}.grpc.pb)
  add_custom_command(OUTPUT ${to}.cc ${to}.h
    COMMAND protobuf::protoc --plugin=protoc-gen-grpc=${CHORDFS_GRPC_PLUGIN} --grpc_out=${PROJECT_BINARY_DIR}
      --proto_path=${PROJECT_SOURCE_DIR} ${from}
    DEPENDS ${from} COMMENT "gRPC services of ${name}.proto")
  list(APPEND generated ${to}.cc ${to}.h)
endforeach()
chordfs_protoc(protocol/state generated)
add_library(chordfs_csi_messages STATIC ${generated})
# A test build does not wait for the stubs to be optimized.
target_compile_options(chordfs_csi_messages PRIVATE $<$<BOOL:${CHORDFS_TESTS}>:-O0> -w)
# Debian's Abseil includes <ciso646>, which answers with a #warning.
target_compile_options(chordfs_csi_messages INTERFACE -Wno-cpp)
target_link_libraries(chordfs_csi_messages PUBLIC chordfs_options protobuf::libprotobuf
  ${CHORDFS_GRPC} ${CHORDFS_GPR} ${CHORDFS_ABSL_SYNCHRONIZATION})

chordfs_library(chordfs_csi_protocol
  SOURCES protocol/capability.cc protocol/ids.cc protocol/promotion.cc protocol/ring_access.cc protocol/server.cc
  DEPENDS chordfs_csi_messages chordfs_cli_volumes chordfs_mirror chordfs_mount)

chordfs_library(chordfs_csi_node
  SOURCES mounter/channel.cc mounter/mount_process.cc mounter/mounter.cc mounter/state_directory.cc
    mounter/worker.cc
    node/bind_mounts.cc node/mount_store.cc node/node_service.cc
  DEPENDS chordfs_csi_protocol)

chordfs_library(chordfs_csi_controller
  SOURCES controller/controller_service.cc controller/ring_worker.cc controller/snapshots.cc controller/volume_directory.cc
    controller/volumes.cc
  DEPENDS chordfs_csi_protocol)

chordfs_library(chordfs_csi_api_server
  SOURCES cluster/api_server.cc
  DEPENDS chordfs_cli_frame)

chordfs_library(chordfs_csi_cluster
  SOURCES cluster/key_secret.cc cluster/local_ring.cc cluster/probe.cc cluster/secrets.cc cluster/storage.cc cluster/zone.cc
  DEPENDS chordfs_cli_admin chordfs_csi_api_server chordfs_csi_messages)

chordfs_program(chordfs-csi
  SOURCES main.cc
  DEPENDS chordfs_csi_cluster chordfs_csi_controller chordfs_csi_node)
