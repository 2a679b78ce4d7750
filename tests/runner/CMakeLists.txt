find_program(CHORDFS_PYTHON python3 REQUIRED)

add_test(NAME report_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/report_test.py)
set_tests_properties(report_test PROPERTIES LABELS unit)
add_test(NAME ledger_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/ledger_test.sh)
set_tests_properties(ledger_test PROPERTIES LABELS unit)
