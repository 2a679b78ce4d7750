# These tests run the configurations of packaging/manual/gateways.md. They need install.sh.
foreach(test nfs smb s3 kernel_clients)
  # timeout sends SIGTERM first, so that the script cleans up. ctest's own limit would kill it.
  add_test(NAME gateways_${test} COMMAND timeout -k 60 1200 ${CMAKE_CURRENT_SOURCE_DIR}/${test}.sh)
  set_tests_properties(gateways_${test} PROPERTIES
    LABELS gateways SKIP_RETURN_CODE 77 TIMEOUT 1300 ENVIRONMENT CHORDFS_BIN=${CMAKE_BINARY_DIR}/bin)
endforeach()
