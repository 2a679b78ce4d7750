target_sources(chordfs_fs PRIVATE
  access_times.cc location.cc namespace.cc plan.cc xattrs.cc)
