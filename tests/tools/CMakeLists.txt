chordfs_folders(sim cli mirror bench)
