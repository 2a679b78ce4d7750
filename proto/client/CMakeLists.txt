chordfs_library(chordfs_client
  SOURCES arc_call.cc client.cc introductions.cc leases.cc locations.cc lookup.cc position.cc ring_client.cc whole_ring.cc
  DEPENDS chordfs_rpc)
