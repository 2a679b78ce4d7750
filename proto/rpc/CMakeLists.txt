chordfs_library(chordfs_rpc
  SOURCES endpoint.cc transport.cc
    health/call_watch.cc health/peer_health.cc health/prober.cc health/queueing_delay.cc health/relay.cc
    health/routing_transport.cc
    os/asio_runtime.cc os/io_threads.cc os/inspection.cc os/lasting_signals.cc os/timer_queue.cc
    stream/connector.cc stream/guard.cc stream/handshakes.cc stream/listening.cc stream/reach.cc stream/stream.cc
    stream/resolver.cc stream/threaded_stream.cc stream/tls_stream.cc
    tcp/connection_log.cc tcp/incoming.cc tcp/incoming_limits.cc tcp/link.cc tcp/local_drops.cc tcp/outgoing.cc
    tcp/send_queue.cc tcp/tcp_transport.cc
  DEPENDS chordfs_keys OpenSSL::SSL)
# <linux/tcp.h> clashes with the <netinet/tcp.h> of Asio.
set_source_files_properties(tcp/send_queue.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON SKIP_PRECOMPILE_HEADERS ON)
