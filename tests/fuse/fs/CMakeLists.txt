chordfs_test(fs_test
  SOURCES concurrent_test.cc data_runs_test.cc core/journal_test.cc data_test.cc faults_test.cc holes_test.cc kept_locks_test.cc locks_test.cc mounts.cc cache/delegated_records_test.cc namespace_test.cc partitions_test.cc parts_test.cc rename_test.cc two_mounts_test.cc
    core/writeback_errors_test.cc data/dead_bytes_test.cc data/quotas_test.cc flush_test.cc streams_test.cc unsent_test.cc
  DEPENDS chordfs_fs chordfs_local_client chordfs_sim
  LABEL unit)

# The parts that decide by themselves: without a ring, without a mount.
chordfs_test(fs_parts_test
  SOURCES core/appending_test.cc core/background_commit_test.cc core/failures_test.cc core/inode_locks_test.cc core/kernel_pages_test.cc core/policy_test.cc core/write_delegation_test.cc core/writing_test.cc
    data/upload_window_test.cc
    data/capacity_test.cc data/commit_plan_test.cc handoff/memos_test.cc cache/known_contents_test.cc cache/listings_test.cc cache/lookups_test.cc
    cache/rope_test.cc
  DEPENDS chordfs_fs
  LABEL unit)
