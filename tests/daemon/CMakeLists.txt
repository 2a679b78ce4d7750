chordfs_folders(ring store tree arc web node)
