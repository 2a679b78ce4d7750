target_sources(chordfs_fs PRIVATE
  attributes.cc commit.cc commit_plan.cc compactor.cc copying.cc data_runs.cc defragmenter.cc directory_read_ahead.cc
  holes.cc migration.cc quotas.cc reader.cc
  write_behind.cc write_through.cc)
