# A library of its own, so that the simulator can use it without a whole node.
chordfs_library(chordfs_order
  SOURCES placement/arc_members.cc placement/identity_search.cc placement/order.cc placement/roster_order.cc
  DEPENDS chordfs_cluster chordfs_ring)

chordfs_library(chordfs_planner
  SOURCES planner/assignment.cc planner/planner.cc planner/slot_shares.cc
  DEPENDS chordfs_cluster chordfs_state chordfs_wire)

chordfs_library(chordfs_node
  SOURCES belongs.cc decommission.cc node.cc node_placement.cc node_relay.cc node_requests.cc
    auth/key_list.cc auth/key_service.cc auth/session_owners.cc
    background/garbage.cc background/name_walk.cc background/outboxes.cc background/ring_level.cc
    background/usage_propagator.cc background/trash.cc
    blocks/adoption.cc blocks/block_finder.cc blocks/block_peers.cc blocks/block_requests.cc blocks/block_service.cc
    blocks/block_writer.cc blocks/deleter.cc blocks/fetcher.cc blocks/findings.cc blocks/range_read.cc
    blocks/surveyor.cc blocks/table_cache.cc blocks/table_keeper.cc
    blocks/transfer_rules.cc
    cluster/eviction.cc cluster/identities.cc cluster/lost_nodes.cc cluster/roster_keeper.cc cluster/roster_watch.cc
    cluster/self_check.cc cluster/store_watch.cc
    metadata/tree_delegations.cc metadata/tree_queries.cc metadata/tree_service.cc metadata/tree_waits.cc
    sessions/inode_queue.cc sessions/leader_news.cc sessions/leases.cc sessions/lock_queue.cc sessions/lock_revoker.cc
    sessions/lock_service.cc sessions/mount_reports.cc sessions/recalls.cc sessions/session_table.cc
    sessions/session_watch.cc sessions/shared_flushes.cc
    shared/chores.cc shared/delete_blocks.cc shared/propose.cc shared/ring_clock.cc shared/settings_watch.cc shared/soft_state.cc
    snapshots/change_filter.cc snapshots/cut_gate.cc snapshots/live_cuts.cc snapshots/pin_finder.cc
    snapshots/snapshot_taker.cc snapshots/trimmer.cc
    transactions/partition_repair.cc transactions/splitter.cc transactions/transactions.cc
  DEPENDS chordfs_arc chordfs_client chordfs_legacy chordfs_order chordfs_overview chordfs_planner chordfs_ring
    chordfs_snapshots chordfs_tree)
