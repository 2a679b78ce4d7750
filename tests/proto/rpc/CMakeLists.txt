chordfs_test(endpoint_test
  SOURCES connector_test.cc endpoint_test.cc reach_test.cc
  DEPENDS chordfs_rpc
  LABEL unit)

chordfs_test(asio_runtime_test
  SOURCES asio_runtime_test.cc timer_queue_test.cc
  DEPENDS chordfs_rpc
  LABEL unit)

chordfs_test(tcp_transport_test
  SOURCES guard_test.cc handshakes_test.cc inspection_test.cc limits_test.cc local_drops_test.cc misbehaviour_test.cc raw_peer.cc
    slow_peers_test.cc tcp_transport_test.cc tls_stream_test.cc
  DEPENDS chordfs_rpc
  LABEL unit)

chordfs_test(io_threads_test
  SOURCES io_threads_test.cc
  DEPENDS chordfs_rpc
  LABEL unit tsan)

# Not a test: prints what calls cost. build-test/tests/calls_bench
add_executable(calls_bench EXCLUDE_FROM_ALL calls_bench.cc)
set_target_properties(calls_bench PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(calls_bench PRIVATE chordfs_rpc GTest::gtest)
chordfs_precompile(calls_bench)
