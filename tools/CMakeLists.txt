add_subdirectory(cli)
if(CHORDFS_TESTS)
  chordfs_folders(sim lint)
endif()
