# What outsiders and damaged disks may bring: one target for each kind of input. See ../README.md.
# RUNS takes about ten seconds.
chordfs_fuzz(frame_fuzz
  SOURCES frame_fuzz.cc
  DEPENDS chordfs_wire
  RUNS 200000)

chordfs_fuzz(block_fuzz
  SOURCES block_fuzz.cc
  DEPENDS chordfs_block_store
  RUNS 300000)

chordfs_fuzz(record_fuzz
  SOURCES record_fuzz.cc
  DEPENDS chordfs_block_store chordfs_tree
  RUNS 10000)

chordfs_fuzz(reply_fuzz
  SOURCES reply_fuzz.cc
  DEPENDS chordfs_client chordfs_sim
  RUNS 4000)

chordfs_fuzz(request_fuzz
  SOURCES request_fuzz.cc node_world.cc
  DEPENDS chordfs_node chordfs_sim chordfs_sim_disk
  RUNS 700)

chordfs_fuzz(recovery_fuzz
  SOURCES recovery_fuzz.cc node_world.cc
  DEPENDS chordfs_node chordfs_sim chordfs_sim_disk
  RUNS 500)

# Writes the corpus that is in the tree: build-test/tests/fuzz_seeds tests/fuzz/corpus
add_executable(fuzz_seeds EXCLUDE_FROM_ALL seeds.cc)
set_target_properties(fuzz_seeds PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_link_libraries(fuzz_seeds PRIVATE chordfs_block_store chordfs_options chordfs_tree)
chordfs_precompile(fuzz_seeds)
