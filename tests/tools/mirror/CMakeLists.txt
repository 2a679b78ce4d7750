chordfs_test(mirror_test
  SOURCES history_test.cc states_test.cc
  DEPENDS chordfs_mirror
  LABEL unit)
target_compile_definitions(mirror_test PRIVATE CHORDFS_MIRROR_README="${PROJECT_SOURCE_DIR}/tools/mirror/README.md")
