chordfs_folders(ring store arc web node)
