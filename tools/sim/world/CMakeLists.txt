# A simulated node's disk: loses, tears, refuses.
chordfs_library(chordfs_sim_disk
  SOURCES disk.cc platter.cc
  DEPENDS chordfs_base)

# The virtual world: time, hosts and the network between them.
chordfs_library(chordfs_sim
  SOURCES chaos.cc events.cc executor.cc host.cc network.cc port.cc runtime.cc trace.cc transport.cc world.cc
  DEPENDS chordfs_rpc)
