find_program(CHORDFS_PYTHON python3 REQUIRED)

add_test(NAME report_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/report_test.py)
set_tests_properties(report_test PROPERTIES LABELS unit)
