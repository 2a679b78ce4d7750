chordfs_folders(base id wire tree keys rpc cluster client fsck)
