find_program(CHORDFS_PYTHON python3 REQUIRED)

add_test(NAME lint_mutants COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py --check)
set_tests_properties(lint_mutants PROPERTIES LABELS lint)
add_test(NAME mutants_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/mutants_test.py)
set_tests_properties(mutants_test PROPERTIES LABELS unit)
add_test(NAME mutation_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py)
set_tests_properties(mutation_test PROPERTIES LABELS mutants TIMEOUT 36000)
