chordfs_library(chordfs_rpc
  SOURCES asio_runtime.cc connection_log.cc connector.cc endpoint.cc guard.cc handshakes.cc incoming.cc incoming_limits.cc inspection.cc lasting_signals.cc link.cc listening.cc outgoing.cc reach.cc stream.cc tcp_transport.cc timer_queue.cc
          tls_stream.cc transport.cc web_server.cc
    web_request.cc
  DEPENDS chordfs_keys OpenSSL::SSL)
