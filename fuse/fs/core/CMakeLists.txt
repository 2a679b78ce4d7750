target_sources(chordfs_fs PRIVATE
  abandoned_calls.cc ancestors.cc attribute_cache.cc core.cc dirty_data.cc inode_table.cc loss_log.cc metadata_store.cc mount_session.cc
  partition_times.cc transactions.cc trash_wait.cc write_delegations.cc writeback_errors.cc
  delegation/acquirer.cc delegation/arc_scheduler.cc delegation/delegations.cc delegation/journal.cc delegation/journal_sending.cc
  delegation/pending_blocks.cc
  inode/appending.cc inode/drain_state.cc inode/failures.cc inode/inode_locks.cc inode/writing.cc)
