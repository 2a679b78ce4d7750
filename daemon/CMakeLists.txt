chordfs_folders(state ring store tree arc web node)
