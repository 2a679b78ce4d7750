# Checks over the source text: they need no build.
find_program(CHORDFS_PYTHON python3 REQUIRED)

add_test(NAME lint_includes COMMAND ${CHORDFS_PYTHON} ${CMAKE_CURRENT_SOURCE_DIR}/check_includes.py ${PROJECT_SOURCE_DIR})
add_test(NAME lint_includes_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_includes_test.py)
add_test(NAME lint_citations COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_citations.py ${PROJECT_SOURCE_DIR})
add_test(NAME lint_citations_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_citations_test.py)
add_test(NAME lint_format COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_format.sh)
set_tests_properties(lint_includes lint_includes_self_test lint_citations lint_citations_self_test lint_format PROPERTIES LABELS lint)

# The one check that needs a build, for headers that are generated. Once is enough: not under sanitizers, too.
if(NOT CHORDFS_SANITIZE)
  add_test(NAME lint_tidy COMMAND nice -n 15 ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tidy.py ${PROJECT_BINARY_DIR})
  set_tests_properties(lint_tidy PROPERTIES LABELS lint SKIP_RETURN_CODE 77 TIMEOUT 5400)
endif()
add_test(NAME lint_tidy_self_test COMMAND ${CHORDFS_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tidy_test.py)
set_tests_properties(lint_tidy_self_test PROPERTIES LABELS lint)
