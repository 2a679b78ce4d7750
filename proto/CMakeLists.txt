chordfs_folders(base id wire keys rpc client overview)
