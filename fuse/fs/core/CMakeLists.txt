target_sources(chordfs_fs PRIVATE
  appending.cc core.cc failures.cc inode_locks.cc journal.cc journal_sending.cc names_behind.cc taking_over.cc writing.cc)
