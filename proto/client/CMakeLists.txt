chordfs_library(chordfs_client
  SOURCES arc_call.cc block_client.cc bucket_comparison.cc client.cc directory_reader.cc introductions.cc leases.cc
    locations.cc lookup.cc position.cc ring_client.cc router.cc router_walk.cc routing/holder_choice.cc
    routing/holders.cc routing/outages.cc session/open_sessions.cc session_client.cc
    verifier/write_verifier.cc whole_ring.cc
  DEPENDS chordfs_cluster chordfs_rpc)
