chordfs_folders(ring store arc legacy web node)
