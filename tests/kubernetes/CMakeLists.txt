# The tests with the label `csi` call the driver themselves. The label `kubernetes` has these at full size, and those that need
# what install.sh installs.
foreach(test csi_controller csi_node csi_founding csi_volumes kubernetes_controller kubernetes_node kubernetes_cluster
    kubernetes_ring kubernetes_nomad)
  string(REPLACE "_" ";" words ${test})
  list(POP_FRONT words label script)
  add_test(NAME ${test} COMMAND timeout -k 60 2400 ${CMAKE_CURRENT_SOURCE_DIR}/${script}.sh)
  set_tests_properties(${test} PROPERTIES LABELS ${label} COST 300 SKIP_RETURN_CODE 77 TIMEOUT 2520
    ENVIRONMENT CHORDFS_BIN=${CMAKE_BINARY_DIR}/bin)
endforeach()
set_property(TEST kubernetes_controller kubernetes_node APPEND PROPERTY ENVIRONMENT CHORDFS_TEST_FULL=1)
