chordfs_library(chordfs_tree
  SOURCES queries.cc record_check.cc record_format.cc tree.cc
    admin/catalog_records.cc admin/holds.cc admin/members.cc admin/placement_records.cc admin/ring_settings.cc admin/snapshot_catalog.cc
    data/appends.cc data/change_counters.cc data/cuts.cc data/dead_blocks.cc data/extents.cc data/preallocation.cc
    lifetime/changes.cc lifetime/file_locks.cc lifetime/housekeeping.cc lifetime/lock_pages.cc lifetime/quotas.cc lifetime/sessions.cc
    lifetime/claims.cc lifetime/released_texts.cc lifetime/sums.cc lifetime/trash.cc lifetime/trimming.cc
    names/delegation.cc names/inode_names.cc names/partitions.cc names/replay.cc
    records/history.cc records/keys.cc records/locks.cc records/overlay.cc records/seldom.cc records/shares.cc
    records/session_headers.cc records/state.cc
    steps/data_steps.cc steps/inode_steps.cc steps/partition_steps.cc steps/steps.cc steps/transactions.cc
  DEPENDS chordfs_state chordfs_wire)
