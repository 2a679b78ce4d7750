# A library of its own, so that the simulator can use it without a whole node.
chordfs_library(chordfs_order
  SOURCES failure_domains.cc order.cc
  DEPENDS chordfs_ring)

chordfs_library(chordfs_node
  SOURCES belongs.cc chores.cc garbage.cc key_list.cc key_service.cc leases.cc lock_queue.cc lock_service.cc lost_nodes.cc mount_reports.cc node.cc node_requests.cc outboxes.cc propose.cc ring_clock.cc ring_level.cc
    session_owners.cc session_watch.cc soft_state.cc splitter.cc transactions.cc tree_queries.cc tree_service.cc tree_waits.cc
    cut_gate.cc name_walk.cc settings_watch.cc snapshot_taker.cc sum_carrier.cc trash.cc trimmer.cc
    entrance.cc identity_note.cc note_keeper.cc start.cc twins.cc
  DEPENDS chordfs_arc chordfs_client chordfs_order chordfs_ring chordfs_tree)

chordfs_program(chordfs-node
  SOURCES identity_host.cc main.cc options.cc
  DEPENDS chordfs_command_line chordfs_node chordfs_web PkgConfig::SYSTEMD)
