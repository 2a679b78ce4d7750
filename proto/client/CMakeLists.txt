chordfs_library(chordfs_client
  SOURCES arc_call.cc block_client.cc bucket_comparison.cc client.cc introductions.cc leases.cc locations.cc lookup.cc
    position.cc ring_client.cc router.cc router_walk.cc routing/holders.cc routing/outages.cc session_client.cc verifier/write_verifier.cc
    routing/holder_choice.cc whole_ring.cc
  DEPENDS chordfs_cluster chordfs_rpc)
